/** Finds the package manager of a project, so that `celeriac init` writes and suggests its commands. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { tryOr } from '../../util/values/try-or.ts';

export interface PackageManager {
  /** The command, such as `pnpm`. */
  readonly name: string;
  /** Installs the packages that follow. */
  readonly add: string;
  /** Runs the command of an installed package. */
  readonly run: string;
  /** True if scripts run in the system's shell. That of Yarn 2 and later has no `exec`. */
  readonly hasExec: boolean;
  /** The lines of a Dockerfile that install the locked packages. */
  readonly docker: string;
}

export const NPM: PackageManager = {
  name: 'npm',
  add: 'npm install',
  run: 'npx',
  hasExec: true,
  docker: 'COPY package*.json ./\nRUN npm ci && npm cache clean --force',
};

const LOCK_FILES = {
  'pnpm-lock.yaml': 'pnpm',
  'pnpm-workspace.yaml': 'pnpm',
  'yarn.lock': 'yarn',
  'bun.lock': 'bun',
  'bun.lockb': 'bun',
  'package-lock.json': 'npm',
};

/**
 * Returns the package manager that the nearest folder names, by the field `packageManager` or by a lock file. The
 * folders above count because of workspaces.
 *
 * @param userAgent - names the package manager that has started this process, which is used if no folder names one.
 */
export function findPackageManager(projectDir: string, userAgent = ''): PackageManager {
  const [, running = 'npm', runningVersion] = /^(\w+)\/(\d[\w.-]*)/u.exec(userAgent) ?? [];
  for (let folder = projectDir; folder !== dirname(folder); folder = dirname(folder)) {
    const [, named, version] = /"packageManager"\s*:\s*"(\w+)@(\d[\w.-]*)/u.exec(read(folder, 'package.json')) ?? [];
    const name = named ?? Object.entries(LOCK_FILES).find(([file]) => existsSync(join(folder, file)))?.[1];
    if (name === undefined) continue;
    const byLock = name === 'yarn' && read(folder, 'yarn.lock').includes('\n__metadata:') ? '4' : undefined;
    return describe(name, version ?? (name === running ? runningVersion : byLock));
  }
  return describe(running, runningVersion);
}

const read = (folder: string, name: string): string => tryOr(() => readFileSync(join(folder, name), 'utf8'), '');

function describe(name: string, version: string | undefined): PackageManager {
  const usual = { name, add: `${name} add`, run: name, hasExec: true };
  // The image has npm, and its user cannot install commands globally. So npx fetches the package manager.
  const install = (files: string, from: string, flag = '--frozen-lockfile'): string =>
    `COPY --chown=node package.json ${files} ./\nRUN npx --yes ${from} install ${flag} && npm cache clean --force`;
  const pinned = version === undefined ? name : `${name}@${version}`;
  switch (name) {
    case 'pnpm':
      return { ...usual, docker: install('pnpm-*.yaml', pinned) };
    case 'bun':
      return { ...usual, run: 'bun run', docker: install('bun.lock*', pinned) };
    case 'yarn': {
      if (version === undefined || version.startsWith('1.')) return { ...usual, docker: install('yarn.lock', pinned) };
      const lines = install('yarn.lock .yarnrc.ym[l]', `--package @yarnpkg/cli-dist@${version} yarn`, '--immutable');
      // The image starts the worker without Yarn, so Plug'n'Play would find no package.
      return { ...usual, hasExec: false, docker: `ENV YARN_NODE_LINKER=node-modules\n${lines}` };
    }
    default:
      return NPM;
  }
}
