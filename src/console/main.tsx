/**
 * Entry point of the web console. Renders the login form, the navigation and the view selected by the URL. The console
 * communicates with the manager only through the HTTP API.
 */
import { render, type ComponentType } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { hasKey, outage, setKey, useApi, type ApiError } from './api.ts';
import type { Me } from './documents.ts';
import { keepFocus } from './focus.ts';
import { Caller, Notices, ConfirmDialog } from './parts/action.tsx';
import { Health, RedisAlert, useHealth } from './parts/conditions.tsx';
import { Navigation, type Tab } from './parts/navigation.tsx';
import { SettingLink } from './parts/sentence.tsx';
import { route, type Route } from './route.ts';
import { DeadLetters } from './views/dead-letters.tsx';
import { DepartedWorkerView } from './views/departed-workers.tsx';
import { Errors } from './views/errors.tsx';
import { JobView } from './views/job.tsx';
import { Jobs } from './views/jobs.tsx';
import { Overview } from './views/overview.tsx';
import { Permits } from './views/permits.tsx';
import { QueueView } from './views/queue.tsx';
import { Queues } from './views/queues.tsx';
import { Running } from './views/running.tsx';
import { Schedules } from './views/schedules.tsx';
import { Selection } from './views/selection.tsx';
import { SettingView } from './views/setting.tsx';
import { Statistics } from './views/statistics.tsx';
import { TaskTypeView } from './views/task-type.tsx';
import { TaskView } from './views/task.tsx';
import { Tasks } from './views/tasks.tsx';
import { Waiting } from './views/waiting.tsx';
import { Workers } from './views/workers.tsx';

interface View extends Tab {
  readonly list: ComponentType<Route>;
  readonly item?: ComponentType<Route>;
  /** For a view without an entry in the navigation, the view that it belongs to. */
  readonly under?: string;
}

const JOBS: View = { name: 'jobs', title: 'Jobs', group: 'Work', list: Jobs, item: JobView };
/** It shows nothing of the app, so it needs no login. */
const SETTING: View = { name: 'settings', title: 'Setting', list: SettingView };
const VIEWS: readonly View[] = [
  { name: '', title: 'Overview', group: 'Health', list: Overview },
  { name: 'errors', title: 'Errors', group: 'Health', list: Errors },
  { name: 'statistics', title: 'Statistics', group: 'Health', list: Statistics, item: TaskTypeView },
  { name: 'tasks', title: 'Tasks', group: 'Work', list: Tasks, item: TaskView },
  { name: 'selection', title: 'Counted tasks', list: Selection, under: 'tasks' },
  { name: 'waiting', title: 'Waiting', group: 'Work', list: Waiting },
  JOBS,
  { name: 'dead-letters', title: 'Dead letters', group: 'Work', list: DeadLetters },
  { name: 'queues', title: 'Queues', group: 'System', list: Queues, item: QueueView },
  { name: 'permits', title: 'Permits', list: Queues, item: Permits, under: 'queues' },
  { name: 'workers', title: 'Workers', group: 'System', list: Workers, item: DepartedWorkerView },
  { name: 'running', title: 'Running tasks', list: Running, under: 'workers' },
  { name: 'schedules', title: 'Schedules', group: 'System', list: Schedules },
];

const OUTAGES = {
  manager: 'The manager is not responding. This page keeps retrying, and its data may be out of date.',
  redis: 'The manager cannot reach Redis. This page keeps retrying, and its data may be out of date.',
};

function Console() {
  const { data: me, error } = useApi<Me>('me', 30_000);
  const currentOutage = outage.use();
  const currentRoute = route.use();
  const views = me === undefined ? [] : me.role === 'user' ? [JOBS] : VIEWS;
  const view = [...views, SETTING].find(({ name }) => name === currentRoute.view) ?? views[0];
  const isItem = view?.name === currentRoute.view && currentRoute.id !== '';
  const ViewComponent = (isItem ? view.item : undefined) ?? view?.list;
  const health = useHealth(views === VIEWS);
  useAnnouncement(view?.title ?? 'Log in', currentRoute);
  return (
    <Health.Provider value={health}>
      <header>
        <span class="brand">
          <img src="console/icon.svg" alt="" width={22} height={22} /> celeriac
        </span>
        <Navigation views={views} current={view?.under ?? view?.name} />
        {me !== undefined && (
          <span class="actions quiet">
            {me.user} · {me.role} {hasKey() && <button onClick={() => setKey(null)}>Log out</button>}
          </span>
        )}
      </header>
      <main>
        <div role="alert">
          <RedisAlert />
          {currentOutage !== null && <p class="hint bad">{OUTAGES[currentOutage]}</p>}
        </div>
        {view === SETTING ? (
          <SettingView key={currentRoute.id} {...currentRoute} />
        ) : me !== undefined && ViewComponent !== undefined ? (
          <Caller.Provider value={me}>
            <ViewComponent key={currentRoute.id} {...currentRoute} />
          </Caller.Provider>
        ) : (
          error !== undefined && error.status !== 0 && <Login authError={error} />
        )}
        <Notices />
        <ConfirmDialog />
      </main>
    </Health.Provider>
  );
}

/**
 * Updates the document title and moves the focus to the heading when the view changes, so that screen readers announce
 * the view like a new page.
 */
function useAnnouncement(title: string, { view, id }: Route): void {
  const isFirst = useRef(true);
  useEffect(() => {
    document.title = `${title} · celeriac`;
  }, [title]);
  useEffect(() => {
    if (!isFirst.current) document.querySelector('h1')?.focus();
    isFirst.current = false;
  }, [view, id]);
}

function Login({ authError }: { authError: ApiError }) {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    setKey((new FormData(event.currentTarget as HTMLFormElement).get('key') as string).trim());
  };
  return (
    <form class="card login" onSubmit={submit}>
      <h1 tabIndex={-1}>Log in</h1>
      <label>
        API key or token
        <input name="key" type="password" autocomplete="current-password" required pattern="[ -~]+" />
      </label>
      <p role="alert" class="bad">
        {hasKey() && `Refused: ${authError.message}.`}
      </p>
      <button type="submit" class="primary">
        Log in
      </button>
      <p class="quiet">
        Keys are in the setting <SettingLink name="celeriac_manager_api_keys" />. The browser forgets yours when you
        close this tab.
      </p>
    </form>
  );
}

const root = document.getElementById('console') as HTMLElement;
render(<Console />, root);
keepFocus(root);
