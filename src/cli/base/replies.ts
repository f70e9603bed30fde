/**
 * Prints the replies of workers to remote control commands. Celery: _say_remote_command_reply in celery/bin/control.py,
 * and CLIContext in celery/bin/base.py.
 */
import { styleText } from 'node:util';
import type { NodeReply } from '../../client/control/mailbox.ts';
import { printable, printableLines } from '../../log/celery-log-lines.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { printStyled } from './printing.ts';
import { dumpJson, pythonStr, readWireJson } from './wire-json.ts';
import { isPlainObject } from '../../util/values/objects.ts';

type Style = Parameters<typeof styleText>[0];
type StatusAndText = [status: keyof typeof STATUS_COLORS, text: string];

const STATUS_COLORS = { OK: 'green', UNSUPPORTED: 'yellow', ERROR: 'red' } as const;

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
  return (text === null ? reply : readWireJson(text)) as Readonly<Record<string, unknown>>;
}

/** Prints the status line `->  node: OK`, followed by the body of the reply if `showsReply` is true. */
export function printReply(
  method: string,
  shown: Readonly<Record<string, unknown>>,
  showsReply: boolean,
  printing: PrintOptions,
): void {
  const [[node, reply] = ['', null]] = Object.entries(shown);
  const style = (text: string, how: Style): string => (printing.hasColor ? styleText(how, text) : text);
  // Differs from Celery, which prints the KeyError with which a worker replies to a command that it does not have.
  const isUnknown = isPlainObject(reply) && reply['error'] === `KeyError(${pyRepr(method)})`;
  const [status, text]: StatusAndText = isUnknown
    ? ['UNSUPPORTED', `This worker does not know the command "${method}".`]
    : pretty(reply, style);
  const arrow = printing.isQuiet ? '' : `${style('->', ['white', 'bold'])} `;
  printStyled(
    `${arrow} ${style(`${printable(node)}: `, ['cyan', 'bold'])}${style(status, [STATUS_COLORS[status], 'bold'])}`,
  );
  if (showsReply && text !== '') printStyled(indented(text));
}

function pretty(reply: unknown, style: (text: string, how: Style) => string): StatusAndText {
  if (typeof reply === 'string') return ['OK', printableLines(reply)];
  if (Array.isArray(reply)) {
    const star = style('*', 'white');
    return [
      'OK',
      reply.length === 0 ? '- empty -' : reply.map((item) => `${star} ${printable(pythonStr(item))}`).join('\n'),
    ];
  }
  if (isPlainObject(reply)) {
    if ('ok' in reply) return ['OK', indented(pretty(reply['ok'], style)[1])];
    if ('error' in reply) return ['ERROR', indented(pretty(reply['error'], style)[1])];
    return ['OK', printableLines(dumpJson(reply, ''))];
  }
  return ['OK', printableLines(pyRepr(reply))];
}

function indented(text: string): string {
  return text
    .split('\n')
    .map((line) => `    ${line}`)
    .join('\n');
}
