/** The page `/docs` in a real browser, wherever the API is served. */
import { beforeAll, expect, test } from '@jest/globals';
import express from 'express';
import { once } from 'node:events';
import { request as forward } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { onCleanup } from '../../support/cleanup.ts';
import { hasChromium, Operator } from '../../support/console.ts';
import { useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';

const server = useRedis();
const HEALTH = '/api/v1/health-check/redis';
let home: string;
let operator: Operator;

beforeAll(async () => {
  const program = join(import.meta.dirname, '../../fixtures/apps/mounted.mjs');
  const running = await launch(process.execPath, [program, server.freshDb()], {}, /port \d+\n/u);
  const port = /port (\d+)\n/u.exec(running.output())?.[1];
  // Like a reverse proxy, this strips `/tools` and does not tell the server.
  const pass = ({ url: path }: express.Request, response: express.Response) =>
    forward({ host: '127.0.0.1', port, path }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    ).end();
  const proxy = express().use('/tools', pass).use(pass).listen(0, '127.0.0.1');
  onCleanup(() => proxy.close().closeAllConnections());
  await once(proxy, 'listening');
  home = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  if (hasChromium) operator = await Operator.start(home);
});

test.each([
  ['/openapi.json', '/'],
  ['/api/v1/openapi.json', '/'],
  ['/ops/openapi.json', '/ops'],
  ['/ops/api/v1/openapi.json', '/ops'],
])('%s names the server %s', async (path, url) => {
  expect(await (await fetch(home + path)).json()).toMatchObject({ servers: [{ url }] });
});

(hasChromium ? test : test.skip).each([
  ['/docs', ''],
  ['/ops/docs', '/ops'],
  ['/tools/docs/', '/tools'],
  ['/tools/ops/api/v1/docs', '/tools/ops'],
])('"Try it out" at %s reaches the API', async (path, prefix) => {
  const { page, troubles } = operator;
  await page.goto(home + path);
  await page.locator(`[data-path="${HEALTH}"]`).click();
  await page.getByRole('button', { name: 'Try it out' }).click();
  const [response] = await Promise.all([
    page.waitForResponse((each) => each.url().endsWith(HEALTH)),
    page.getByRole('button', { name: 'Execute' }).click(),
  ]);
  expect([response.url(), response.status()]).toEqual([home + prefix + HEALTH, 200]);
  expect(troubles).toEqual([]);
});
