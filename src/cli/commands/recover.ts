/**
 * `celeriac recover`: requeues the messages of dead workers, or removes the keys that dead workers and clients left in
 * Redis. Celery has no such command.
 */
import { Command } from 'commander';
import { requeueAbandoned } from '../../broker/places/abandoned.ts';
import { mayBeAlive, readMembers, type Member } from '../../broker/places/members.ts';
import { findOrphans, removeOrphans, type Orphan } from '../../broker/admin/orphans.ts';
import type { Celeriac } from '../../app/app.ts';
import { pause } from '../../util/async/sleep.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { withBroker } from '../base/broker.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';
import { seconds } from '../base/options.ts';
import { print, printJson, warn } from '../base/printing.ts';

interface RecoverFlags {
  readonly suspended?: boolean;
  readonly orphans?: boolean;
  readonly dryRun?: boolean;
  readonly wait: number;
  readonly json?: boolean;
}

const KINDS: Readonly<Record<Orphan['kind'], string>> = {
  mailbox: 'mailbox of a worker that does not reply',
  'reply-binding': 'reply queue of a requester that is gone',
  'event-queue': 'event queue of a receiver that is gone',
  'reply-list': 'replies that no client reads',
};

const SKIP_REASONS = {
  alive: 'whose lease has not expired',
  unknown: 'that may still be reconnecting after an outage of Redis',
};

export function recoverCommand(): Command {
  return new Command('recover')
    .summary('Requeue the messages of dead workers.')
    .description(
      'Requeue the messages of dead celeriac workers, and tasks that wait for a limit. Running' +
        ' celeriac workers handle both; use this command if none is running.' +
        ' With --orphans, remove mailboxes and queues that dead' +
        ' workers and clients left in Redis instead.',
    )
    .option('--suspended', 'also requeue suspended tasks, which a Python worker runs from the start')
    .option('--orphans', 'remove mailboxes and queues that no running worker or client uses')
    .option('--dry-run', 'with --orphans: only list them')
    .option('--wait <seconds>', 'how long a running client may take to read its replies', seconds, 5)
    .option('--json', 'print {"messages": ...}, or {"orphans": [...], "removed": ...}')
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac -A ./tasks.mjs recover\n  $ celeriac -A ./tasks.mjs recover --orphans --dry-run\n',
    )
    .action(async (flags: RecoverFlags, command: Command) => {
      if (flags.dryRun === true && flags.orphans !== true)
        throw new CommandError(EX_USAGE, 'error: --dry-run requires --orphans');
      const { app } = await loadCommandApp(command, {}, { isRequired: false });
      if (flags.orphans !== true) {
        await requeueAndReport(app, flags);
        await app.close();
        return;
      }
      const { controlExchange, eventExchange } = app.config;
      await withBroker(app, 'write', async (redis, { keys }) => {
        const alive = async (): Promise<ReadonlySet<string>> => {
          const undecided = (await readMembers(redis, keys)).filter(({ liveness }) => liveness === 'unknown');
          const replies = await app.control.ping({ timeout: 2 });
          return new Set([...undecided.map(({ node }) => node), ...replies.flatMap((reply) => Object.keys(reply))]);
        };
        const wait = (): Promise<void> => pause(flags.wait * 1000);
        const orphans = await findOrphans({ redis, keys, controlExchange, eventExchange, alive, wait });
        if (flags.dryRun !== true) await removeOrphans(redis, orphans);
        report(orphans, flags);
      });
      await app.close();
    });
}

async function requeueAndReport(app: Celeriac, { json = false, suspended = false }: RecoverFlags): Promise<void> {
  const { logger, config } = app;
  const quarantineMaxLength = config.celeriacQuarantineMaxLength;
  const found = new Set<string>();
  const options = { logger, quarantineMaxLength, found, suspended: suspended ? 'go' : 'stay' } as const;
  const { leased, messages } = await withBroker(app, 'write', async (redis, settings) => ({
    // Read the leases first, so that one that expires during the recovery is still reported.
    leased: (await readMembers(redis, settings.keys)).filter(mayBeAlive),
    messages: await requeueAbandoned({ redis, settings, ...options }),
  }));
  if (json) printJson({ messages });
  else print(`${pluralize(messages, 'message')} requeued.`);
  if (found.size > 0 && !suspended) warn(suspendedNote(found.size));
  for (const [liveness, reason] of Object.entries(SKIP_REASONS)) {
    const skipped = leased.filter((member) => member.liveness === liveness);
    if (skipped.length > 0) warn(leaseNote(skipped, reason));
  }
}

function suspendedNote(count: number): string {
  return (
    `Left ${pluralize(count, 'suspended task')} for the next celeriac worker. To go back to Python, add --suspended: ` +
    'a Python worker runs such a task from the start, or drops it if it lacks the task.'
  );
}

/** Explains why the messages of a worker that has only just died were not requeued, and when they can be. */
function leaseNote(leased: readonly Member[], reason: string): string {
  const names = leased.map(({ node }) => printable(node)).join(', ');
  const wait = Math.ceil(Math.max(...leased.map(({ secondsLeft }) => secondsLeft)));
  return (
    `Skipped ${pluralize(leased.length, 'worker')} ${reason}: ${names}. ` +
    `If a skipped worker is dead, run this command again in ${pluralize(wait, 'second')}.`
  );
}

function report(orphans: readonly Orphan[], { dryRun = false, json = false }: RecoverFlags): void {
  if (json) {
    printJson({ orphans, removed: dryRun ? 0 : orphans.length });
    return;
  }
  for (const { kind, owner } of orphans) print(`${printable(owner)}: ${KINDS[kind]}`);
  const count = pluralize(orphans.length, 'orphan');
  print(dryRun ? `${count} found.` : `${count} removed.`);
}
