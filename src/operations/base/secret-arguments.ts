/** Masks the positional arguments whose parameters have secret names. Only the app's own tasks have known parameters. */
import type { Config } from '../../config/config.ts';
import { maskedPositions } from '../../util/values/masked-text.ts';
import { isSecretName } from '../../util/values/secret-names.ts';
import { secretPositions } from '../../tasks/arguments/secret-positions.ts';
import type { TaskDefinition } from '../../tasks/task.ts';

/** Returns the `repr` of a task's positional arguments as it may be shown. */
export type ArgumentMask = (taskName: string | null | undefined, args: string) => string;

export function argumentMaskOf(config: Config, tasks: Iterable<TaskDefinition>): ArgumentMask {
  const secretsByTask = new Map<string | null | undefined, (index: number) => boolean>();
  for (const { name, parameters } of tasks) {
    const isSecret = secretPositions(parameters, (parameter) => isSecretName(parameter, config.celeriacSecretNames));
    if (isSecret !== undefined) secretsByTask.set(name, isSecret);
  }
  return (taskName, args) => {
    const isSecret = secretsByTask.get(taskName);
    return isSecret === undefined ? args : maskedPositions(args, isSecret);
  };
}
