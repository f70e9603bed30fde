/** Renders a sentence from the API for reading: times are local, and ids are short. */
import { absolute, shortId } from '../format.ts';

const TIME_OR_ID = /(\d{4}-\d\d-\d\dT[\d:.]+Z)|([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})/u;

export function Sentence({ children: text }: { children: string }) {
  // `split` returns plain text and the two groups in turn.
  const parts: (string | undefined)[] = (/[.?!]$/u.test(text) ? text : `${text}.`).split(TIME_OR_ID);
  return (
    <>
      {parts.map((part, at) => {
        if (part === undefined || at % 3 === 0) return part;
        return at % 3 === 1 ? (
          <time dateTime={part}>{absolute(part)}</time>
        ) : (
          <code title={part}>{shortId(part)}…</code>
        );
      })}
    </>
  );
}
