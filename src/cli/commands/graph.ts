/**
 * `celeriac graph`: prints a canvas or a result tree as text or in Graphviz DOT format.
 *
 * Differs from Celery (celery/bin/graph.py, 5.6.3), which draws bootsteps and workers instead. celeriac has no
 * bootsteps, and `celeriac status` lists the workers.
 */
import { Command, Option } from 'commander';
import { readFileSync } from 'node:fs';
import { signature } from '../../canvas/canvas.ts';
import { canvasGraph, canvasTree } from '../../canvas/graph.ts';
import { readText } from '../../config/read-text.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { loads } from '../../protocol/serializers/json.ts';
import { resultGraph } from '../../results/graph.ts';
import { treeLines, type Graph, type TreeNode } from '../../util/values/graph.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { EX_FAILURE } from '../base/exit-codes.ts';
import { fileError } from '../base/file-error.ts';
import { print } from '../base/printing.ts';

interface GraphFlags {
  readonly format: 'text' | 'dot';
}

export function graphCommand(): Command {
  return new Command('graph')
    .description('Draw a canvas, or the tasks that a task has sent.')
    .addHelpText(
      'after',
      '\nExample:\n  $ celeriac graph canvas signature.json --format dot | dot -Tsvg > canvas.svg\n',
    )
    .addCommand(canvasCommand())
    .addCommand(resultTreeCommand());
}

function canvasCommand(): Command {
  return new Command('canvas')
    .description('Draw the order of the tasks in a canvas, given as the JSON of its signature.')
    .argument('[file]', 'the JSON; - for standard input', '-')
    .addOption(formatOption())
    .addHelpText('after', '\nExample:\n  $ celeriac graph canvas signature.json\n')
    .action((file: string, { format }: GraphFlags) => {
      const canvas = signature(loads(readInput(file)) as Record<string, unknown>);
      draw(format, canvasGraph(canvas), canvasTree(canvas));
    });
}

function resultTreeCommand(): Command {
  return new Command('result')
    .description('Draw the tree of tasks that a task sent, with their states.')
    .argument('<task-id>', 'id of the task, as `call` prints it')
    .option('--intermediate', 'include tasks that have not finished yet')
    .addOption(formatOption())
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs graph result 4f1b4c4e-06d5-4d59-9b07-a1a1b3b4f1a5\n')
    .action(async (id: string, flags: GraphFlags & { readonly intermediate?: boolean }, command: Command) => {
      const { app } = await loadCommandApp(command, {}, { isRequired: false });
      try {
        const { graph, tree } = await resultGraph(app.asyncResult(id), flags.intermediate);
        draw(flags.format, graph, tree);
      } finally {
        await app.close();
      }
    });
}

function readInput(file: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file === '-' ? 0 : file);
  } catch (cause) {
    throw fileError(EX_FAILURE, `cannot read ${file}`, cause);
  }
  return readText(file, bytes);
}

function formatOption(): Option {
  return new Option('--format <format>', 'output format').choices(['text', 'dot']).default('text');
}

function draw(format: GraphFlags['format'], graph: Graph, tree: TreeNode): void {
  print((format === 'dot' ? graph.toDot().split('\n') : treeLines(tree)).map(printable).join('\n'));
}
