/** The checks of `celeriac adopt --verify` that depend on the app: its own serializers, and its headers in a chain. */
import { isDeepStrictEqual } from 'node:util';
import type { Config } from '../../../config/config.ts';
import { contentTypeOf } from '../../../protocol/serializers/serializers.ts';
import { deliver, expectCall, type Checker, type Direction } from './checks.ts';
import { newProbe, type Headers, type Probe } from './probes.ts';
import type { PythonSerializer, PythonSettings } from './python-side.ts';

const CHAIN = 'a chain runs from Python through celeriac to Python';

/** @param whyNoCalls - the reason to skip the checks, or null */
export async function checkSerializers(
  checker: Checker,
  directions: readonly Direction[],
  serializers: readonly PythonSerializer[],
  whyNoCalls: string | null,
): Promise<void> {
  for (const { name, isOwn, isUsed } of serializers) {
    const whyNot = isOwn ? (isUsed ? whyNoCalls : 'no task or setting names it') : "it is not one of the app's own";
    if (whyNot !== null) {
      checker.skip(`the serializer ${name}`, whyNot);
      continue;
    }
    if (contentTypeOf(name) === undefined) {
      checker.fail(`the serializer ${name}`, 'it is not registered. Call registerSerializer() in tasks.ts.');
      continue;
    }
    for (const direction of directions) {
      const title = `${direction.from.name} calls ${direction.to.name} with plain data in the serializer ${name}`;
      await checker.check(title, 'serializer', () => deliverAnother(direction, newProbe({ serializer: name })));
    }
  }
}

/**
 * Has Python send the message that its worker sends after the first task of a chain, and checks the message that celeriac
 * sends for the last task.
 */
export async function checkChain(
  checker: Checker,
  toNode: Direction,
  { ours, theirs }: { readonly ours: Config; readonly theirs: PythonSettings },
  whyNoCalls: string | null,
): Promise<void> {
  const names = configuredHeaders(ours, theirs);
  const title = names.length === 0 ? CHAIN : `${CHAIN}, and keeps ${names.join(', ')}`;
  const whyNot = whyNoCalls ?? (theirs.settings['task_protocol'] === 1 ? 'the probe needs task_protocol 2' : null);
  let lost: string[] = [];
  const run = async (): Promise<void> => {
    lost = await headersLostInChain(toNode, names);
    const missing = names.filter((name) => lost.includes(name));
    if (missing.length > 0) throw new Error(`the last task did not get ${missing.join(', ')}`);
    const unscoped = listed(theirs, 'celeriac_scope_headers').filter(
      (name) => !ours.celeriacScopeHeaders.includes(name),
    );
    if (unscoped.length > 0) throw new Error(`${unscoped.join(', ')} is passed on, but is not part of the scope`);
  };
  if (whyNot === null) await checker.check(title, 'chain', run);
  else checker.skip(title, whyNot);
  for (const name of lost.filter((each) => !names.includes(each)))
    checker.skip(`the header ${name}`, 'Python adds it, but celeriac_passed_headers does not list it');
  for (const { subject } of theirs.findings.filter(({ kind }) => kind === 'sender'))
    checker.skip(`the headers that ${subject} may add`, 'they are tested only if the settings list them');
}

/** Includes the headers that `adopt` would write today, so that outdated settings fail. */
function configuredHeaders(ours: Config, theirs: PythonSettings): string[] {
  const inPython = ['celeriac_scope_headers', 'celeriac_passed_headers'].flatMap((name) => listed(theirs, name));
  return [...new Set([...ours.celeriacScopeHeaders, ...ours.celeriacPassedHeaders, ...inPython])];
}

const listed = ({ settings }: PythonSettings, name: string): string[] => [settings[name] ?? []].flat().map(String);

async function headersLostInChain(toNode: Direction, names: readonly string[]): Promise<string[]> {
  const { from: python, to: node } = toNode;
  const last = newProbe({});
  const headers = Object.fromEntries(names.map((name) => [name, `probe of ${name}`]));
  const middle = newProbe({ headers, next: last });
  await python.purge(python.queue);
  // The app's `send_task` may replace a value, and add headers.
  const sent = { ...headers, ...(await deliverAnother(toNode, middle)) };
  await node.store(middle);
  const arrived = await expectCall(python, { ...last, args: [middle.result, ...last.args] });
  const asJson = JSON.parse(JSON.stringify(sent)) as Headers;
  return Object.keys(sent).filter((name) => !isDeepStrictEqual(arrived[name], asJson[name]));
}

async function deliverAnother(direction: Direction, probe: Probe): Promise<Headers> {
  direction.moreProbes.push(probe);
  // A failed check may have left its message, which would be taken in place of this one.
  await direction.to.purge(direction.to.queue);
  return deliver(direction, probe);
}
