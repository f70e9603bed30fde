/** What `adopt` carries over from a Python app, and how `--check` notices that it is gone. */
import { expect, test } from '@jest/globals';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { withConcurrency } from '../../../../src/cli/adopt/concurrency.ts';
import { withExplicitTls } from '../../../../src/cli/adopt/explicit-tls.ts';
import { AdoptedFolder } from '../../../../src/cli/adopt/folder.ts';
import { withJobSettings } from '../../../../src/cli/adopt/job-settings.ts';
import type { Finding, PythonTask } from '../../../../src/cli/adopt/python-app.ts';
import { workerOptions } from '../../../../src/cli/adopt/routes.ts';
import { adopt, convertSettings } from '../../../../src/cli/adopt/settings.ts';
import { parseTls } from '../../../../src/redis/address/tls.ts';
import { tempFolder } from '../../../support/cleanup.ts';

test('a Python object in a setting is left out and reported, and the other entries stay', () => {
  const findings: Finding[] = [];
  const options = { max_retries: 5, retry_errors: { __python__: 'shop.Flaky' } };
  expect(convertSettings({ task_publish_retry_policy: options }, findings)).toEqual({
    task_publish_retry_policy: { max_retries: 5 },
  });
  expect(findings).toEqual([
    { kind: 'setting', subject: 'task_publish_retry_policy', details: ['retry_errors: shop.Flaky is a Python object'] },
  ]);
});

test('a route loses only the fields that celeriac does not accept, and a lost destination is a blocker', () => {
  const findings: Finding[] = [];
  const routes = {
    notify: { queue: 'notify', rate_limit: '10/m', priority: 'high' },
    'video.*': { queue: { name: 'video' }, exchange: 'media', exchange_type: 'topic' },
    lazy: { queue: { __python__: 'shop.Lazy' }, priority: 3 },
  };
  expect(convertSettings({ task_routes: routes }, findings)).toEqual({
    task_routes: {
      notify: { queue: 'notify' },
      'video.*': { queue: 'video', exchange: 'media' },
      lazy: { priority: 3 },
    },
  });
  expect(findings).toEqual([
    { kind: 'route', subject: 'notify', details: ['rate_limit'] },
    { kind: 'route', subject: 'notify', details: ['priority'] },
    { kind: 'route', subject: 'video.*', details: ['exchange_type'] },
    { kind: 'route', subject: 'lazy', details: ['queue'], isBlocker: true },
  ]);
});

test('a deleted settings.json is a difference, even if the Python app has not changed', () => {
  const path = tempFolder();
  const adoption = adopt({ name: 'shop', celery: '5.6.3', settings: {}, tasks: [], needs: {}, findings: [] });
  new AdoptedFolder(path).update({ 'settings.json': '{}' }, adoption, []);
  expect(new AdoptedFolder(path).differences(adoption, [])).toEqual([]);
  rmSync(join(path, 'settings.json'));
  expect(new AdoptedFolder(path).differences(adoption, [])).toEqual([
    `${join(path, 'settings.json')} is missing`,
    'Run celeriac adopt without --check.',
  ]);
});

const adoptFrom = (celery: string, settings: Record<string, unknown>, tasks: PythonTask[] = []) =>
  adopt({ name: 'shop', celery, settings, tasks, needs: {}, findings: [] });

function concurrencyIn(files: Record<string, string>, python: Record<string, unknown>): unknown {
  const folder = new AdoptedFolder(tempFolder());
  for (const [name, text] of Object.entries(files)) folder.create(name, text);
  return withConcurrency(adoptFrom('5.7.0', python), folder).settings['worker_concurrency'];
}

test.each([
  [{}, 'cores'],
  [{ worker_concurrency: 'auto' }, 'cores'],
  [{ worker_concurrency: '3' }, 3],
  [{ worker_concurrency: 8, worker_pool: 'solo' }, 1],
])('a first adopt of the settings %j writes the concurrency %s', (python, written) => {
  expect(concurrencyIn({}, python)).toBe(written);
});

test.each([
  [{ 'settings.json': '{ "worker_concurrency": 50 }' }, 50],
  [{ 'settings.json': '{ "worker_concurrency": "cores", }' }, 'cores'],
  [{ 'settings.json': '{ "worker_concurrency": null }' }, null],
  [{ 'settings.json': '{}' }, undefined],
  [{ 'settings.json': '{}', 'settings.json.new': '{ "worker_concurrency": 2 }' }, 2],
])("with the files %j, a later adopt keeps the concurrency %s in place of Python's", (files, kept) => {
  expect(concurrencyIn({ 'adopt.lock': '{}', ...files }, { worker_concurrency: 8 })).toBe(kept);
});

test.each([
  [{}, []],
  [{ worker_send_task_events: true }, ['-E']],
  [{ task_send_sent_event: true }, ['-E']],
])('with the settings %j, the worker gets the further options %j', (settings, options) => {
  expect(workerOptions(settings, [])).toEqual(['-n', 'node@%h', ...options]);
});

test.each([
  ['5.2.7', { result_backend_transport_options: { result_chord_ordered: false } }, 3],
  ['5.4.0', { task_compression: 'gzip', result_backend_transport_options: { global_keyprefix: 'shop:_' } }, 1],
  ['5.6.3', { task_compression: 'gzip', result_backend_transport_options: { global_keyprefix: 'shop:' } }, 1],
  ['5.7.0rc1', { task_compression: 'gzip', result_compression: 'gzip' }, 0],
  ['5.10.0', { task_compression: 'gzip', result_compression: 'gzip' }, 0],
])('the settings of an app with Celery %s are copied with the effect that they have there', (celery, kept, notes) => {
  const { settings, findings } = adoptFrom(celery, {
    task_compression: 'gzip',
    result_compression: 'gzip',
    result_backend_transport_options: { global_keyprefix: 'shop:', result_chord_ordered: false },
  });
  expect(settings).toMatchObject(kept);
  expect(Object.keys(settings).toSorted()).toEqual(
    Object.keys({ ...kept, result_backend_transport_options: null }).toSorted(),
  );
  expect(JSON.stringify(settings).includes('global_keyprefix')).toBe(celery !== '5.2.7');
  expect(findings.filter(({ kind }) => kind === 'version')).toHaveLength(notes);
});

