/**
 * The tree of tasks that a task sent, with the state of each. Counterpart: AsyncResult.build_graph of celery/result.py,
 * 5.6.3.
 */
import { Graph, type TreeNode } from '../util/values/graph.ts';
import { AsyncResult } from './async-result.ts';
import { dependencies } from './dependencies.ts';
import type { ResultBase } from './result-base.ts';

export interface ResultGraph {
  readonly graph: Graph;
  readonly tree: TreeNode;
}

/**
 * @param intermediate - whether to include unfinished tasks.
 * @throws IncompleteStreamError if `intermediate` is false and a task is unfinished.
 */
export async function resultGraph(root: ResultBase, intermediate = false): Promise<ResultGraph> {
  const graph = new Graph();
  const trees = new Map<string, { readonly label: string; readonly children: TreeNode[] }>();
  for await (const [parent, result] of dependencies(root, intermediate)) {
    const label = `${result.id} ${result instanceof AsyncResult ? await result.state() : 'group'}`;
    const tree = trees.getOrInsertComputed(result.id, () => ({ label, children: [] }));
    graph.addNode(result.id, { label, isLeaf: ((await result.children()) ?? []).length === 0 });
    if (parent === null) continue;
    graph.addEdge({ from: parent.id, to: result.id });
    trees.get(parent.id)?.children.push(tree);
  }
  return { graph, tree: trees.get(root.id) as TreeNode };
}
