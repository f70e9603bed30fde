/** Opens an app for a command that needs only the broker, and closes it afterwards. */
import type { Command } from 'commander';
import type { Celeriac } from '../../client/app.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { NO_CONNECT_RETRY } from './remote.ts';

export async function withBroker<T>(command: Command, use: (app: Celeriac) => Promise<T>): Promise<T> {
  const { app } = await loadCommandApp(command, NO_CONNECT_RETRY, { isRequired: false });
  try {
    return await use(app);
  } finally {
    await app.close();
  }
}
