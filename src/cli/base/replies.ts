/**
 * Prints the replies of workers to remote control commands. Celery: _say_remote_command_reply in celery/bin/control.py,
 * and CLIContext in celery/bin/base.py.
 */
import { styleText } from 'node:util';
import type { NodeReply } from '../../client/control/mailbox.ts';
import { printable, printableLines } from '../../log/celery-log-lines.ts';
import { printStyled } from './printing.ts';
import { dumpPrettyJson, pythonRepr, pythonStr, readWireJson } from './wire-json.ts';
import { isPlainObject } from '../../util/values/objects.ts';

type Style = Parameters<typeof styleText>[0];

export interface PrintOptions {
  /** True to omit the `->` prefix before each reply. */
  readonly isQuiet: boolean;
  /** True if colors are enabled and the terminal supports them. */
  readonly hasColor: boolean;
}

export function getPrintOptions(options: { readonly quiet?: boolean; readonly color: boolean }): PrintOptions {
  const isQuiet = options.quiet === true;
  return { isQuiet, hasColor: options.color && process.stdout.isTTY && process.stdout.hasColors() };
}

/**
 * Prepares a reply for display. If the raw JSON is available, it is parsed again so that numbers keep Python's
 * formatting (`120.0`).
 */
export function toDisplayReply(reply: NodeReply, text: string | null): Readonly<Record<string, unknown>> {
  return (text === null ? reply : readWireJson(text, reply)) as Readonly<Record<string, unknown>>;
}

/** Prints the status line `->  node: OK`, followed by the body of the reply if `showsReply` is true. */
export function printReply(
  shown: Readonly<Record<string, unknown>>,
  showsReply: boolean,
  printing: PrintOptions,
): void {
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
