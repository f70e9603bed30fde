/** Runs the matchbot example end to end, then tests its parts with unexpected input and misbehaving services. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { createServer as createTcpServer, type AddressInfo, type Server } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { runTask } from 'celeriac/testing';
import { modelFile } from '../../../examples/matchbot/embeddings/files.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { startSentrySink } from '../../support/sentry-sink.ts';
import { exampleWarnings } from '../../support/usage-warnings.ts';

const root = join(import.meta.dirname, '..', '..', '..');

await (await script('example/packages')).installExample('matchbot', keptLog());
const { matchOrders } = await import('../../../examples/matchbot/tasks/match-orders.ts');
const { sendEmail } = await import('../../../examples/matchbot/tasks/send-email.ts');
const { readSheet } = createRequire(join(root, 'examples', 'matchbot', 'package.json'))('read-excel-file/node') as {
  readSheet: (path: string) => Promise<unknown[][]>;
};

const missing = await modelFile('onnx/model_quantized.onnx').then(
  () => '',
  (error: unknown) => ` (skipped: ${String(error)})`,
);

const sentry = await startSentrySink();

/** Resolves to `host:port`. */
async function listen(server: Server): Promise<string> {
  await once(autoClose(server).listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

let folder: string;
const filesIn = (name: string): string[] => readdirSync(join(folder, name)).map((file) => join(folder, name, file));
let printed: string;
beforeAll(async () => {
  folder = tempFolder();
  const words = ['scripts/example/main.mjs', 'matchbot', '--once', '--no-build'];
  const env = {
    ...process.env,
    NODE_OPTIONS: '',
    MATCHBOT_REPORTS: join(folder, 'reports'),
    MATCHBOT_MAIL: join(folder, 'mail'),
    SENTRY_DSN: sentry.dsn,
  };
  ({ stdout: printed } = await promisify(execFile)(process.execPath, words, { cwd: root, env }));
});

(missing === '' ? test : test.skip)(`orders are matched by meaning${missing}`, () => {
  expect(printed).toMatch(/cordless computer mouse +Wireless mouse +6\d% by meaning/);
  expect(printed).toMatch(/trash can +Waste bin +\d+% by meaning/);
  expect(printed).toMatch(/camera for video calls +Webcam +\d+% by meaning/);
});

test('matchbot turns orders into reports, and sends a signed webhook for each', async () => {
  expect(printed).toMatch(/health-check\/celery: healthy/);
  const receiver = readFileSync(join(root, '.cache', 'example', 'matchbot', 'receiver.log'), 'utf8');
  expect(receiver.match(/^genuine .*"type":"report.ready"/gm)).toHaveLength(4);

  const reports = await Promise.all(filesIn('reports').map((path) => readSheet(path)));
  expect(reports).toHaveLength(4);
  // The cell must be text. A real formula would be read as its value, which is missing.
  expect(reports.flat()).toContainEqual(expect.arrayContaining(['=HYPERLINK("http://example.com")', 'please']));
});

test('matchbot reads a PDF order and skips its total row', () => {
  expect(printed).toMatch(/dora\.pdf\n[^\n]*\b4 orders/);
  expect(printed).toContain('a pair of scissors for cutting paper and cardboard');
  expect(printed).toContain('left out, page 1: Total | 33 (a total)');
});

test('matchbot sends each report as an email attachment', () => {
  const mails = filesIn('mail').map((path) => readFileSync(path, 'utf8'));
  expect(mails).toHaveLength(4);
  for (const mail of mails) expect(mail).toMatch(/^To: sales@example\.com\r$/m);
  const unwrapped = mails.join('').replaceAll('\r\n', '');
  expect(unwrapped).toContain('Subject: Orders matched: 12');
  for (const path of filesIn('reports')) expect(unwrapped).toContain(readFileSync(path, 'base64'));
});

test("Sentry receives a failed task's error without its arguments", () => {
  expect(sentry.errors).toMatchObject([{ exception: { values: [{ type: 'MaxRetriesExceededError' }] } }]);
  expect(sentry.errors[0]?.extra?.['celery-job']).toEqual({ task_name: 'app.tasks.example_tasks.stumble' });
});

test('matchbot matches orders by spelling while the model is unavailable', async () => {
  process.env['OPENAI_API_KEY'] = 'none';
  const model = createServer((_request, response) => response.writeHead(503, { 'x-should-retry': 'false' }).end());
  process.env['OPENAI_BASE_URL'] = `http://${await listen(model)}`;
  const orders = [{ item: 'papr printer A4', quantity: '1', date: null }];
  const { result, logs } = await runTask(matchOrders, {
    args: [
      [
        { rows: orders, leftOut: [] },
        { rows: [{ item: 'Stapler' }, { item: 'Printer paper A4' }], leftOut: [] },
      ],
    ],
  });
  expect(result).toMatchObject({
    rows: [{ item: 'papr printer A4', article: { name: 'Printer paper A4', by: 'spelling' } }],
  });
  expect(logs).toMatchObject([{ level: 'warn', message: 'the model is away, so spelling decides' }]);
});

test('sendEmail retries after a temporary SMTP error, and fails after a permanent one', async () => {
  const report = { path: join(root, 'examples', 'matchbot', 'articles.csv'), orders: 1, doubtful: 0, leftOut: 0 };
  let greeting = '421 try again later';
  const server = createTcpServer((socket) => socket.on('error', () => undefined).end(`${greeting}\r\n`));
  process.env['SMTP_URL'] = `smtp://${await listen(server)}`;
  expect(await runTask(sendEmail, { args: [report, 'sales@example.com'] })).toMatchObject({
    outcome: { kind: 'retry' },
  });
  greeting = '554 no service';
  expect(await runTask(sendEmail, { args: [report, 'sales@example.com'] })).toMatchObject({
    outcome: { kind: 'failure' },
  });
});

test('sendEmail fails without a retry if the address is malformed', async () => {
  const report = { path: join(root, 'examples', 'matchbot', 'articles.csv'), orders: 1, doubtful: 0, leftOut: 0 };
  const server = createTcpServer((socket) => {
    socket.on('error', () => undefined).on('data', () => socket.write('250 ok\r\n'));
    socket.write('220 ready\r\n');
  });
  process.env['SMTP_URL'] = `smtp://${await listen(server)}`;
  expect(await runTask(sendEmail, { args: [report, 'sales@exam ple.com'] })).toMatchObject({
    outcome: { kind: 'failure' },
    error: { code: 'EENVELOPE' },
  });
});

test('the matchbot example causes no warning about its use of celeriac', () => {
  expect(exampleWarnings('matchbot')).toEqual([]);
});
