/** Opens an app for the duration of one CLI command. A broker URL is enough: the app's module is optional. */
import type { Command } from 'commander';
import type { Celeriac } from '../../app/app.ts';
import { BrokerConnectionError } from '../../errors.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { NO_CONNECT_RETRY, unavailableError } from './remote.ts';

/** @throws CommandError with exit code 69 if Redis is unreachable. */
export async function withApp<T>(command: Command, use: (app: Celeriac) => Promise<T>): Promise<T> {
  const { app } = await loadCommandApp(command, NO_CONNECT_RETRY, { isRequired: false });
  try {
    return await use(app);
  } catch (error) {
    throw error instanceof BrokerConnectionError ? unavailableError(error, command.name()) : error;
  } finally {
    await app.close();
  }
}
