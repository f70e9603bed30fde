/** How the bootstrap obtains a Redis, tested with real servers: one found on the PATH, or one given by a URL. */
import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { keptLog, script } from '../../support/scripts.ts';

const folder = tempFolder();
process.env['CELERIAC_CACHE_DIR'] = join(folder, 'cache');

const { startRedis } = await script('bootstrap/redis/redis');
const { askRedis } = await script('bootstrap/redis/resp');
const { checkServer } = await script('bootstrap/redis/redis-facts');
const { which } = await script('bootstrap/run');
const { putOnPath } = await script('bootstrap/redis/redis-path');

const VARIABLE = 'CELERIAC_BOOTSTRAP_TEST_URL';
const path = process.env['PATH'] ?? '';

afterEach(() => {
  process.env['PATH'] = path;
  delete process.env[VARIABLE];
  delete process.env['CELERIAC_BOOTSTRAP_SKIP'];
});

const hasServer = which('redis-server', 'valkey-server') !== undefined;
const withServer = hasServer ? describe : describe.skip;

withServer('with a server on the PATH', () => {
  let started: Awaited<ReturnType<typeof startRedis>>;
  beforeAll(async () => {
    started = autoClose(await startRedis({ log: keptLog(), urlFrom: VARIABLE }));
  });

  test('the test Redis server starts on a free loopback port, without persistence', async () => {
    expect(started.kind).toBe('path');
    expect(started.port).not.toBe(6379);
    const [bind, save, appendonly] = await askRedis(started.url, [
      ['CONFIG', 'GET', 'bind'],
      ['CONFIG', 'GET', 'save'],
      ['CONFIG', 'GET', 'appendonly'],
    ]);
    expect([bind, save, appendonly]).toEqual([
      ['bind', '127.0.0.1'],
      ['save', ''],
      ['appendonly', 'no'],
    ]);
  });

  test('a server that is given by URL is used in an empty database, and its existing keys are kept', async () => {
    await askRedis(started.urlOf(0), [['SET', 'precious', '1']]);
    process.env[VARIABLE] = started.url;
    const log = keptLog();
    const given = await startRedis({ log, urlFrom: VARIABLE });
    await given.stop();
    expect(given).toMatchObject({ kind: 'url', url: started.urlOf(1) });
    expect(given.databases).not.toContain(0);
    expect(log.lines.join()).toContain('0 holds keys, so not that');
    expect(await askRedis(started.urlOf(0), [['GET', 'precious'], ['PING']])).toEqual(['1', 'PONG']);
  });

  test('wholeServer rejects a server that has keys in any database', async () => {
    await askRedis(started.urlOf(5), [['SET', 'precious', '1']]);
    process.env[VARIABLE] = started.urlOf(2);
    await expect(startRedis({ log: keptLog(), urlFrom: VARIABLE, wholeServer: true })).rejects.toThrow(
      /for themselves.*database (0, )?5/,
    );
  });

  test('putOnPath makes the binary available as redis-server', () => {
    const binary = started.binary ?? '';
    process.env['PATH'] = putOnPath(binary, "/it's/a path");
    expect(execFileSync('redis-server', ['--version'], { encoding: 'utf8' })).toMatch(/v=\d/);
  });

  test('stop() shuts the test Redis server down, and can be called twice', async () => {
    const second = await startRedis({ log: keptLog(), urlFrom: VARIABLE });
    await second.stop();
    await expect(checkServer(second.url)).rejects.toThrow('ECONNREFUSED');
    await second.stop();
  });
});

test('startRedis fails for an unreachable URL instead of starting another server', async () => {
  process.env[VARIABLE] = 'redis://me:secret@127.0.0.1:1/0';
  await expect(startRedis({ log: keptLog(), urlFrom: VARIABLE })).rejects.toThrow(
    /redis:\/\/me:\*\*\*@127\.0\.0\.1:1\/0 can't be used: .*ECONNREFUSED/,
  );
});

