/**
 * `celeriac jobs export` and `celeriac jobs import`: transfer all stored job data as JSON Lines, one job per line. Both
 * commands can resume after an interruption.
 */
import { Command } from 'commander';
import { once } from 'node:events';
import { createReadStream, type ReadStream } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { InputError } from '../../errors.ts';
import { JOBS_AT_ONCE, positionOf, type ArchivePosition, type JobArchive } from '../../manager/archive.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import type { GlobalOptions } from '../base/app-option.ts';
import { CommandError, EX_CANTCREAT, EX_FAILURE, EX_USAGE } from '../base/exit-codes.ts';
import { fileError } from '../base/file-error.ts';
import { print, warn } from '../base/printing.ts';
import { textLines } from '../base/text-lines.ts';
import { withJobs } from './with-jobs.ts';

const PROGRESS_INTERVAL_MS = 1000;
/** Number of bytes per read when scanning a file backward from its end. */
const CHUNK_BYTES = 65_536;
const LINE_PREFIX = '{"job_id":';

export function exportCommand(): Command {
  return new Command('export')
    .description('Write all jobs with their arguments, results, checkpoints and logs, one JSON object per line.')
    .option('-o, --output <file>', 'write to this file; resumes an interrupted export in it')
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac jobs export -o jobs.jsonl\n  $ celeriac jobs export | gzip > jobs.jsonl.gz\n',
    )
    .action(async ({ output }: { readonly output?: string }, command: Command) => {
      const file = output === undefined ? null : await openOutput(output);
      try {
        const after = file === null ? undefined : await resumePosition(file);
        const reportProgress = progress(command);
        const count = await withJobs(command, async (manager) => {
          const archive = await manager.archive();
          let done = 0;
          let total: number | undefined;
          for await (const line of archive.lines(after)) {
            total ??= await archive.count(after);
            await (file === null ? writeStdout(`${line}\n`) : file.appendFile(`${line}\n`));
            done += 1;
            reportProgress(`${done} of ${total} jobs exported`);
          }
          reportProgress(`${done} of ${done} jobs exported`, true);
          return done;
        });
        const text = `${pluralize(count, 'job')} exported`;
        if (file !== null) print(after === undefined ? text : `${text}, appended to the existing export`);
      } finally {
        await file?.close();
      }
    });
}

export function importCommand(): Command {
  return new Command('import')
    .description('Read exported jobs. Jobs that exist already do not change, so you can repeat this.')
    .argument('[file]', 'a file written by export (default: standard input)')
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac jobs import jobs.jsonl\n  $ gunzip -c jobs.jsonl.gz | celeriac jobs import\n',
    )
    .action(async (path: string | undefined, _flags: unknown, command: Command) => {
      const input = path === undefined ? process.stdin : await openInput(path);
      const counts = { new: 0, known: 0, bad: 0 };
      const reportProgress = progress(command);
      await withJobs(command, async (manager) => {
        const archive = await manager.archive();
        let [chunk, number]: [Promise<void>[], number] = [[], 0];
        for await (const line of textLines(input, path ?? 'the input')) {
          number += 1;
          if (line?.trim() === '') continue;
          chunk.push(addLine(archive, line, number, counts));
          if (chunk.length < JOBS_AT_ONCE) continue;
          await Promise.all(chunk);
          chunk = [];
          reportProgress(`${counts.new} jobs imported, ${counts.known} already existed`);
        }
        await Promise.all(chunk);
        reportProgress(`${counts.new} jobs imported, ${counts.known} already existed`, true);
      });
      print(`${pluralize(counts.new, 'job')} imported, ${counts.known} already existed`);
      if (counts.bad > 0) throw new CommandError(EX_FAILURE, `Error: ${counts.bad} lines could not be read`);
    });
}

async function openOutput(path: string): Promise<FileHandle> {
  try {
    return await open(path, 'a+', 0o600);
  } catch (cause) {
    throw fileError(EX_CANTCREAT, `cannot write ${path}`, cause);
  }
}

/**
 * Opens the file and waits for its first bytes. If the path is a folder, opening succeeds and only the first read
 * fails.
 */
async function openInput(path: string): Promise<ReadStream> {
  const stream = createReadStream(path);
  try {
    await once(stream, 'readable');
    return stream;
  } catch (cause) {
    throw fileError(EX_FAILURE, `cannot read ${path}`, cause);
  }
}

/**
 * Imports one line of an export and updates `counts`. An invalid line causes a warning, not an error.
 * @param line - null if the line is not valid UTF-8.
 */
async function addLine(
  archive: JobArchive,
  line: string | null,
  number: number,
  counts: { new: number; known: number; bad: number },
): Promise<void> {
  try {
    if (line === null) throw new InputError('this is not valid UTF-8; save the file as UTF-8', []);
    counts[(await archive.add(line)) ? 'new' : 'known'] += 1;
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    counts.bad += 1;
    warn(`line ${number}: ${error.message}`);
  }
}

/** Returns a function that prints progress to stderr, at most once per second. The last line is printed if any other was. */
function progress(command: Command): (text: string, isLast?: boolean) => void {
  const { quiet = false } = command.optsWithGlobals<GlobalOptions>();
  let reportedAt = performance.now();
  let hasReported = false;
  return (text, isLast = false) => {
    if (quiet || !(isLast ? hasReported : performance.now() - reportedAt >= PROGRESS_INTERVAL_MS)) return;
    [reportedAt, hasReported] = [performance.now(), true];
    warn(text);
  };
}

async function writeStdout(text: string): Promise<void> {
  if (!process.stdout.write(text)) await once(process.stdout, 'drain');
}

/**
 * Returns the position from which an interrupted export resumes: the job on the last complete line. Truncates an
 * incomplete line after it. Returns undefined if the file has no complete line.
 *
 * @throws CommandError if the file is not a job export. The file is left unchanged.
 */
async function resumePosition(file: FileHandle): Promise<ArchivePosition | undefined> {
  const { size } = await file.stat();
  const end = (await newlineBefore(file, size)) + 1;
  const start = end === 0 ? 0 : (await newlineBefore(file, end - 1)) + 1;
  const last = await readRange(file, start, Math.max(start, end - 1));
  const partialLine = await readRange(file, end, Math.min(size, end + LINE_PREFIX.length));
  const isExport = LINE_PREFIX.startsWith(partialLine) && (end === 0 || last.startsWith(LINE_PREFIX));
  if (!isExport)
    throw new CommandError(EX_USAGE, 'Error: the file exists and is not a job export; it was left unchanged');
  const position = end === 0 ? undefined : positionOf(last);
  if (end < size) await file.truncate(end);
  return position;
}

async function readRange(file: FileHandle, start: number, end: number): Promise<string> {
  const { buffer } = await file.read(Buffer.alloc(end - start), 0, end - start, start);
  return buffer.toString();
}

/** Returns the offset of the last newline before the given offset, or -1 if there is none. */
async function newlineBefore(file: FileHandle, position: number): Promise<number> {
  for (let end = position; end > 0; end -= CHUNK_BYTES) {
    const start = Math.max(0, end - CHUNK_BYTES);
    const { buffer } = await file.read(Buffer.alloc(end - start), 0, end - start, start);
    const at = buffer.lastIndexOf('\n');
    if (at >= 0) return start + at;
  }
  return -1;
}
