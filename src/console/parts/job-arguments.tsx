/** The arguments of a job in a list, by which an operator tells the jobs of one task apart. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { path, useApi } from '../api.ts';
import type { Api, Job } from '../documents.ts';
import { argumentsOf } from './task-link.tsx';

const MAX_LENGTH = 120;
/** Arguments change only when a job replaces itself, and each row costs a request. */
const EVERY_MS = 60_000;

/** Loads the text only while its row is on the screen. */
export function JobArguments({ job }: { job: Job }) {
  const element = useRef<HTMLElement>(null);
  const [isVisible, setVisible] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => setVisible(entries.at(-1)?.isIntersecting === true));
    observer.observe(element.current?.closest('tr') as Element);
    return () => observer.disconnect();
  }, []);
  const { data } = useApi<Api<'ArgumentsDocument'>>(isVisible ? path`jobs/${job.job_id}/arguments` : null, EVERY_MS);
  // A row that leaves the screen keeps its text, and so its height.
  const text = useRef('');
  if (data !== undefined) text.current = shortened(argumentsOf(data));
  return (
    <code ref={element} class="quiet">
      {text.current}
    </code>
  );
}

function shortened(text: string): string {
  const characters = Array.from(text);
  return characters.length > MAX_LENGTH ? `${characters.slice(0, MAX_LENGTH).join('')}…` : text;
}