test.each([
  ['5.6.3', { acks_late: true }, [['retry_on_worker_lost of * needs Celery 5.7']]],
  ['5.7.0', { acks_late: true, retry_on_worker_lost: true }, []],
])('with Celery %s, an annotation keeps the task options that this version has', (celery, kept, notes) => {
  const { settings, findings } = adoptFrom(celery, {
    task_annotations: [{ '*': { acks_late: true, retry_on_worker_lost: true } }],
  });
  expect(settings['task_annotations']).toEqual({ '*': kept });
  expect(findings.filter(({ kind }) => kind === 'version').map(({ details }) => details)).toEqual(notes);
});

test.each([
  ['5.6.2', false, [{ subject: 'ignore_result', details: ['ignores'] }]],
  ['5.5.3', true, [{ subject: 'ignore_result', details: ['ignores', 'plain'] }]],
  ['5.6.3', false, [{ subject: 'ignore_result', details: ['ignores'] }]],
  ['5.7.0', true, []],
])(
  'with Celery %s and task_ignore_result %s, the tasks that task.call cannot wait for are named',
  (celery, ignores, named) => {
    const tasks = Object.entries({ ignores: { ignore_result: true }, stores: { ignore_result: false }, plain: {} }).map(
      ([name, options]) => ({ name, options, doc: '', isBound: false, parameters: [], result: 'unknown' }),
    );
    const { findings } = adoptFrom(
      celery,
      { result_backend: 'redis://localhost/1', task_ignore_result: ignores },
      tasks,
    );
    expect(findings.filter(({ kind }) => kind === 'uncallable')).toMatchObject(named);
  },
);

test.each([
  [null, 'none', 1],
  [2, 2, 0],
  [undefined, undefined, 0],
])("the broker's ssl_cert_reqs %s is written as %s", (given, written, notes) => {
  const tls = { ssl_ca_certs: 'ca.pem', ...(given !== undefined && { ssl_cert_reqs: given }) };
  const { settings, findings } = withExplicitTls(adoptFrom('5.7.0', { broker_use_ssl: tls }), {});
  expect(settings['broker_use_ssl']).toEqual({ ssl_ca_certs: 'ca.pem', ssl_cert_reqs: written });
  expect(findings.filter(({ kind }) => kind === 'tls')).toHaveLength(notes);
});

test('ssl_cert_reqs None is also translated in a setting that has a password', () => {
  const adoption = adoptFrom('5.7.0', { broker_use_ssl: { ssl_cert_reqs: null, ssl_password: 'hunter2' } });
  expect(Object.values(withExplicitTls(adoption, {}).variables)).toMatchObject([{ ssl_cert_reqs: 'none' }]);
});

test('a null in an earlier settings.json stays, and its workers still check the certificate', () => {
  const earlier = { broker_use_ssl: { ssl_cert_reqs: null } };
  expect(withExplicitTls(adoptFrom('5.7.0', earlier), earlier).settings).toEqual(earlier);
  expect(parseTls(earlier.broker_use_ssl, 'broker_use_ssl', []).verify).toBe(true);
});

const PREFIXED = { result_backend_transport_options: { global_keyprefix: 'shop' } };
const taking = (name: string) =>
  ({ name: 'shop.rows', parameters: [{ name, kind: 'positional' }], options: {} }) as unknown as PythonTask;

test('the parameter in which each task takes its checkpoint is written', () => {
  const written = (name: string) => withJobSettings(adoptFrom('5.6.3', {}, [taking(name)]), {}).settings;
  expect(written('resume_from_checkpoint')).toEqual({
    celeriac_python_resumes: { 'shop.rows': 'resume_from_checkpoint' },
  });
  expect(written('total')).toEqual({});
});

test('beside such a task, a bound one that takes no checkpoint is written too', () => {
  const bound = (name: string, kind: string) => ({ ...taking(''), name, isBound: true, parameters: [{ name, kind }] });
  const tasks = [taking('resume_from'), bound('plain', 'positional'), bound('open', 'kwargs')] as PythonTask[];
  expect(withJobSettings(adoptFrom('5.6.3', {}, tasks), {}).settings).toEqual({
    celeriac_python_resumes: { 'shop.rows': 'resume_from', plain: null },
  });
});

test.each([
  ['no key prefix', {}, [], {}, undefined],
  ['a prefix for its results', PREFIXED, [], {}, 'shop_'],
  ['a prefix for its broker', { broker_transport_options: { global_keyprefix: 'shop:' } }, [], {}, 'shop:'],
  ['a job manager', PREFIXED, [taking('resume_from')], {}, ''],
  ['workers that have run without the setting', PREFIXED, [], PREFIXED, ''],
  ['an earlier choice', PREFIXED, [taking('resume_from')], { celeriac_job_prefix: 'own:' }, 'own:'],
])('an app with %s gets the prefix under which its jobs are', (_what, settings, tasks, earlier, prefix) => {
  const written = withJobSettings(adoptFrom('5.6.3', settings, tasks), earlier);
  expect(written.settings['celeriac_job_prefix']).toBe(prefix);
  expect(written.findings.some(({ kind }) => kind === 'prefix')).toBe(prefix !== undefined);
});