test('if no Redis is available, the error says why each source failed and gives an install command', async () => {
  process.env['PATH'] = folder;
  process.env['CELERIAC_BOOTSTRAP_SKIP'] = 'deb,docker';
  const failure = await startRedis({ log: keptLog(), urlFrom: VARIABLE }).catch((error: unknown) => error as Error);
  expect(failure).toBeInstanceOf(Error);
  const { message } = failure as Error;
  expect(message).toContain('path: neither valkey-server nor redis-server is on the PATH');
  expect(message).toContain('cache: nothing fetched yet');
  expect(message).toContain('deb: skipped');
  expect(message).toMatch(/conda: .* install micromamba, mamba or conda/);
  expect(message).toContain('apt: not asked for');
  expect(message).toContain('sudo apt-get install -y redis-server');
});

test('startRedis reports the error output of a server that fails to start', async () => {
  const bin = join(folder, 'bin');
  mkdirSync(bin);
  writeFileSync(join(bin, 'valkey-server'), '#!/bin/sh\necho "Fatal: no such luck" >&2\nexit 3\n', { mode: 0o755 });
  process.env['PATH'] = bin;
  process.env['CELERIAC_BOOTSTRAP_SKIP'] = 'cache,deb,conda,apt,docker';
  await expect(startRedis({ log: keptLog(), urlFrom: VARIABLE })).rejects.toThrow('valkey-server: Fatal: no such luck');
});

test('startRedis rejects a server older than 6.2', async () => {
  const bin = join(folder, 'old');
  mkdirSync(bin);
  // A fake server that only reports an old version.
  const program = `require('net').createServer((s) => s.on('data', () => s.write('$21\\r\\nredis_version:6.0.16\\r\\n\\r\\n')))
    .listen(Number(process.argv[process.argv.indexOf('--port') + 1]), '127.0.0.1')`;
  writeFileSync(join(bin, 'server.cjs'), program);
  writeFileSync(
    join(bin, 'redis-server'),
    `#!/bin/sh\nexec '${process.execPath}' '${join(bin, 'server.cjs')}' "$@"\n`,
    { mode: 0o755 },
  );
  process.env['PATH'] = bin;
  process.env['CELERIAC_BOOTSTRAP_SKIP'] = 'cache,deb,conda,apt,docker';
  await expect(startRedis({ log: keptLog(), urlFrom: VARIABLE })).rejects.toThrow(
    'Redis 6.0.16 is too old: 6.2 or newer',
  );
});

(hasServer ? test : test.skip)(
  'startRedis falls back to conda-forge if the Debian package is unavailable, and caches the server',
  async () => {
    const server = which('redis-server', 'valkey-server') ?? '';
    const bin = join(folder, 'installer');
    mkdirSync(bin);
    writeFileSync(
      join(bin, 'micromamba'),
      `#!/bin/sh
while [ "$1" != --prefix ]; do shift; done
/bin/mkdir -p "$2/bin"
/bin/ln -s '${server}' "$2/bin/valkey-server"
`,
      { mode: 0o755 },
    );
    process.env['PATH'] = bin;
    process.env['CELERIAC_BOOTSTRAP_SKIP'] = 'deb';
    const kinds = [];
    for (let start = 0; start < 2; start += 1) {
      const started = await startRedis({ log: keptLog(), urlFrom: VARIABLE });
      await started.stop();
      kinds.push(started.kind);
    }
    expect(kinds).toEqual(['conda', 'cache']);
  },
);

test('startRedis does not mistake its own launcher scripts on the PATH for a server', async () => {
  process.env['PATH'] = putOnPath(join(folder, 'redis-server'), undefined);
  process.env['CELERIAC_BOOTSTRAP_SKIP'] = 'cache,deb,conda,apt,docker';
  await expect(startRedis({ log: keptLog(), urlFrom: VARIABLE })).rejects.toThrow(
    'neither valkey-server nor redis-server is on the PATH',
  );
});
