/** Renders a directed graph in the DOT language or as an indented tree. Counterpart: celery/utils/graph.py, 5.6.3. */

export interface GraphNode {
  readonly label: string;
  /** True if the node has no successors, or none are known yet. Leaves are drawn in a lighter color. */
  readonly isLeaf?: boolean;
}

export interface GraphEdge {
  readonly from: string;
  readonly to: string;
  /** Label for a special kind of edge, which is drawn dashed. Ordinary edges have no label. */
  readonly label?: string;
}

/** The same colors as in Celery's graphs, so that the output looks familiar. */
const HEAD = 'bgcolor="mintcream"';
const NODE = 'shape="box", style="filled", fillcolor="palegreen3", color="palegreen4"';
const LEAF = 'shape="box", style="filled", fillcolor="palegreen1", color="palegreen2"';
const EDGE = 'color="darkseagreen4", arrowhead="vee", arrowsize="0.7"';

export class Graph {
  readonly #nodes = new Map<string, GraphNode>();
  readonly #edges: GraphEdge[] = [];

  addNode(id: string, node: GraphNode): void {
    if (!this.#nodes.has(id)) this.#nodes.set(id, node);
  }

  addEdge(edge: GraphEdge): void {
    this.#edges.push(edge);
  }

  toDot(): string {
    const nodes = [...this.#nodes].map(
      ([id, { label, isLeaf }]) => `    ${quoted(id)} [label=${quoted(label)}, ${isLeaf === true ? LEAF : NODE}]`,
    );
    const edges = this.#edges.map(
      ({ from, to, label }) =>
        `    ${quoted(from)} -> ${quoted(to)} [${EDGE}${label === undefined ? '' : `, label=${quoted(label)}, style="dashed"`}]`,
    );
    return ['digraph dependencies {', `    graph [${HEAD}]`, ...nodes, ...edges, '}'].join('\n');
  }
}

/** A node of a tree that `treeLines` renders with one line per node, indenting children under their parent. */
export interface TreeNode {
  readonly label: string;
  readonly children: readonly TreeNode[];
}

export function treeLines(root: TreeNode): string[] {
  const lines: string[] = [];
  const stack: { readonly node: TreeNode; readonly depth: number }[] = [{ node: root, depth: 0 }];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { node, depth } = next;
    lines.push(`${'  '.repeat(depth)}${node.label}`);
    for (const child of node.children.toReversed()) stack.push({ node: child, depth: depth + 1 });
  }
  return lines;
}

function quoted(text: string): string {
  return `"${text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')}"`;
}
