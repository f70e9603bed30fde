/**
 * A task's effective options, computed once and shared by all its requests. Counterpart: the closure over task
 * attributes in celery/worker/strategy.py default, 5.6.3.
 */
import type { StoreOptions } from '../../backend/backend.ts';
import { needsCleanup } from '../../backend/choice.ts';
import { assertResultSerializer } from '../../backend/meta-codec.ts';
import type { Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { isBuiltinTask } from '../../protocol/builtin-tasks.ts';
import { acceptSet, contentTypeOf, isAccepted } from '../../protocol/serializers/serializers.ts';
import { annotated, misspelledAnnotations } from '../../tasks/annotations.ts';
import { checkViews } from '../../tasks/context/run-view.ts';
import { withSettings } from '../../tasks/context/with-settings.ts';
import { checkClassFields } from '../../tasks/class-fields.ts';
import { parseMemory } from '../../tasks/options/resource-limits.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import type { TaskRegistry } from '../../tasks/registry.ts';

export interface TaskType {
  readonly definition: TaskDefinition;
  readonly acksLate: boolean;
  readonly acksOnFailure: boolean;
  readonly acksOnTimeout: boolean;
  /** If true, a late-ack task is requeued when its process dies. */
  readonly rejectOnWorkerLost: boolean;
  /** If true, a task whose process dies is retried, as if it had called `task.retry()`. */
  readonly retryOnWorkerLost: boolean;
  /** The dead-letter queue for messages of permanently failed tasks. If null, those messages are dropped. */
  readonly deadLetterQueue: string | null;
  /** If true, a redelivered late-ack task that already succeeded is not run again. */
  readonly deduplicates: boolean;
  /** Memory limit in MiB for the task's process or thread, or null for no limit. */
  readonly memoryMebibytes: number | null;
  /**
   * Hard time limit in seconds, or null for no limit. A limit in the message overrides it. Like `rateLimit`, it can be
   * changed by remote control.
   */
  timeLimit: number | null;
  softTimeLimit: number | null;
  /** The unparsed `rate_limit` value. `parseRate` converts it. */
  rateLimit: unknown;
  readonly ignoreResult: boolean;
  readonly storeErrorsEvenIfIgnored: boolean;
  readonly trackStarted: boolean;
  readonly resultExtended: boolean;
  /** Maximum length of a result's repr in logs and events, in characters. Undefined selects Celery's default. */
  readonly resultreprMaxsize: number | undefined;
  /** True if monitoring events are sent for tasks of this type. */
  readonly sendsEvents: boolean;
  /** Per-task result expiry and serializer. If undefined, the backend's settings apply. */
  readonly storeOptions: StoreOptions | undefined;
}

/**
 * Computes the TaskType of each definition, keyed by task name. Counterpart: Consumer.update_strategies in
 * celery/worker/consumer/consumer.py, 5.6.3. @throws ConfigError
 */
export function compileTaskTypes(
  registry: TaskRegistry,
  config: Config,
  logger: Logger,
): ReadonlyMap<string, TaskType> {
  const types = new Map(registry.serve().map((each) => [each.name, compileTaskType(each, config)]));
  for (const { name, nearest } of misspelledAnnotations(config.taskAnnotations, [...types.keys()]))
    logger.warn(`task_annotations names "${name}", which is not a task of this worker. Did you mean "${nearest}"?`);
  hintAtUnusedBackoff(types, logger);
  return types;
}

function hintAtUnusedBackoff(types: ReadonlyMap<string, TaskType>, logger: Logger): void {
  const names = [...types].flatMap(([name, { definition }]) => {
    const { retryBackoff, autoretryFor } = definition.options;
    return Boolean(retryBackoff) && autoretryFor.length === 0 && !isBuiltinTask(name) ? [`"${name}"`] : [];
  });
  if (names.length === 0) return;
  logger.warn(
    `retryBackoff has no effect without autoretryFor, in ${names.join(', ')}. ` +
      'List the errors to retry in autoretryFor, or pass a countdown to task.retry()',
  );
}

/** @throws ConfigError if an option is invalid for the task, or cannot take effect. */
export function compileTaskType(registered: TaskDefinition, config: Config): TaskType {
  const definition = annotated(registered, config.taskAnnotations);
  checkClassFields(definition);
  checkViews(definition.name, definition.instance, config);
  const { options } = definition;
  const effective = withSettings(options, config);
  const { taskAcksOnFailureOrTimeout: acksDefault } = config;
  return {
    definition,
    ...effective,
    acksOnFailure: options.acksOnFailureOrTimeout ?? config.taskAcksOnFailure ?? acksDefault,
    acksOnTimeout: options.acksOnFailureOrTimeout ?? config.taskAcksOnTimeout ?? acksDefault,
    rejectOnWorkerLost: options.rejectOnWorkerLost ?? config.taskRejectOnWorkerLost ?? false,
    retryOnWorkerLost: options.retryOnWorkerLost ?? config.taskRetryOnWorkerLost,
    deadLetterQueue: options.deadLetterQueue === undefined ? config.taskDeadLetterQueue : options.deadLetterQueue,
    deduplicates: effective.acksLate && config.workerDeduplicateSuccessfulTasks,
    memoryMebibytes: options.resourceLimits?.memory === undefined ? null : parseMemory(options.resourceLimits.memory),
    resultExtended: config.resultExtended,
    resultreprMaxsize: options.resultreprMaxsize,
    sendsEvents: options.sendEvents ?? true,
    storeOptions: storeOptions(definition, config),
  };
}

function storeOptions({ name, options }: TaskDefinition, config: Config): StoreOptions | undefined {
  const { resultExpires, resultSerializer } = options;
  if (resultSerializer !== undefined) {
    const accepted = config.resultAcceptContent ?? config.acceptContent;
    const contentType = contentTypeOf(resultSerializer);
    assertResultSerializer(resultSerializer, `task "${name}": resultSerializer`);
    if (contentType === undefined || !isAccepted(contentType, acceptSet(accepted))) {
      throw new ConfigError(
        `task "${name}": results in "${resultSerializer}" are not accepted: ` +
          `add it to result_accept_content (now ${JSON.stringify(accepted)}), or choose another resultSerializer`,
      );
    }
  }
  if (resultExpires !== undefined && (resultExpires ?? 0) !== (config.resultExpires ?? 0) && needsCleanup(config)) {
    throw new ConfigError(
      `task "${name}": resultExpires has no effect in a database, where celery.backend_cleanup deletes all results ` +
        'by the setting result_expires. Remove the option, and set that instead',
    );
  }
  if (resultExpires === undefined && resultSerializer === undefined) return undefined;
  return {
    ...(resultExpires === undefined ? {} : { expiresSeconds: resultExpires }),
    ...(resultSerializer === undefined ? {} : { serializer: resultSerializer }),
  };
}
