/** Opens a JobManager for the duration of one CLI command. */
import type { Command } from 'commander';
import { BackendError, BrokerConnectionError, InputError } from '../../errors.ts';
import { JobManager } from '../../manager/manager.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';
import { NO_CONNECT_RETRY, unavailableError } from './remote.ts';

/**
 * @throws CommandError with exit code 69 if Redis is unreachable, or 2 for invalid input such as a bad cursor or limit.
 */
export async function withJobs<T>(command: Command, use: (manager: JobManager) => Promise<T>): Promise<T> {
  const { app, file } = await loadCommandApp(command, NO_CONNECT_RETRY, { isRequired: false });
  // Load the task definitions. Resuming or restarting a job sends its task again, and that must use the task's options.
  if (file !== null) await app.loadTasks();
  const manager = new JobManager(app);
  try {
    const { store } = await manager.parts();
    await Promise.all([app.broker.connect(), store.redis.connect()]);
    return await use(manager);
  } catch (error) {
    if (error instanceof InputError) throw new CommandError(EX_USAGE, `Error: ${error.message}`, { cause: error });
    const isUnreachable = error instanceof BrokerConnectionError || error instanceof BackendError;
    throw isUnreachable ? unavailableError(error, `jobs ${command.name()}`) : error;
  } finally {
    await manager.close();
    await app.close();
  }
}
