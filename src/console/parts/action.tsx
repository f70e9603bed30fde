/** Buttons that trigger a change, together with their confirmation dialog and the notice that shows the outcome. */
import { createContext, type ComponentChildren } from 'preact';
import { useContext, useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks';
import type { Resource } from '../api.ts';
import type { ActionResult, Me } from '../documents.ts';
import { count, pluralize, shortId } from '../format.ts';
import { Store } from '../store.ts';
import { linkToTasks } from './count.tsx';
import { Advice, Sentence, type Phrase } from './sentence.tsx';

export const Caller = createContext<Me>({ user: '', role: 'viewer' });

/** Called after an enclosed action has succeeded. A table uses it to clear its selection. */
export const OnSuccess = createContext<(() => void) | null>(null);

/** True inside a menu, where an action is rendered as an item. */
export const IsInMenu = createContext(false);

/** Adds to the number of checks that the open dialog waits for. */
const CountChecks = createContext<(change: number) => void>(() => undefined);

/** Tells the open dialog whether a check has found that the action would do nothing. */
const Refuse = createContext<(isRefused: boolean) => void>(() => undefined);

interface Notice {
  /** The address of the page on which it appeared. */
  readonly page: string;
  readonly isError: boolean;
  readonly outcome: Outcome;
}

/** The result of an action, with the links of the numbers in its message. */
export type Outcome = ActionResult & { readonly links?: readonly Phrase[] };

interface Confirmation {
  readonly title: ComponentChildren;
  readonly text: ComponentChildren;
  readonly verb: string;
  readonly isDangerous: boolean;
  /** Form inputs shown in the dialog. Their values are passed to `run`. */
  readonly fields: ComponentChildren;
  /** If it rejects, the dialog stays open with the error, so that the user can correct the input. */
  readonly run: (values: Values) => Promise<void>;
}

export type Values = Readonly<Record<string, string | undefined>>;

const NOTICE_MS = 8000;
const MAX_REFUSALS_SHOWN = 3;
const notice = new Store<Notice | null>(null);
const confirmation = new Store<Confirmation | null>(null);

addEventListener('hashchange', () => {
  // Close the notice, because on another page it would seem to be about that page.
  if (notice.value !== null && notice.value.page !== location.hash) notice.set(null);
  // The Back button can leave the page that the dialog is about, so close the dialog.
  confirmation.set(null);
});

interface Question extends Pick<Confirmation, 'text' | 'verb' | 'isDangerous'> {
  readonly run: ActionProps['run'];
}

interface ActionProps {
  readonly label: string;
  /** Name of the action's target, such as a queue. Used in the dialog title and the button's `aria-label`. */
  readonly on: string;
  /** The address of the tasks that `on` names or counts. The dialog's title links to it. */
  readonly href?: string | undefined;
  readonly run: (values: Values) => Promise<Outcome>;
  /** Text of the confirmation dialog. Set it for actions that cannot be undone. */
  readonly asks?: ComponentChildren;
  /** For an action without `asks`. Returns a question if `run` was refused for lack of the user's consent. */
  readonly asksAfter?: (error: unknown) => Question | undefined;
  readonly isDangerous?: boolean;
  /**
   * If true, the button is also shown to the `user` role, which can act on its own jobs. Otherwise only admins see it.
   */
  readonly isForUsers?: boolean;
  /** Warnings and form inputs of the confirmation dialog. They are rendered only while it is open. */
  readonly children?: ComponentChildren;
}

/** Renders a button that runs an action, or nothing if the current user's role does not allow the action. */
export function Action(props: ActionProps) {
  const { label, on, run, asks, asksAfter, isDangerous = false, isForUsers = false, children } = props;
  const { role } = useContext(Caller);
  const onSuccess = useContext(OnSuccess);
  const isInMenu = useContext(IsInMenu);
  const [isBusy, setBusy] = useState(false);
  if (role !== 'admin' && !(isForUsers && role === 'user')) return null;

  const perform = async (work: Question['run'], values: Values): Promise<void> => {
    setBusy(true);
    try {
      const outcome = await work(values);
      // A message begins with the number of items that the action has changed, if it counts them.
      show({ isError: (outcome.refused?.length ?? 0) > 0 || outcome.message.startsWith('0 '), outcome });
      onSuccess?.();
    } catch (error) {
      if (!(error instanceof TooLate)) throw error;
      showError(error);
    } finally {
      setBusy(false);
    }
  };
  const ask = (question: Question): void => {
    // The title of a table's bulk action counts the selected rows, which are on this page.
    const href = props.href ?? (onSuccess === null ? undefined : location.hash);
    const title = (
      <>
        {label}: {href === undefined ? on : <a href={href}>{on}</a>}
      </>
    );
    confirmation.set({ ...question, title, fields: children, run: (values) => perform(question.run, values) });
  };
  const askOrShow = (error: unknown): void => {
    const question = asksAfter?.(error);
    if (question === undefined) showError(error);
    else ask(question);
  };
  const click = (): void => {
    if (isBusy) return;
    if (asks === undefined) perform(run, {}).catch(askOrShow);
    else ask({ text: asks, verb: label, isDangerous, run });
  };
  return (
    <button
      class={isDangerous ? 'danger' : undefined}
      role={isInMenu ? 'menuitem' : undefined}
      tabIndex={isInMenu ? -1 : undefined}
      aria-label={`${label}: ${on}`}
      aria-disabled={isBusy}
      onClick={click}
    >
      {onSuccess === null ? label : `${label}: ${on}`}
    </button>
  );
}

/** Explains in a selection's toolbar why no action applies. In a row or on a page, it renders nothing. */
export const NoAction = ({ children }: { children: string }) =>
  useContext(OnSuccess) === null ? null : <span class="quiet">{children}</span>;

/** Names the target of an action. In a selection's toolbar, that is the number of the items that allow the action. */
export function useTarget(noun: string, on: string): (items: readonly unknown[]) => string {
  return useContext(OnSuccess) === null ? () => on : (items) => pluralize(items.length, noun);
}

/** Thrown by an action that has found nothing left to do. Its dialog closes, because no other input would help. */
export class TooLate extends Error {}

const messageOf = (error: unknown): string => (error as Error).message;
const showError = (error: unknown): void => show({ isError: true, outcome: { message: messageOf(error) } });

/** Links the number with which the message of a result begins, such as "3 tasks" in "3 tasks revoked". */
export function linked(result: Outcome, href: string): Outcome {
  const text = /^[\d,]+ \w+/u.exec(result.message)?.[0];
  return text === undefined ? result : { ...result, links: [{ text, href }, ...(result.links ?? [])] };
}

/** Returns the notes of a result and the first few reasons for refusals, each once, with the tasks that it concerns. */
export function detailsOf({ sent = [], refused = [] }: ActionResult): ComponentChildren[] {
  const notes = idsByText(sent.flatMap((task) => task.notes.map((text) => ({ id: task.id, text }))));
  const reasons = idsByText(
    refused.map(({ id, reason }) => ({ id, text: reason.replace(`task ${id} cannot `, 'It cannot ') })),
  );
  const details = [...notes, ...reasons.slice(0, MAX_REFUSALS_SHOWN)].map(([text, ids]) => (
    <>
      {sent.length + refused.length > 1 && !ids.includes('') && (
        <>
          <a href={linkToTasks(ids)}>
            {ids.length === 1 ? `Task ${shortId(ids[0] ?? '')}` : `Each of ${pluralize(ids.length, 'task')}`}
          </a>
          :{' '}
        </>
      )}
      <Advice>{text}</Advice>
    </>
  ));
  const further = reasons.slice(MAX_REFUSALS_SHOWN).flatMap(([, ids]) => ids);
  if (further.length === 0) return details;
  const total = count(further.length);
  return [
    ...details,
    <>Further refusals: {further.includes('') ? total : <a href={linkToTasks(further)}>{total}</a>}.</>,
  ];
}

function idsByText(remarks: readonly { id: string; text: string }[]): [text: string, ids: string[]][] {
  return [...Map.groupBy(remarks, ({ text }) => text)].map(([text, group]) => [text, group.map(({ id }) => id)]);
}

/**
 * Runs an action for each item, for routes that take only one. A failure does not stop the others. For a single item,
 * the result is that of `run`.
 * @param summary - the words of the notice, and the address of the items that succeeded
 */
export async function forEach<Item>(
  items: readonly Item[],
  run: (item: Item) => Promise<ActionResult>,
  { noun, done, linkTo }: { noun: string; done: string; linkTo: (succeeded: readonly Item[]) => string },
): Promise<Outcome> {
  const [first, second] = items;
  if (first !== undefined && second === undefined) return run(first);
  const [succeeded, notes, refused] = [[] as Item[], [] as string[], [] as { id: string; reason: string }[]];
  for (const item of items) {
    try {
      await run(item);
      succeeded.push(item);
    } catch (error) {
      if (error instanceof TooLate) notes.push(error.message);
      else refused.push({ id: '', reason: messageOf(error) });
    }
  }
  const message = `${pluralize(succeeded.length, noun)} ${done}.`;
  return linked({ message, sent: [{ id: '', notes }], refused }, linkTo(succeeded));
}

/** A consequence that the user should know before confirming. */
export const Warning = ({ children }: { children: ComponentChildren }) => <p class="hint">{children}</p>;

/**
 * Shows the warnings of a dialog that depend on requests. The dialog cannot be confirmed until each request has been
 * answered or has failed, and not at all while `isRefused` is true.
 */
export function Check(props: { of: readonly Resource<unknown>[]; isRefused?: boolean; children: ComponentChildren }) {
  const { of: requests, isRefused = false, children } = props;
  const countChecks = useContext(CountChecks);
  const refuse = useContext(Refuse);
  useLayoutEffect(() => refuse(isRefused), [isRefused]);
  const isRunning = requests.some(({ data, error }) => data === undefined && error === undefined);
  const failure = requests.find(({ data, error }) => data === undefined && error !== undefined)?.error;
  useLayoutEffect(() => {
    if (!isRunning) return undefined;
    countChecks(1);
    return () => countChecks(-1);
  }, [isRunning]);
  return (
    <div class="stack" aria-live="polite">
      {isRunning ? <p class="quiet loading">Checking…</p> : children}
      {failure && (
        <Warning>
          The consequences could not be checked: <Advice>{failure.message}</Advice>
        </Warning>
      )}
    </div>
  );
}

/** True for a notice that stays until the user closes it or opens another page. Others also end after `NOTICE_MS`. */
const isLasting = ({ isError, outcome }: Notice): boolean => isError || detailsOf(outcome).length > 0;

function show(content: Omit<Notice, 'page'>): void {
  const activeNotice = { ...content, page: location.hash };
  notice.set(activeNotice);
  if (isLasting(activeNotice)) return;
  setTimeout(() => {
    if (notice.value === activeNotice) notice.set(null);
  }, NOTICE_MS);
}

export function Notices() {
  const activeNotice = notice.use();
  const details = activeNotice === null ? [] : detailsOf(activeNotice.outcome);
  const Message = activeNotice?.isError ? Advice : Sentence;
  return (
    <div role="status" class="notices">
      {activeNotice !== null && (
        <div class={`notice ${activeNotice.isError ? 'bad' : 'good'}`}>
          <div>
            <p>
              <Message links={activeNotice.outcome.links}>{activeNotice.outcome.message}</Message>
            </p>
            {details.length > 0 && (
              <details open={activeNotice.isError}>
                <summary>Details</summary>
                {details.map((detail) => (
                  <p>{detail}</p>
                ))}
              </details>
            )}
          </div>
          <button onClick={() => notice.set(null)}>Close</button>
        </div>
      )}
    </div>
  );
}

export function ConfirmDialog() {
  const pending = confirmation.use();
  return pending && <Dialog pending={pending} />;
}

function Dialog({ pending }: { pending: Confirmation }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState('');
  const [checks, countChecks] = useReducer((sum: number, change: number) => sum + change, 0);
  const [isRefused, setRefused] = useState(false);
  const mustWait = isBusy || checks > 0;
  useLayoutEffect(() => {
    if (dialog.current?.open === false) dialog.current.showModal();
    // A check can end while the user types, so leave the focus in the input.
    else if (document.activeElement?.matches('dialog input')) return;
    // Focus the first control, because the browser would choose a link in the title or the text.
    dialog.current?.querySelector<HTMLElement>('input, select, button')?.focus();
  }, [pending, isRefused]);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (mustWait || isRefused) return;
    setBusy(true);
    pending.run(Object.fromEntries(new FormData(event.currentTarget as HTMLFormElement)) as Values).then(
      () => dialog.current?.close(),
      (error: unknown) => {
        setBusy(false);
        if (dialog.current === null) showError(error);
        else setFailure(messageOf(error));
      },
    );
  };
  // A link may lead to the page that is open already, which does not change the address.
  const closeOnLink = ({ target, ctrlKey, metaKey, shiftKey }: MouseEvent): void => {
    if ((target as Element).closest('a') !== null && !(ctrlKey || metaKey || shiftKey)) dialog.current?.close();
  };
  return (
    <dialog
      ref={dialog}
      aria-labelledby="question"
      aria-describedby="question-text"
      onClose={() => confirmation.set(null)}
    >
      <form onSubmit={submit} onClick={closeOnLink}>
        <h2 id="question">{pending.title}</h2>
        <p id="question-text">{pending.text}</p>
        <CountChecks.Provider value={countChecks}>
          <Refuse.Provider value={setRefused}>{pending.fields}</Refuse.Provider>
        </CountChecks.Provider>
        <p role="alert" class="bad">
          {failure !== '' && <Advice>{failure}</Advice>}
        </p>
        <div class="actions">
          <button type="button" onClick={() => dialog.current?.close()}>
            Back
          </button>
          <button
            type="submit"
            disabled={isRefused}
            aria-disabled={mustWait}
            class={pending.isDangerous ? 'primary danger' : 'primary'}
          >
            {pending.verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}
