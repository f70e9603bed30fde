/** Changes the arguments of a task that is rerun, and the text that logs and events show for them. */
import type { Config } from '../../config/config.ts';
import { HIDDEN } from '../../log.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { encodePayload } from '../../protocol/serializers/serializers.ts';
import type { TaskBody } from '../../protocol/task-message.ts';
import { Tuple } from '../../protocol/values/python-repr.ts';
import { saferepr } from '../../protocol/values/saferepr.ts';
import { withForwarded } from '../../protocol/forwarding.ts';

export interface ArgumentChanges {
  /** Replaces all positional arguments. */
  readonly args?: readonly unknown[] | undefined;
  /** Overrides these keyword arguments and keeps the others. */
  readonly kwargs?: Readonly<Record<string, unknown>> | undefined;
}

export function replaceArguments(config: Config, envelope: Envelope, body: TaskBody, options: ArgumentChanges): void {
  const { args, kwargs } = withOverrides(body, options);
  const { data } = encodePayload([args, kwargs, withForwarded(body.embed)], envelope.contentType);
  envelope.body = Buffer.from(data).toString('base64');
  envelope.properties['body_encoding'] = 'base64';
  delete envelope.headers['compression'];
  Object.assign(envelope.headers, reprsOf(config, body, envelope.headers, options));
}

/**
 * Returns the `argsrepr` and `kwargsrepr` that logs and events show for the rerun. If the original sender set a custom
 * repr, it meant to mask the arguments, so changed arguments are masked too.
 */
export function reprsOf(
  config: Config,
  original: Arguments,
  before: Readonly<Record<string, unknown>>,
  options: ArgumentChanges,
): { argsrepr: string; kwargsrepr: string } {
  const { args, kwargs } = withOverrides(original, options);
  const shown = (text: unknown, isKept: boolean, plain: readonly unknown[], after: unknown): string => {
    if (config.celeriacHideArguments || typeof text !== 'string') return HIDDEN;
    if (isKept) return text;
    return plain.some((value) => saferepr(value) === text) ? saferepr(after) : HIDDEN;
  };
  return {
    argsrepr: shown(
      before['argsrepr'],
      options.args === undefined,
      [original.args, new Tuple(original.args)],
      new Tuple(args),
    ),
    kwargsrepr: shown(before['kwargsrepr'], options.kwargs === undefined, [original.kwargs], kwargs),
  };
}

const STRING = /(['"])(?:\\.|(?!\1)[^\\])*\1?/gu;
const WHOLE_FLOAT = /(?<![\w.])\d+\.0(?![\w.])/u;
const FLOAT_NOTE = 'Its arguments are encoded again, so a whole float such as 1.0 arrives as the integer 1.';

/** Returns the notes for a rerun whose arguments are not read verbatim, and so lose their whole floats. */
export function encodingNotes(before: Readonly<Record<string, unknown>>, { args }: ArgumentChanges): string[] {
  const kept = [args === undefined ? before['argsrepr'] : null, before['kwargsrepr']];
  return kept.some((text) => typeof text === 'string' && WHOLE_FLOAT.test(text.replace(STRING, '')))
    ? [FLOAT_NOTE]
    : [];
}

type Arguments = Pick<TaskBody, 'args' | 'kwargs'>;

export function withOverrides(original: Arguments, { args, kwargs }: ArgumentChanges): Arguments {
  return { args: args === undefined ? original.args : [...args], kwargs: { ...original.kwargs, ...kwargs } };
}

export const isChanged = ({ args, kwargs }: ArgumentChanges): boolean => args !== undefined || kwargs !== undefined;
