/**
 * Tests the examples in the docs as printed. Modules compile with their own imports, and print what their comments say
 * when run with one worker that has all their tasks. Python examples compile, and all settings and command options
 * exist.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import ts from 'typescript';
import { parseAllDocuments } from 'yaml';
import { createProgram } from '../../../src/cli/program.ts';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { isTest, isTracing, writeExamples, type Example } from '../../support/examples.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, startWorker } from '../../support/processes.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { usageWarnings } from '../../support/usage-warnings.ts';

const run = promisify(execFile);
const databases = new Map<string, string>();
const server = useRedis();
let folder: string;
let modules: Example[];
let others: Example[];

/** Maps each URL in the docs to one test database, so that the examples and the worker share it. */
function urlOf(url: string): string {
  const known = databases.get(url) ?? server.freshDb();
  databases.set(url, known);
  return known;
}

beforeAll(() => {
  const written = writeExamples(urlOf);
  folder = written.folder;
  modules = written.examples.filter(({ language }) => language === 'ts' || language === 'js');
  others = written.examples.filter((example) => !modules.includes(example));
});

test('the TypeScript and JavaScript examples in the docs compile', () => {
  const files = modules.map(({ file }) => file);
  const program = ts.createProgram(files, {
    // The compiler options that `celeriac init` writes.
    target: ts.ScriptTarget.ESNext,
    module: ts.ModuleKind.NodeNext,
    strict: true,
    noEmit: true,
    rewriteRelativeImportExtensions: true,
    erasableSyntaxOnly: true,
    verbatimModuleSyntax: true,
    skipLibCheck: true,
    types: ['node'],
    typeRoots: [join(folder, 'node_modules', '@types')],
    allowJs: true,
    checkJs: true,
    noImplicitAny: false,
  });
  const faults = ts.getPreEmitDiagnostics(program).map(({ file, start = 0, messageText }) => {
    const { title = file?.fileName } = modules.find((example) => example.file === file?.fileName) ?? {};
    return `${title ?? ''}, at ${file?.text.slice(start, start + 40) ?? ''}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`;
  });
  expect(faults).toEqual([]);
  expect(modules.length).toBeGreaterThan(30);
}, 120_000);

