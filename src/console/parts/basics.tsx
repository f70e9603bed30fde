/** Basic UI components shared by all views. */
import type { ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
import type { Resource } from '../api.ts';
import { absolute, relative } from '../format.ts';
import { link } from '../route.ts';
import { useSteady, useWouldShift } from '../steady.ts';
import { Advice } from './sentence.tsx';

export function Page({
  title,
  status,
  actions,
  children,
}: {
  title: string;
  /** Shown beside the title. */
  status?: ComponentChildren;
  actions?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <>
      <div class="page-head">
        <h1 tabIndex={-1}>{title}</h1>
        {status && <p class="page-status">{status}</p>}
        <div class="actions">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Card({
  title,
  aside,
  children,
}: {
  title: string;
  aside?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="card">
      <div class="card-head">
        <h2>{title}</h2>
        <div class="actions">{aside}</div>
      </div>
      {children}
    </section>
  );
}

export const Empty = ({ children }: { children: ComponentChildren }) => <p class="empty">{children}</p>;

/**
 * Renders `children` with the fetched data. Until there is data, it renders a loading indicator or the error message.
 */
export function Loaded<T>({
  from: { data, error },
  children,
}: {
  from: Resource<T>;
  children: (data: T) => ComponentChildren;
}) {
  const placeholder = useRef<HTMLParagraphElement>(null);
  const wouldShift = useWouldShift(placeholder);
  if (data !== undefined && !wouldShift) return <>{children(data)}</>;
  if (error !== undefined)
    return (
      <Empty>
        <Advice>{error.message}</Advice>
      </Empty>
    );
  return (
    <p ref={placeholder} class="empty loading">
      {data === undefined ? 'Loading…' : 'This appears when the pointer leaves the rows below.'}
    </p>
  );
}

const STATES_BY_TONE = Object.entries({
  good: ['success', 'completed', 'enabled'],
  bad: ['failure', 'failed', 'lost', 'overdue', 'critical', 'stalled', 'no consumer'],
  warn: ['warning', 'unknown', 'silent', 'retry', 'pausing', 'paused', 'waiting', 'rejected'],
  busy: ['started', 'running'],
});

export const toneOf = (state: string): string =>
  STATES_BY_TONE.find(([, states]) => states.includes(state.toLowerCase()))?.[0] ?? 'quiet';

export const State = ({ of, isQuiet = false }: { of: string; isQuiet?: boolean }) => (
  <span class={`state ${isQuiet ? 'quiet' : toneOf(of)}`}>{of.toLowerCase()}</span>
);

export function RelativeTime({ time }: { time: string | null }) {
  if (time === null) return <>–</>;
  return (
    <time dateTime={time} title={absolute(time)}>
      {relative(time)}
    </time>
  );
}

/** Renders a list of labeled values. Items that are null or undefined are omitted. */
export function DetailList({ items }: { items: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="facts">
      {Object.entries(items).map(([name, value]) =>
        value === null || value === undefined ? null : (
          <div>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
      )}
    </dl>
  );
}

export const Code = ({ children }: { children: string }) => <pre>{children}</pre>;

/** Renders a value that is not known. `why` says what is missing. With `setting`, it links to what provides it. */
export function Unknown({ why, setting }: { why?: string; setting?: string }) {
  if (setting !== undefined)
    return (
      <a class="quiet" title={why} href={link('settings', setting)}>
        unknown
      </a>
    );
  return (
    <span class="quiet" title={why}>
      unknown
    </span>
  );
}

/** Renders content that comes and goes with the data, but not while that would move a row under the pointer. */
export const Steady = ({ children }: { children: ComponentChildren }) => <>{useSteady(children)}</>;
