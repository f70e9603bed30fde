/** Masks the positional arguments whose parameters have secret names. Only the app's own tasks have known parameters. */
import type { Config } from '../../config/config.ts';
import { maskedPositions } from '../../util/values/masked-text.ts';
import { isSecretName } from '../../util/values/secret-names.ts';
import type { TaskDefinition } from '../../tasks/task.ts';

/** Returns the `repr` of a task's positional arguments as it may be shown. */
export type ArgumentMask = (taskName: string | null | undefined, args: string) => string;

export function argumentMaskOf(config: Config, tasks: Iterable<TaskDefinition>): ArgumentMask {
  const secretsByTask = new Map<string | null | undefined, (index: number) => boolean>();
  for (const { name, parameters } of tasks) {
    const positional = parameters.filter(({ kind }) => kind !== 'keywords');
    const secrets = positional.map((parameter) => isSecretName(parameter.name, config.celeriacSecretNames));
    if (!secrets.includes(true)) continue;
    const restAt = positional.findIndex(({ kind }) => kind === 'rest' || kind === 'varargs');
    secretsByTask.set(name, (index) => secrets[restAt === -1 ? index : Math.min(index, restAt)] === true);
  }
  return (taskName, args) => {
    const isSecret = secretsByTask.get(taskName);
    return isSecret === undefined ? args : maskedPositions(args, isSecret);
  };
}
