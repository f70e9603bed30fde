import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { post, useApi } from '../api.ts';
import type { ActionResult, Api } from '../documents.ts';
import { jsonBody } from '../json-body.ts';
import { link } from '../route.ts';
import { Action, Warning, type Values } from './action.tsx';
import { Suggestions } from './filters.tsx';

/** Sends a new task and opens its page. */
export function SendTask({
  name = '',
  queue = '',
  children,
}: {
  name?: string;
  queue?: string;
  children?: ComponentChildren;
}) {
  return (
    <Action
      label="Send a task"
      on={name || queue || 'any queue'}
      asks="The task is sent like any other call."
      run={send}
    >
      {children}
      <Fields initialName={name} initialQueue={queue} />
    </Action>
  );
}

async function send({ name, queue, countdown, args, kwargs }: Values): Promise<ActionResult> {
  const plain = { name: name?.trim(), ...(queue && { queue }), ...(countdown && { countdown: Number(countdown) }) };
  const sent = await post<Api<'SendResult'>>('cluster/send-task', jsonBody(plain, { args, kwargs }));
  location.hash = link('tasks', sent.task_id);
  return { message: [sent.message, ...sent.warnings].join(' ') };
}

function Fields({ initialName, initialQueue }: { initialName: string; initialQueue: string }) {
  const names = useApi<Api<'TasksDocument'>>('tasks', 60_000).data?.tasks;
  const queues = useApi<Api<'QueueList'>>('cluster/queues', 60_000).data?.queues;
  const [name, setName] = useState(initialName);
  const [queue, setQueue] = useState(initialQueue);
  const isConsumed = queues?.some((each) => each.name === queue && each.consumers.length > 0);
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
        <Suggestions id="task-names" values={names} />
      </label>
      <label>
        Positional arguments, as JSON
        <input name="args" placeholder="[1, 2]" spellcheck={false} />
      </label>
      <label>
        Keyword arguments, as JSON
        <input name="kwargs" placeholder={'{"to": "ann@example.com"}'} spellcheck={false} />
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
      <div class="stack" aria-live="polite">
        {name !== '' && names?.some((known) => known.startsWith(name.trim())) === false && (
          <Warning>No responding worker has a task of this name.</Warning>
        )}
        {queue !== '' && isConsumed === false && <Warning>No responding worker consumes this queue.</Warning>}
      </div>
    </>
  );
}
