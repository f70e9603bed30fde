/** The arguments of a job in a list, by which an operator tells the jobs of one task apart. */
import { useEffect, useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { path, useApi } from '../api.ts';
import type { Api, Job } from '../documents.ts';
import { showBeside } from '../popover.ts';
import { Store } from '../store.ts';
import { argumentsOf } from './task-link.tsx';

const MAX_LENGTH = 120;
/** Arguments change only when a job replaces itself, and each row costs a request. */
const EVERY_MS = 60_000;

/** The id of the open tooltip. The pointer and the focus can be in different rows, and the later one counts. */
const revealed = new Store<string | null>(null);
addEventListener('keydown', ({ key }) => key === 'Escape' && revealed.set(null));

/** Loads the text only while its row is on the screen. */
export function JobArguments({ job }: { job: Job }) {
  const element = useRef<HTMLDivElement>(null);
  const [isVisible, setVisible] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => setVisible(entries.at(-1)?.isIntersecting === true));
    observer.observe(element.current?.closest('tr') as Element);
    return () => observer.disconnect();
  }, []);
  const { data } = useApi<Api<'ArgumentsDocument'>>(isVisible ? path`jobs/${job.job_id}/arguments` : null, EVERY_MS);
  // A row that leaves the screen keeps its text, and so its height.
  const text = useRef('');
  if (data !== undefined) text.current = argumentsOf(data);
  return <div ref={element}>{text.current !== '' && <Truncated text={text.current} />}</div>;
}

/** Shows the beginning of the text. If that is not all, hover and focus show the whole text in a tooltip. */
function Truncated({ text }: { text: string }) {
  const id = useId();
  const line = useRef<HTMLElement>(null);
  const tooltip = useRef<HTMLDivElement>(null);
  const isRevealed = revealed.use() === id;
  const beginning = shortened(text);
  const isCut = ({ scrollWidth, clientWidth }: HTMLElement): boolean => beginning !== text || scrollWidth > clientWidth;
  const show = (): void => revealed.set(line.current !== null && isCut(line.current) ? id : null);
  const hide = (): void => {
    if (revealed.value === id) revealed.set(null);
  };
  useEffect(() => hide, []);
  // It runs after each render, because a refresh of the list can move the row.
  useLayoutEffect(() => {
    if (tooltip.current !== null && line.current !== null) showBeside(tooltip.current, line.current, 'left');
  });
  return (
    <>
      <code
        ref={line}
        class="quiet truncated"
        tabIndex={0}
        aria-describedby={isRevealed ? id : undefined}
        onMouseEnter={show}
        onMouseLeave={hide}
        onFocus={show}
        onBlur={hide}
      >
        {beginning}
      </code>
      {isRevealed && (
        <div ref={tooltip} id={id} popover="manual" role="tooltip">
          {text}
        </div>
      )}
    </>
  );
}

function shortened(text: string): string {
  const characters = Array.from(text);
  return characters.length > MAX_LENGTH ? `${characters.slice(0, MAX_LENGTH).join('')}…` : text;
}
