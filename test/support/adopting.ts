/** A temporary project for running `celeriac adopt`, with this checkout installed. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { tempFolder } from './cleanup.ts';

const root = join(import.meta.dirname, '..', '..');
export const COMMAND = join(root, 'dist', 'cli', 'main.js');

export interface Ended {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class Project {
  readonly folder = tempFolder();
  readonly env: NodeJS.ProcessEnv;

  constructor(env: NodeJS.ProcessEnv = {}) {
    const own = Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_'));
    this.env = {
      ...Object.fromEntries(own),
      NODE_OPTIONS: '',
      PYTHONDONTWRITEBYTECODE: '1',
      PYTHONPATH: this.folder,
      ...env,
    };
    mkdirSync(this.path('node_modules'));
    symlinkSync(root, this.path('node_modules/celeriac'), 'dir');
    symlinkSync(join(root, 'node_modules', '@types'), this.path('node_modules/@types'), 'dir');
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8');
  }

  write(name: string, text: string): void {
    mkdirSync(dirname(this.path(name)), { recursive: true });
    writeFileSync(this.path(name), text);
  }

  run(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Ended> {
    return new Promise((resolve) => {
      execFile(program, args, { cwd: this.folder, env: { ...this.env, ...env } }, (error, stdout, stderr) =>
        resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr }),
      );
    });
  }

  celeriac(args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Ended> {
    return this.run(process.execPath, [COMMAND, ...args], env);
  }
}

/** The source of an app in test/support/python/adopted. */
export const adoptedApp = (name: string): string =>
  readFileSync(join(import.meta.dirname, 'python', 'adopted', `${name}.py`), 'utf8');
