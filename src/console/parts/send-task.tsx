import { useState } from 'preact/hooks';
import { nearestName } from '../../util/values/nearest.ts';
import { post, useApi } from '../api.ts';
import type { ActionResult, Api, Task } from '../documents.ts';
import { jsonBody } from '../json-body.ts';
import { link } from '../route.ts';
import { Action, Check, Warning, type Values } from './action.tsx';
import { Suggestions } from './filters.tsx';
import { enteredScope, ScopeFields } from './scope.tsx';
import { withStop } from './sentence.tsx';
import { argumentsOf, isEmpty } from './task-link.tsx';

type Arguments = Pick<Task, 'args' | 'kwargs'>;

/**
 * Sends a new task and opens its page.
 * @param replaced - the recorded arguments of a task that the new one replaces. They are masked and truncated text, so
 * the user must enter them again.
 */
export function SendTask({ name = '', queue = '', replaced }: { name?: string; queue?: string; replaced?: Arguments }) {
  const asks =
    replaced === undefined
      ? 'The task is sent like any other call.'
      : 'This sends a new task with a new id. If the old task is part of a workflow, the new one does not complete its chord or continue its chain.';
  return (
    <Action label="Send a task" on={name || queue || 'any queue'} asks={asks} run={send}>
      {replaced && (
        <p>
          No arguments are copied. Enter them below, or <code>[]</code> and <code>{'{}'}</code> for none.{' '}
          {argumentsOf(replaced) !== '' && (
            <>
              They were recorded as <code>{argumentsOf(replaced)}</code>.
            </>
          )}
        </p>
      )}
      <Fields initialName={name} initialQueue={queue} replaced={replaced} />
    </Action>
  );
}

async function send({ name, queue, countdown, args, kwargs, ...others }: Values): Promise<ActionResult> {
  const plain = {
    name: name?.trim(),
    scope: enteredScope(others),
    ...(queue && { queue }),
    ...(countdown && { countdown: Number(countdown) }),
  };
  const sent = await post<Api<'SendResult'>>('cluster/send-task', jsonBody(plain, { args, kwargs }));
  location.hash = link('tasks', sent.task_id);
  const warnings = sent.warnings.map((warning) => `Warning: ${withStop(warning)}`);
  return { message: [sent.message, ...warnings].join(' ') };
}

function Fields(props: { initialName: string; initialQueue: string; replaced: Arguments | undefined }) {
  const { initialName, initialQueue, replaced } = props;
  const taskList = useApi<Api<'TaskRouteList'>>('cluster/task-routes', 60_000);
  const queueList = useApi<Api<'QueueList'>>('cluster/queues', 60_000);
  const [tasks, queues] = [taskList.data?.tasks, queueList.data?.queues];
  // Arguments that were not recorded may have existed too. The pattern refuses a value of only spaces.
  const rulesOf = (part: keyof Arguments) =>
    replaced === undefined || isEmpty(replaced[part]) ? {} : { required: true, pattern: '.*\\S.*' };
  const [name, setName] = useState(initialName);
  const [queue, setQueue] = useState(initialQueue);
  const task = tasks?.find((each) => each.name === name.trim());
  const target = queue || (task?.queue ?? '');
  const isConsumed = queues?.some((each) => each.name === target && each.consumers.length > 0);
  const isUnknown = name !== '' && tasks !== undefined && !task?.served_in.length;
  const served = tasks?.flatMap((each) => (each.served_in.length > 0 ? each.name : [])) ?? [];
  const nearest = isUnknown ? nearestName(name.trim(), served) : null;
  return (
    <>
      <label>
        Task name
        <input
          name="name"
          required
          list="task-names"
          autocomplete="off"
          value={name}
          onInput={({ currentTarget }) => setName(currentTarget.value)}
        />
        <Suggestions id="task-names" values={tasks?.map((each) => each.name)} />
      </label>
      <label>
        Positional arguments, as JSON
        <input name="args" placeholder="[1, 2]" spellcheck={false} {...rulesOf('args')} />
      </label>
      <label>
        Keyword arguments, as JSON
        <input name="kwargs" placeholder={'{"to": "ann@example.com"}'} spellcheck={false} {...rulesOf('kwargs')} />
      </label>
      <label>
        Queue; empty to follow the manager's routes
        <input
          name="queue"
          list="queue-names"
          autocomplete="off"
          value={queue}
          onInput={({ currentTarget }) => setQueue(currentTarget.value)}
        />
        <Suggestions id="queue-names" values={queues?.map((each) => each.name)} />
      </label>
      <label>
        Delay in seconds
        <input name="countdown" type="number" min={0} step="any" />
      </label>
      <ScopeFields names={taskList.data?.scope_headers ?? []} isRequired={replaced !== undefined} />
      <Check of={[taskList, queueList]}>
        {isUnknown && (
          <Warning>
            No responding worker has a task of this name.{nearest !== null && ` Did you mean ${nearest}?`}
          </Warning>
        )}
        {target !== '' && isConsumed === false && <Warning>No responding worker consumes the queue {target}.</Warning>}
        {!isUnknown && isConsumed && task?.served_in.includes(target) === false && (
          <Warning>
            No responding worker of the queue {target} has this task. It runs in: {task.served_in.join(', ')}.
          </Warning>
        )}
      </Check>
    </>
  );
}
