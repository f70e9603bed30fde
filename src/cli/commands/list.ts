/** `celeriac list bindings`: shows which queues are bound to which exchanges. Celery: celery/bin/list.py, 5.6.3. */
import { Command } from 'commander';
import { Bindings, parseBinding } from '../../broker/routing/bindings.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { withBroker } from '../base/broker.ts';
import { print, printJson, type JsonFlag } from '../base/printing.ts';

interface Row {
  readonly queue: string;
  readonly exchange: string;
  readonly routing_key: string;
}

const EXAMPLE = '\nExample:\n  $ celeriac -A ./tasks.mjs list bindings\n';

export function listCommand(): Command {
  const bindings = new Command('bindings')
    .description('Show which queues are bound to the exchanges of the app.')
    .option('--json', 'print {"bindings": [{"queue", "exchange", "routing_key"}]}')
    .addHelpText('after', EXAMPLE)
    .action(async ({ json }: JsonFlag, command: Command) => {
      const rows = await readBindings(command);
      if (json === true) {
        printJson({ bindings: rows });
        return;
      }
      const line = (...cells: readonly [string, string, string]): void =>
        print(`${cells[0].padEnd(28)} ${cells[1].padEnd(28)} ${cells[2]}`);
      line('Queue', 'Exchange', 'Routing Key');
      line('-'.repeat(16), '-'.repeat(16), '-'.repeat(16));
      for (const { queue, exchange, routing_key: key } of rows)
        line(printable(queue), printable(exchange), printable(key));
    });
  return new Command('list')
    .description('Show the bindings of queues.')
    .addHelpText('after', EXAMPLE)
    .addCommand(bindings);
}

async function readBindings(command: Command): Promise<Row[]> {
  const { app } = await loadCommandApp(command, {}, { isRequired: false });
  const queues = app.queues.select({ nodename: '' });
  return withBroker(app, 'read', async (redis, { keys }) => {
    // Write the bindings of the app's own queues to Redis before reading, as Celery does. Otherwise a queue that no
    // worker or client has used yet would be missing from the list.
    const known = new Bindings(redis, keys, app.queues.exchangeTypes);
    for (const queue of queues) if (queue.isBroadcast !== true) await known.declare(queue);
    const rows: Row[] = [];
    for (const exchange of app.queues.exchangeTypes.keys()) {
      const members = (await redis.command('SMEMBERS', keys.binding(exchange))) as string[];
      for (const member of members.sort()) {
        const binding = parseBinding(keys, member);
        if (binding !== undefined) rows.push({ queue: binding.queue, exchange, routing_key: binding.routingKey });
      }
    }
    return rows;
  });
}
