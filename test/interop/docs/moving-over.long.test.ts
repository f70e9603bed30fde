/** Python producers shift tasks and jobs from Python workers to celeriac workers and back, as the docs describe. */
import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';

function example(page: string): string {
  const text = readFileSync(join(import.meta.dirname, '..', '..', '..', 'docs', page), 'utf8');
  const blocks = [...text.matchAll(/^```python\n([^]*?)^```/gmu)].map(([, code = '']) => code);
  const code = blocks.find((block) => block.includes('SHARE = '));
  if (code === undefined) throw new Error(`docs/${page} has no example with SHARE`);
  return code;
}

const redis = useRedis();

test("the documented router splits jobs by type and percentage, keeps a resumed job's queue, and allows a rollback to Python", async () => {
  const broker = redis.freshDb();
  const run = (program: string): Promise<unknown> =>
    python(
      { broker },
      `from celery.result import AsyncResult\n${example('reference/python-job-managers.md')}\ncelery_app = app\nrandom.seed(1)\n${program}`,
    );
  const hosts = `
def hosts(ids): return sorted({AsyncResult(id, app=app).get(timeout=60).split('@')[0] for id in ids})
def create(job_type, metadata={}): return create_job('tasks.who', [], job_type, metadata)
`;
  const ours = await startWorker({ broker }, { args: ['-Q', 'jobs-node'] });
  const theirs = await startPythonWorker({ broker }, { args: ['-P', 'solo', '-Q', 'jobs-python'] });
  expect(
    await run(`${hosts}
ids = {name: [create(name) for _ in range(100)] for name in ('report', 'import', 'other')}
going_on = [create('other', {'queue': 'jobs-node', 'resumed_from': 'x'})]
print(json.dumps([hosts(ids['report']), hosts(ids['import']), hosts(ids['other']), hosts(going_on)]))`),
  ).toEqual([['node'], ['node', 'python'], ['python'], ['node']]);

  expect(await ours.stop()).toBe(0);
  await theirs.stop();
  const left = await run(`${hosts}print(json.dumps([create('report') for _ in range(5)]))`);
  await startPythonWorker({ broker }, { args: ['-P', 'solo', '-Q', 'jobs-python,jobs-node'] });
  expect(await run(`${hosts}print(json.dumps(hosts(${JSON.stringify(left)})))`)).toEqual(['python']);
});

test('the documented router sends none, some or all of the calls to celeriac workers', async () => {
  const broker = redis.freshDb();
  await Promise.all([
    startWorker({ broker }, { args: ['-Q', 'node'] }),
    startPythonWorker({ broker }, { args: ['-P', 'solo', '-Q', 'celery'] }),
  ]);
  const program = `${example('run/deploying.md')}
random.seed(1)
def hosts(share):
    SHARE['tasks.who'] = share
    results = [app.send_task('tasks.who') for _ in range(100)]
    return sorted({result.get(timeout=60).split('@')[0] for result in results})
print(json.dumps([hosts(0), hosts(10), hosts(100)]))`;
  expect(await python({ broker }, program)).toEqual([['python'], ['node', 'python'], ['node']]);
});
