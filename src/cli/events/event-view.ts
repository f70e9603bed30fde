/**
 * Runs the live view of `celeriac events` and handles keyboard input. event-screen.ts renders the content. This module
 * controls the terminal, and restores its original state however the view exits.
 */
import { emitKeypressEvents } from 'node:readline';
import type { ReadStream, WriteStream } from 'node:tty';
import type { Celeriac } from '../../app/app.ts';
import type { NodeReply } from '../../client/control/mailbox.ts';
import { EventRates } from '../../events/rates.ts';
import { ClusterState } from '../../events/state.ts';
import { signalled } from '../process/signalled.ts';
import { renderScreen, maxTaskRows, type Page } from './event-screen.ts';
import { packageVersion } from '../../util/system/package-version.ts';
import { pythonStr } from '../base/wire-json.ts';
import { setInterval } from '../../util/async/timers.ts';
import { errorMessage } from '../../util/values/error-message.ts';

const REDRAW_MS = 250;
const ENTER_SCREEN = '\u001b[?1049h\u001b[?25l';
const LEAVE_SCREEN = '\u001b[?25h\u001b[?1049l';
const HOME = '\u001b[H';
const CLEAR_LINE = '\u001b[K';

interface Key {
  readonly name?: string;
  readonly ctrl?: boolean;
  readonly sequence?: string;
}

export interface ViewOptions {
  readonly app: Celeriac;
  readonly input: ReadStream;
  readonly output: WriteStream;
  readonly hasColor: boolean;
}

export class EventView {
  readonly #options: ViewOptions;
  readonly #rates = new EventRates();
  readonly #state = new ClusterState({ onEvent: (_state, event) => this.#rates.record(event.type) });
  #selected: string | null = null;
  #page: Page | null = null;
  /** The text typed so far at the rate limit prompt, or null if the prompt is closed. */
  #typed: string | null = null;
  #quit: () => void = () => undefined;

  constructor(options: ViewOptions) {
    this.#options = options;
  }

  /** Shows the view. Resolves when the user quits. */
  async run(): Promise<void> {
    const { app, input, output } = this.#options;
    const ended = new Promise<void>((resolve) => (this.#quit = resolve));
    const receiver = app.events.receiver({ '*': this.#state.event });
    await receiver.start();
    const onKey = (text: string | undefined, key: Key): void => this.#press(key.name ?? text ?? '', key, text);
    const onResize = (): void => this.#draw();
    output.write(ENTER_SCREEN);
    // ENTER_SCREEN switches to the terminal's alternate screen and hides the cursor. Undo that in an `exit` handler
    // too, because a crash skips the `finally` block below.
    const leave = (): void => void output.write(LEAVE_SCREEN);
    process.once('exit', leave);
    const timer = setInterval(onResize, REDRAW_MS);
    try {
      emitKeypressEvents(input);
      input.setRawMode(true);
      input.on('keypress', onKey);
      input.resume();
      output.on('resize', onResize);
      void signalled(['SIGTERM', 'SIGINT'], app.logger).then(this.#quit);
      this.#draw();
      await ended;
    } finally {
      clearInterval(timer);
      input.off('keypress', onKey);
      output.off('resize', onResize);
      input.setRawMode(false);
      input.pause();
      process.off('exit', leave);
      leave();
      await receiver.stop();
    }
  }

  #draw(): void {
    const { output, hasColor } = this.#options;
    const lines = renderScreen({
      version: packageVersion(),
      state: this.#state,
      rates: this.#rates,
      selected: this.#selected,
      page: this.#page,
      prompt: this.#typed === null ? null : `New rate limit: ${this.#typed}`,
      width: output.columns,
      height: output.rows,
      hasColor,
      now: Date.now() / 1000,
    });
    output.write(HOME + lines.join(`${CLEAR_LINE}\r\n`) + CLEAR_LINE);
  }

  #press(name: string, key: Key, text: string | undefined): void {
    if (key.ctrl === true && name === 'c') this.#quit();
    else if (this.#typed !== null) this.#type(name, text);
    else if (this.#page !== null) this.#page = null;
    else this.#command(name);
    this.#draw();
  }

  #command(name: string): void {
    const task = this.#selected === null ? undefined : this.#state.tasks.get(this.#selected);
    if (name === 'q') this.#quit();
    else if (name === 'j' || name === 'down') this.#move(1);
    else if (name === 'k' || name === 'up') this.#move(-1);
    else if (task === undefined) return;
    else if (name === 'i' || name === 'return') {
      const lines = [['state', task.state] as const, ...task.info()].map(
        ([field, value]) => `${field}: ${pythonStr(value)}`,
      );
      this.#page = { title: `Task details for ${task.uuid}`, lines };
    } else if (name === 't' && typeof task.get('traceback') === 'string')
      this.#page = { title: `Traceback of ${task.uuid}`, lines: [pythonStr(task.get('traceback'))] };
    else if (name === 'r')
      this.#page = {
        title: `Result of ${task.uuid}`,
        lines: [pythonStr(task.get('result') ?? task.get('exception') ?? 'There is none yet.')],
      };
    else if (name === 'c') this.#showReplies(this.#options.app.control.revoke(task.uuid, { reply: true }));
    else if (name === 'l' && task.name !== null) this.#typed = '';
  }

  #type(name: string, text: string | undefined): void {
    const typed = this.#typed ?? '';
    if (name === 'escape') this.#typed = null;
    else if (name === 'backspace') this.#typed = typed.slice(0, -1);
    else if (name === 'return' || name === 'enter') {
      const task = this.#state.tasks.get(this.#selected ?? '');
      this.#typed = null;
      if (task?.name != null && typed.trim() !== '')
        this.#showReplies(this.#options.app.control.rateLimit(task.name, typed.trim(), { reply: true }));
    } else if (text?.length === 1) this.#typed = typed + text;
  }

  #showReplies(replies: Promise<NodeReply[]>): void {
    const title = 'Replies of the workers';
    this.#page = { title, lines: ['Waiting for replies...'] };
    replies.then(
      (all) => {
        const lines = all.flatMap((reply) =>
          Object.entries(reply).map(([node, body]) => `${node}: ${formatReply(body)}`),
        );
        this.#page = { title, lines: lines.length === 0 ? ['No replies received in 1s deadline.'] : lines };
        this.#draw();
      },
      (error: unknown) => {
        this.#page = { title, lines: [errorMessage(error)] };
        this.#draw();
      },
    );
  }

  #move(by: number): void {
    const taskRows = maxTaskRows({ height: this.#options.output.rows, state: this.#state });
    const ids = this.#state.tasksByTime(taskRows).map(({ uuid }) => uuid);
    const at = this.#selected === null ? -1 : ids.indexOf(this.#selected);
    this.#selected = ids[at === -1 ? 0 : Math.min(Math.max(at + by, 0), ids.length - 1)] ?? null;
  }
}

function formatReply(body: unknown): string {
  if (typeof body !== 'object' || body === null) return pythonStr(body);
  const { ok, error } = body as Record<string, unknown>;
  return pythonStr(error ?? ok ?? body);
}
