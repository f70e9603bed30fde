import { expect, test } from '@jest/globals';
import { mayHaveApp } from '../../../../src/cli/base/app-signs.ts';
import { Project } from '../../../support/adopting.ts';

test.each([
  ["import { Celeriac } from 'celeriac';", true],
  ["export { add } from './jobs/add.js';", true],
  ["module.exports = require('./jobs');", true],
  ["import { queue } from '@/queue';\nexport const add = queue.task('add', sum);", true],
  ["import { create } from '@shop/queue';\nexport const app = create();", true],
  ["import { app } from '@shop/queue';\nexport {\n  app,\n};", true],
  ["export * from '@shop/jobs';", true],
  ['export const list = () => prisma.task.findMany();', false],
  ["import { app } from './server.js';\napp.get('/tasks', list);\nexport default router;", false],
  ["export * from './server.js';\nimport './missing.js';", false],
])('that the module %j may have an app is %s', (code, expected) => {
  const project = new Project();
  project.write('tasks.ts', code);
  project.write('server.ts', "import './tasks.js';\nexport const app = express();");
  project.write('jobs/add.ts', "import { queue } from './index.js';");
  project.write('jobs/index.ts', "import { Celeriac } from 'celeriac';");
  expect(mayHaveApp(project.path('tasks.ts'))).toBe(expected);
});
