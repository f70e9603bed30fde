/** How answers of workers are printed. Celery: _say_remote_command_reply of celery/bin/control.py, CLIContext of base.py. */
import { styleText } from 'node:util';
import type { NodeReply } from '../../client/control/mailbox.ts';
import { printable, printableLines } from '../../log/celery-log-lines.ts';
import { printStyled } from './printing.ts';
import { dumpPrettyJson, pythonRepr, pythonStr, readWireJson } from './wire-json.ts';
import { isPlainObject } from '../../util/values/objects.ts';

type Style = Parameters<typeof styleText>[0];

export interface Printing {
  /** The text only, no arrows. */
  readonly isQuiet: boolean;
  /** Colours, where a terminal shows them. */
  readonly hasColor: boolean;
}

export function printingOf(options: { readonly quiet?: boolean; readonly color: boolean }): Printing {
  const isQuiet = options.quiet === true;
  return { isQuiet, hasColor: options.color && process.stdout.isTTY && process.stdout.hasColors() };
}

/** What is shown of an answer: as it came where that is known. */
export function asShown(reply: NodeReply, text: string | null): Readonly<Record<string, unknown>> {
  return (text === null ? reply : readWireJson(text, reply)) as Readonly<Record<string, unknown>>;
}

/** Prints `->  node: OK` and, where `showsReply`, what it said. */
export function sayReply(shown: Readonly<Record<string, unknown>>, showsReply: boolean, printing: Printing): void {
  const [[node, reply] = ['', null]] = Object.entries(shown);
  const style = (text: string, how: Style): string => (printing.hasColor ? styleText(how, text) : text);
  const [isOk, text] = pretty(reply, style);
  const status = isOk ? style('OK', ['green', 'bold']) : style('ERROR', ['red', 'bold']);
  const arrow = printing.isQuiet ? '' : `${style('->', ['white', 'bold'])} `;
  printStyled(`${arrow} ${style(`${printable(node)}: `, ['cyan', 'bold'])}${status}`);
  if (showsReply && text !== '') printStyled(indented(text));
}

function pretty(reply: unknown, style: (text: string, how: Style) => string): [isOk: boolean, text: string] {
  if (typeof reply === 'string') return [true, printableLines(reply)];
  if (Array.isArray(reply)) {
    const star = style('*', 'white');
    return [
      true,
      reply.length === 0 ? '- empty -' : reply.map((item) => `${star} ${printableLines(pythonStr(item))}`).join('\n'),
    ];
  }
  if (isPlainObject(reply)) {
    if ('ok' in reply) return [true, indented(pretty(reply['ok'], style)[1])];
    if ('error' in reply) return [false, indented(pretty(reply['error'], style)[1])];
    return [true, printableLines(dumpPrettyJson(reply))];
  }
  return [true, printableLines(pythonRepr(reply))];
}

function indented(text: string): string {
  return text
    .split('\n')
    .map((line) => `    ${line}`)
    .join('\n');
}
