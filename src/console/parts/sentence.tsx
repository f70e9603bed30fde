/**
 * Renders a sentence from the API for reading: times are local, ids are short, and numbers link to what they count.
 * Sentences contain users' text, so they have no markup. Their links come from the data that accompanies them.
 */
import type { ComponentChildren } from 'preact';
import { absolute, shortId } from '../format.ts';
import { link } from '../route.ts';
import { useSettings } from '../settings.ts';

/** A part of a sentence that becomes a link. It begins with a number. Zero is never a link. */
export interface Phrase {
  readonly text: string;
  readonly href: string;
  /** Its index in the sentence. Without one, the text is searched for. */
  readonly at?: number;
}

interface SentenceProps {
  readonly children: string;
  /** In the order of the sentence. One that the sentence lacks is ignored. */
  readonly links?: readonly Phrase[] | undefined;
  /** Renders a word or a quoted text. */
  readonly word?: (text: string) => ComponentChildren;
}

const TIME = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/u;
const TOKEN = /(\d{4}-\d\d-\d\dT[\d:.]+Z|[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})/u;
/** A shortened id ends in an ellipsis, which also ends its sentence. */
const STOP_AFTER_ID = /(?<=[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})\.(?= |$)/gu;
const WORD = /("[^"]*"|\w[\w-]*)/u;

export const withStop = (sentence: string): string => (/[.?!]$/u.test(sentence) ? sentence : `${sentence}.`);

export function Sentence({ children: sentence, links = [], word }: SentenceProps) {
  const words = (text: string): ComponentChildren => (word ? mapMatches(text, WORD, word) : text);
  const plain = (text: string): ComponentChildren =>
    mapMatches(text.replace(STOP_AFTER_ID, ''), TOKEN, timeOrId, words);
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const phrase of links) {
    const { at, text } = phrase.at === undefined ? search(sentence, phrase.text, end) : phrase;
    if (at === undefined || text.startsWith('0')) continue;
    parts.push(plain(sentence.slice(end, at)), <a href={phrase.href}>{text}</a>);
    end = at + text.length;
  }
  return <>{[...parts, plain(withStop(sentence).slice(end))]}</>;
}

/** A sentence that may advise a setting. Each name of a setting links to its description, unless it is in quotes. */
export function Advice(props: Omit<SentenceProps, 'word'>) {
  const settings = useSettings().data;
  const word = (text: string): ComponentChildren => {
    const setting = settings?.find(({ spellings }) => spellings.includes(text));
    return setting === undefined ? text : <SettingLink name={setting.name}>{text}</SettingLink>;
  };
  return <Sentence {...props} word={word} />;
}

export function SettingLink({ name, children = name }: { name: string; children?: string }) {
  return (
    <a class="setting" href={link('settings', name)}>
      {children}
    </a>
  );
}

/** Matches whole words only. The API writes some numbers with thousands separators, and some without. */
function search(sentence: string, text: string, from: number): Omit<Phrase, 'href'> {
  const pattern = text.replace(/[$()*+.?[\\\]^{|}]/gu, '\\$&').replaceAll(',', ',?');
  const found = new RegExp(`(?<![\\w.,-])${pattern}(?![\\w-])`, 'u').exec(sentence.slice(from));
  return found === null ? { text } : { text: found[0], at: from + found.index };
}

/** @param pattern - has one group, so that `split` returns other text and matches in turn */
function mapMatches(
  text: string,
  pattern: RegExp,
  match: (text: string) => ComponentChildren,
  other = (part: string): ComponentChildren => part,
): ComponentChildren {
  return text.split(pattern).map((part, at) => (at % 2 === 1 ? match(part) : other(part)));
}

const timeOrId = (text: string): ComponentChildren =>
  TIME.test(text) ? <time dateTime={text}>{absolute(text)}</time> : <code title={text}>{shortId(text)}…</code>;
