/** The table in a PDF. A PDF has only text at positions, so rows and columns are rebuilt from those. */
import { extractTextItems, type StructuredTextItem } from 'unpdf';
import { FileError } from './file-error.ts';
import { findTitles, type Sheet } from './sheet.ts';

interface Span {
  left: number;
  right: number;
}

/** Adjacent words on one baseline. */
interface Phrase extends Span {
  text: string;
}

interface TextLine {
  y: number;
  fontSize: number;
  phrases: Phrase[];
}

const FAULTS_OF_FILE = ['InvalidPDFException', 'PasswordException'];

// Distances, as multiples of the font size.
const SAME_BASELINE = 0.3;
const SAME_WORD = 0.1;
const SAME_PHRASE = 0.6;
const SAME_CELL = 1.3;

/** The rows from the titles on, or no rows if no page has the titles. */
export async function readPdf(bytes: Buffer, columns: readonly string[]): Promise<Sheet> {
  const { items } = await extractTextItems(new Uint8Array(bytes)).catch((cause: unknown) => {
    if (!FAULTS_OF_FILE.includes((cause as Error).name)) throw cause;
    throw new FileError('a damaged or protected PDF: save it again, without a password', { cause });
  });
  const pages = items.map(linesOf);
  const hasTitles = (line: TextLine): boolean => findTitles(textsOf(line), columns) !== undefined;
  if (pages.flat().length === 0)
    throw new FileError('a PDF without text, such as a scan: send the spreadsheet instead');

  const sheet: Sheet = [];
  let titles: TextLine | undefined;
  for (const [index, lines] of pages.entries()) {
    const place = `page ${index + 1}`;
    // Text above the titles is the page header. A page without titles continues the table.
    const head = lines.findIndex(hasTitles);
    titles = lines[head] ?? titles;
    if (titles === undefined) continue;
    const body = lines.slice(head + 1);
    const spans = spansOf(titles, body);
    const notes = sheet.length > 0 && head > 0 ? lines.slice(0, head).map((line) => textsOf(line).join(' ')) : [];
    if (lines.length === 0) notes.push('(a page without text, perhaps a scan)');
    // A note stands to the right of all columns, so it is reported and never read as an entry.
    sheet.push(...notes.map((note) => ({ place, cells: [...spans.map(() => null), note] })));
    sheet.push({ place, cells: textsOf(titles) });
    sheet.push(...rowsOf(body).map((row) => ({ place, cells: cellsOf(row, spans) })));
  }
  return sheet;
}

const textsOf = ({ phrases }: TextLine): string[] => phrases.map(({ text }) => text);

/** Groups the text into lines, from the top of the page to the bottom. */
function linesOf(items: readonly StructuredTextItem[]): TextLine[] {
  const lines: { y: number; fontSize: number; items: StructuredTextItem[] }[] = [];
  for (const item of items.filter(({ str }) => str.trim() !== '').sort((one, other) => other.y - one.y)) {
    const last = lines.at(-1);
    if (last !== undefined && last.y - item.y < SAME_BASELINE * last.fontSize) last.items.push(item);
    else lines.push({ y: item.y, fontSize: item.fontSize, items: [item] });
  }
  return lines.map(({ y, fontSize, items }) => ({ y, fontSize, phrases: phrasesOf(items) }));
}

function phrasesOf(items: readonly StructuredTextItem[]): Phrase[] {
  const phrases: Phrase[] = [];
  for (const { str, x, width, fontSize } of items.toSorted((one, other) => one.x - other.x)) {
    const last = phrases.at(-1);
    if (last === undefined || x - last.right > SAME_PHRASE * fontSize) {
      phrases.push({ text: str, left: x, right: x + width });
    } else {
      last.text += x - last.right > SAME_WORD * fontSize ? ` ${str}` : str;
      last.right = x + width;
    }
  }
  return phrases;
}

/**
 * Returns the horizontal extent of each column. A title may be aligned left and its numbers right, so the complete
 * lines count too.
 */
function spansOf(titles: TextLine, body: readonly TextLine[]): Span[] {
  const complete = body.filter(({ phrases }) => phrases.length === titles.phrases.length);
  return titles.phrases.map((title, column) => {
    const phrases = [title, ...complete.flatMap(({ phrases }) => phrases[column] ?? [])];
    return {
      left: Math.min(...phrases.map(({ left }) => left)),
      right: Math.max(...phrases.map(({ right }) => right)),
    };
  });
}

/** Joins the lines of a cell whose text was wrapped. Two lines with several phrases each are always two rows. */
function rowsOf(lines: readonly TextLine[]): TextLine[][] {
  const isWide = ({ phrases }: TextLine): boolean => phrases.length > 1;
  const rows: TextLine[][] = [];
  for (const line of lines) {
    const row = rows.at(-1) ?? [];
    const isClose = (row.at(-1)?.y ?? Infinity) - line.y <= SAME_CELL * line.fontSize;
    if (isClose && !(isWide(line) && row.some(isWide))) row.push(line);
    else rows.push([line]);
  }
  return rows;
}

/** Puts each phrase into the column that it overlaps most, or else into the nearest. */
function cellsOf(row: readonly TextLine[], spans: readonly Span[]): string[] {
  const cells = spans.map((): string[] => []);
  for (const { phrases } of row) {
    for (const [index, { text, left, right }] of phrases.entries()) {
      const overlaps = spans.map((span) => Math.min(span.right, right) - Math.max(span.left, left));
      cells[phrases.length === spans.length ? index : overlaps.indexOf(Math.max(...overlaps))]?.push(text);
    }
  }
  return cells.map((texts) => texts.join(' '));
}
