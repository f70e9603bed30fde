/**
 * Numbers that link to the tasks that they count. The link carries the number, so that a list which has fewer of them
 * can say so.
 */
import type { ComponentChildren } from 'preact';
import { count, pluralize } from '../format.ts';
import { link, route } from '../route.ts';
import { Steady } from './basics.tsx';

/** Adds to the address of a list how many items it should have. */
export const counting = (href: string, value: number): string =>
  /[?&]counted=/u.test(href) ? href : `${href}${href.includes('?') ? '&' : '?'}counted=${value}`;

/**
 * Returns the address of the tasks with these ids.
 * @param counted - the number that the link shows, if the ids of some tasks are not known
 */
export function linkToTasks(ids: readonly string[], counted = ids.length): string {
  const [only] = ids;
  if (only !== undefined && ids.length === 1 && counted === 1) return link('tasks', only);
  const href = link('selection', { ids: JSON.stringify(ids) });
  return counted === ids.length ? href : counting(href, counted);
}

/** Renders a count that links to the things that it counts, with its noun if it is in a sentence. Zero is not a link. */
export function Count({ of: value, noun, href }: { of: number; noun?: string; href: string }) {
  const text = noun === undefined ? count(value) : pluralize(value, noun);
  return value === 0 ? <span class="quiet">{text}</span> : <a href={counting(href, value)}>{text}</a>;
}

/** A headline number. With `href`, it links to the things that it counts. */
export function Figure({ label, href, children }: { label: string; href?: string; children: ComponentChildren }) {
  const content = (
    <>
      <span>{label}</span> <strong>{children}</strong>
    </>
  );
  return href === undefined ? (
    <div class="card figure">{content}</div>
  ) : (
    <a class="card figure" href={href}>
      {content}
    </a>
  );
}

/** A headline count, or a dash until it is loaded. */
export function CountFigure(props: { label: string; of: number | undefined; href: string; isBad?: boolean }) {
  const { label, of: value, href, isBad = false } = props;
  return (
    <Figure label={label} href={value === undefined ? href : counting(href, value)}>
      <span class={isBad && value ? 'bad' : undefined}>{value === undefined ? '–' : count(value)}</span>
    </Figure>
  );
}

/**
 * Says that the list has fewer items than the number that led to it. The children give the reason.
 * @param props.listed - the size of the whole list, or null if that is not known yet
 */
export function Shortfall({ listed, children }: { listed: number | null; children: ComponentChildren }) {
  const counted = Number(route.use().params['counted']);
  return (
    <Steady>
      {listed !== null && listed < counted && (
        <p class="prose shortfall">
          <strong>
            This list has {count(listed)} of the {count(counted)} that were counted.
          </strong>{' '}
          {children}
        </p>
      )}
    </Steady>
  );
}