test('the examples in the docs run and print what their comments say', async () => {
  const scripts = modules.filter((example) => !isTest(example) && !isTracing(example));
  const definitions = scripts.filter(({ code }) => /\bapp\.(?:task|job|batch)\(/.test(code));
  const imports = definitions.map(({ file }) => `import './${relative(folder, file)}';`);
  writeFileSync(join(folder, 'all.ts'), [...imports, "export { app } from './readme/tasks.ts';"].join('\n'));
  writeFileSync(join(folder, 'scripts.json'), JSON.stringify(scripts));
  writeFileSync(join(folder, 'run.mjs'), RUN);
  const [broker, backend] = [urlOf('redis://localhost:6379/0'), urlOf('redis://localhost:6379/1')];
  // An example's own settings override these variables.
  const env = { ...process.env, REDIS_URL: broker, REDIS_BACKEND_URL: backend, NODE_OPTIONS: '' };
  const options = { cwd: folder, env, timeout: 120_000 };
  const worker = autoClose(await startWorker({ broker, backend }, { app: join(folder, 'all.ts'), env }));

  const { stdout, stderr } = await run(process.execPath, ['run.mjs'], options);
  const printed = JSON.parse(stdout) as Record<string, string[]>;
  const wrong = scripts.filter(({ title, prints }) => !prints.every((text) => printed[title]?.includes(text)));
  expect(wrong.map(({ title, prints }) => ({ title, prints, printed: printed[title] }))).toEqual([]);
  expect(usageWarnings(worker.output() + stderr)).toEqual([]);

  await run(process.execPath, ['--test', ...modules.filter(isTest).map(({ file }) => file)], options);
}, 300_000);

test('the example with a position of its own saves it before any pause, and causes no warning', async () => {
  const broker = server.freshDb();
  const env = { CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker };
  const worker = autoClose(await startWorker({ broker }, { app: join(folder, 'ported-handlers', 'lines.ts'), env }));
  const jobs = new JobManager(autoClose(new Celeriac('manager', { brokerUrl: broker, resultBackend: broker })));
  const id = await jobs.createJob('lines.import', { args: [Array<string>(200_000).fill('0')] });
  await until('the job has imported 200 lines', async () => Number((await jobs.getJob(id)).progress?.current) > 200);
  const { data } = JSON.parse(String(await testPort(broker).command('GET', `checkpoint:${id}`))) as {
    data: { next: number };
  };
  await jobs.cancelJob(id);

  expect(data.next).toBeGreaterThanOrEqual(200);
  expect(usageWarnings(worker.output())).toEqual([]);
});

/** Requests a pause just before the fifth check for one, in the first run of each job. */
const PAUSING = `
import './checkpoints/files.ts';
import './lists/invitations.ts';
import './ported-handlers/lines.ts';
import { app } from './readme/tasks.ts';
export { app };

const paused = new Set();
app.use(({ job, name, request }, next) => {
  const check = job.isPauseAsked.bind(job);
  let count = 0;
  job.isPauseAsked = async () => {
    if ((count += 1) === 5 && !paused.has(name)) {
      paused.add(name);
      await app.broker.command('SET', 'job:pause:' + request.id, '1');
    }
    return check();
  };
  return next();
});
`;

test('the examples with a bad row, several files and a changing list get all rows after a pause, without a warning', async () => {
  const [broker, module] = [server.freshDb(), join(folder, 'pausing.ts')];
  writeFileSync(module, PAUSING);
  const files = ['a', 'b'].map((name) => {
    writeFileSync(join(folder, name), `${name}1\n${name}2\n${name}3\n`);
    return join(folder, name);
  });
  const env = { CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker };
  const worker = await startWorker({ broker }, { app: module, env });
  const { app, jobs, reaches } = openShop(broker);
  async function pauseAndResume(name: string, ...args: unknown[]): Promise<unknown> {
    const id = await jobs.createJob(name, { args });
    expect(await reaches(id, 'paused', 'completed', 'failed')).toBe('paused');
    return app.asyncResult(await jobs.resumeJob(id)).get();
  }

  await pauseAndResume('lines.import', ['0', 'bad', '2', '3', '4', '5']);
  await pauseAndResume('files.import', files);
  expect(await pauseAndResume('invitations.send')).toEqual([...Array(500).keys()]);
  await worker.stop();
  expect(
    worker
      .output()
      .match(/(?<=imported )\w+|skipped line \d/gu)
      ?.join(),
  ).toBe('0,skipped line 1,2,3,4,5,a1,a2,a3,b1,b2,b3');
  expect(usageWarnings(worker.output())).toEqual([]);
});

test('an example that starts a test worker exits when its assertion fails', async () => {
  const examples = modules.filter(({ code }) => code.includes('await startTestWorker('));
  expect(examples.length).toBeGreaterThan(1);
  for (const { file } of examples) {
    // Unlike a script, a test does not end its process by throwing.
    const failing = file.replace(/\.ts$/u, '-failing.ts');
    const runner = file.replace(/\.ts$/u, '-runner.mjs');
    writeFileSync(failing, readFileSync(file, 'utf8').replace('assert.equal(', 'assert.notEqual('));
    writeFileSync(runner, `import { test } from 'node:test';\ntest(() => import(${JSON.stringify(failing)}));`);
    const options = { cwd: folder, env: { ...process.env, NODE_OPTIONS: '' }, timeout: 60_000 };
    await expect(run(process.execPath, [runner], options)).rejects.toMatchObject({
      killed: false,
      stdout: expect.stringContaining('ERR_ASSERTION'),
    });
  }
}, 240_000);

test("the tracing examples attach a worker's spans to the traces of TypeScript and Python senders", async () => {
  const env = { ...process.env, NODE_OPTIONS: `--import ${modules.find(isTracing)?.file}`, OTEL_SERVICE_NAME: 'shop' };
  const send =
    "import { add, app } from './readme/tasks.ts';\nawait (await add.delay(2, 2)).get();\nawait app.close();";
  writeFileSync(join(folder, 'send.mjs'), send);
  const app = join(folder, 'readme', 'tasks.ts');
  const traced = await startWorker(
    { broker: urlOf('redis://localhost:6379/0') },
    { app, env, args: ['-n', 'traced@%h'] },
  );
  const [node, python] = await Promise.all([
    run(process.execPath, ['send.mjs'], { cwd: folder, env }),
    run(findPython() as string, [join(folder, 'tracing', 'traced_call.py')]),
  ]);
  await traced.stop();

  const [sent] = printedSpans(node.stdout, 'apply_async tasks.add');
  const { context } = JSON.parse(python.stdout) as { context: { trace_id: string; span_id: string } };
  const children = [
    { trace: sent?.trace, parent: sent?.id },
    { trace: context.trace_id.slice('0x'.length), parent: context.span_id.slice('0x'.length) },
  ];
  expect(printedSpans(traced.output(), 'run tasks.add')).toEqual(
    expect.arrayContaining(children.map((child) => expect.objectContaining({ ...child, service: 'shop' }))),
  );
}, 120_000);

/** Reads the spans with this name from the output of OpenTelemetry's ConsoleSpanExporter. */
function printedSpans(output: string, name: string): Partial<Record<'trace' | 'id' | 'parent' | 'service', string>>[] {
  return [...output.matchAll(/^\{\n[^]*?^\}$/gmu)]
    .filter(([span]) => span.includes(`\n  name: '${name}'`))
    .map(([span]) => {
      const field = (key: string): string => new RegExp(`${key}: '([^']+)'`, 'u').exec(span)?.[1] ?? `no ${key}`;
      return { trace: field('traceId'), id: field(' id'), parent: field('spanId'), service: field("'service.name'") };
    });
}

/** Runs each script in its page's folder, one after the other, and prints their output as JSON. */
const RUN = `
import { readFileSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { format } from 'node:util';

const printed = {};
for (const { file, title } of JSON.parse(readFileSync('scripts.json', 'utf8'))) {
  const lines = (printed[title] = []);
  console.log = (...values) => void lines.push(format(...values));
  process.chdir(dirname(file));
  try {
    await import(file);
  } catch (cause) {
    throw new Error(title, { cause });
  }
}
writeSync(1, JSON.stringify(printed));
process.exit(0);
`;

test('the Python examples in the docs compile', async () => {
  const files = others.filter(({ language }) => language === 'python').map(({ file }) => file);
  expect(files.length).toBeGreaterThan(3);
  await run(findPython() as string, ['-m', 'py_compile', ...files]);
});

test('the JSON and YAML examples in the docs parse', () => {
  const data = others.filter(({ language }) => language === 'json' || language === 'yaml');
  expect(data.length).toBeGreaterThan(2);
  for (const { title, code } of data) {
    expect([title, parseAllDocuments(code).flatMap(({ errors }) => errors)]).toEqual([title, []]);
  }
});

test('the shell examples in the docs use only existing commands and options', async () => {
  const lines = others
    .filter(({ language }) => language === 'sh')
    .flatMap(({ title, code }) =>
      code
        .replaceAll('\\\n', ' ')
        .split('\n')
        .map((line) => ({ title, line: line.replace(/\s(?:#|\| ).*$/, '') })),
    )
    .filter(({ line }) => /^(npx )?celeriac /.test(line));
  expect(lines.length).toBeGreaterThan(20);
  const faults = lines.map(async ({ title, line }) =>
    (await unknownIn(line)).map((word) => `${title}: ${line}: ${word}`),
  );
  expect((await Promise.all(faults)).flat()).toEqual([]);
});

/** Returns the unknown commands and options in a command line. */
async function unknownIn(line: string): Promise<string[]> {
  // A program keeps the values that it has parsed, and refuses a second value for a filter.
  const celeriac = await createProgram();
  const words = [...line.matchAll(/'[^']*'|"[^"]*"|\S+/g)].map(([word]) => word.replace(/^(['"])(.*)\1$/, '$2'));
  let [command, rest] = [celeriac, words.slice(words.indexOf('celeriac') + 1)];
  for (;;) {
    const { operands, unknown } = command.parseOptions(rest);
    const name = operands[0];
    const next = command.commands.find((child) => child.name() === name);
    if (next === undefined) {
      // `dev` passes the options that it does not know to the worker.
      if (command.name() === 'dev') return unknownIn(`celeriac worker ${unknown.join(' ')}`);
      const isMissing = command.commands.length > 0 && name !== undefined;
      return [...(isMissing ? [name] : []), ...unknown.filter((word) => word.startsWith('-'))];
    }
    [command, rest] = [next, rest.slice(rest.indexOf(next.name()) + 1)];
  }
}
