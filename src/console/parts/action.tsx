/** Buttons that trigger a change, together with their confirmation dialog and the notice that shows the outcome. */
import { createContext, type ComponentChildren } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { ActionResult, Me } from '../documents.ts';
import { Store } from '../store.ts';

export const Caller = createContext<Me>({ user: '', role: 'viewer' });

interface Notice {
  readonly isError: boolean;
  readonly lines: readonly string[];
}

interface Confirmation {
  readonly title: string;
  readonly text: string;
  readonly verb: string;
  readonly isDangerous: boolean;
  /** Form inputs shown in the dialog. Their values are passed to `run`. */
  readonly fields: ComponentChildren;
  readonly run: (values: Values) => Promise<void>;
}

export type Values = Readonly<Record<string, string | undefined>>;

const NOTICE_MS = 8000;
const notice = new Store<Notice | null>(null);
const confirmation = new Store<Confirmation | null>(null);

interface ActionProps {
  readonly label: string;
  /** Name of the action's target, such as a queue. Used in the dialog title and the button's `aria-label`. */
  readonly on: string;
  readonly run: (values: Values) => Promise<ActionResult>;
  /** Text of the confirmation dialog. Set it for actions that cannot be undone. */
  readonly asks?: string;
  readonly isDangerous?: boolean;
  /**
   * If true, the button is also shown to the `user` role, which can act on its own jobs. Otherwise only admins see it.
   */
  readonly isForUsers?: boolean;
  readonly children?: ComponentChildren;
}

/** Renders a button that runs an action, or nothing if the current user's role does not allow the action. */
export function Action({ label, on, run, asks, isDangerous = false, isForUsers = false, children }: ActionProps) {
  const { role } = useContext(Caller);
  const [isBusy, setBusy] = useState(false);
  if (role !== 'admin' && !(isForUsers && role === 'user')) return null;

  const perform = async (values: Values): Promise<void> => {
    setBusy(true);
    try {
      const { message, sent = [], refused = [] } = await run(values);
      const details = [
        ...new Set(sent.flatMap(({ notes }) => notes)),
        ...refused.slice(0, 3).map(({ reason }) => reason),
      ];
      show({ isError: refused.length > 0, lines: [message, ...details] });
    } catch (error) {
      show({ isError: true, lines: [(error as Error).message] });
    } finally {
      setBusy(false);
    }
  };
  const click = (): void => {
    if (isBusy) return;
    if (asks === undefined) void perform({});
    else
      confirmation.set({
        title: `${label}: ${on}`,
        text: asks,
        verb: label,
        isDangerous,
        fields: children,
        run: perform,
      });
  };
  return (
    <button
      class={isDangerous ? 'danger' : undefined}
      aria-label={`${label}: ${on}`}
      aria-disabled={isBusy}
      onClick={click}
    >
      {label}
    </button>
  );
}

/**
 * Displays a notice. It disappears after `NOTICE_MS`, except that errors and multi-line notices stay until they are
 * closed.
 */
function show(activeNotice: Notice): void {
  notice.set(activeNotice);
  if (activeNotice.isError || activeNotice.lines.length > 1) return;
  setTimeout(() => {
    if (notice.value === activeNotice) notice.set(null);
  }, NOTICE_MS);
}

export function Notices() {
  const activeNotice = notice.use();
  return (
    <div role="status" class="notices">
      {activeNotice !== null && (
        <div class={`notice ${activeNotice.isError ? 'bad' : 'good'}`}>
          <div>
            {activeNotice.lines.map((text) => (
              <p>{text}</p>
            ))}
          </div>
          <button onClick={() => notice.set(null)}>Close</button>
        </div>
      )}
    </div>
  );
}

export function ConfirmDialog() {
  const pending = confirmation.use();
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), [pending]);
  if (pending === null) return null;
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const values = Object.fromEntries(new FormData(event.currentTarget as HTMLFormElement)) as Values;
    dialog.current?.close();
    void pending.run(values);
  };
  return (
    <dialog
      ref={dialog}
      aria-labelledby="question"
      aria-describedby="question-text"
      onClose={() => confirmation.set(null)}
    >
      <form onSubmit={submit}>
        <h2 id="question">{pending.title}</h2>
        <p id="question-text">{pending.text}</p>
        {pending.fields}
        <div class="actions">
          <button type="button" onClick={() => dialog.current?.close()}>
            Back
          </button>
          <button type="submit" class={pending.isDangerous ? 'primary danger' : 'primary'}>
            {pending.verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}
