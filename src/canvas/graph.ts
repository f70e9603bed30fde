/** Visualizes a canvas, either as a DOT graph of the execution order or as an indented tree of its structure. */
import { Graph, type TreeNode } from '../util/values/graph.ts';
import { Chain } from './chain.ts';
import { Chord } from './chord.ts';
import { Group } from './group.ts';
import { nested } from './nesting.ts';
import { asSignature, type Signature, type AnySignature } from './signature.ts';
import { listOf } from '../util/values/objects.ts';

/** The entry and exit nodes of a part of the graph. */
interface Span {
  readonly first: readonly string[];
  readonly last: readonly string[];
}

/** Returns a graph of the execution order of a canvas. Callbacks and errbacks are connected by dashed arrows. */
export function canvasGraph(signature: AnySignature): Graph {
  const graph = new Graph();
  let count = 0;
  const add = (given: Signature): Span =>
    nested(() => {
      const span = addParts(given);
      for (const [label, link] of linksOf(given)) join(span.last, add(link).first, label);
      return span;
    });
  const addParts = (given: Signature): Span => {
    if (given instanceof Chain) return inSequence((given as Chain).tasks.map(add));
    if (given instanceof Group) return inParallel((given as Group).tasks.map(add));
    if (given instanceof Chord) {
      const { tasks, body } = given as Chord;
      const header = inParallel(tasks.map(add));
      return body === null ? header : inSequence([header, add(body)]);
    }
    count += 1;
    const id = given.id ?? `task ${count}`;
    graph.addNode(id, { label: given.toString() });
    return { first: [id], last: [id] };
  };
  const inSequence = (spans: readonly Span[]): Span => {
    // Skip empty groups, which have no nodes to connect.
    const full = spans.filter(({ first }) => first.length > 0);
    for (const [index, span] of full.entries()) join(full[index - 1]?.last ?? [], span.first);
    return { first: full[0]?.first ?? [], last: full.at(-1)?.last ?? [] };
  };
  const inParallel = (spans: readonly Span[]): Span => ({
    first: spans.flatMap(({ first }) => first),
    last: spans.flatMap(({ last }) => last),
  });
  const join = (from: readonly string[], to: readonly string[], label?: string): void => {
    for (const one of from) {
      for (const other of to) graph.addEdge({ from: one, to: other, ...(label === undefined ? {} : { label }) });
    }
  };
  add(signature as unknown as Signature);
  return graph;
}

/** Returns the structure of a canvas as a tree. */
export function canvasTree(signature: AnySignature, prefix = ''): TreeNode {
  return nested(() => {
    const given = signature as unknown as Signature;
    let children: TreeNode[] = [];
    let label = given.toString();
    if (given instanceof Chain || given instanceof Group) {
      label = given instanceof Chain ? 'chain' : 'group';
      children = (given as Chain | Group).tasks.map((task) => canvasTree(task));
    } else if (given instanceof Chord) {
      const { tasks, body } = given as Chord;
      label = 'chord';
      children = tasks.map((task) => canvasTree(task));
      if (body !== null) children.push(canvasTree(body, 'body: '));
    }
    for (const [name, link] of linksOf(given)) children.push(canvasTree(link, `${name}: `));
    return { label: `${prefix}${label}`, children };
  });
}

/** Returns the callbacks and then the errbacks of a signature, each with its label. */
function linksOf({ options, app }: Signature): [label: string, link: Signature][] {
  return Object.entries({ link: options['link'], error: options['link_error'] }).flatMap(([label, links]) =>
    listOf(links).map((link): [string, Signature] => [label, asSignature(link, app)]),
  );
}
