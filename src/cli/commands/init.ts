/**
 * `celeriac init`: creates a starter project. It never prompts and never overwrites files. Celery has no such command.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { rejectUtf16 } from '../../config/read-text.ts';
import { ConfigError } from '../../errors.ts';
import { fileErrorReason } from '../../util/system/file-errors.ts';
import { CommandError, EX_CANTCREAT } from '../base/exit-codes.ts';
import {
  COMPOSE_FILES,
  serializeManifest,
  projectFiles,
  withScripts,
  type Manifest,
  type ProjectInfo,
} from '../base/new-project.ts';
import { print } from '../base/printing.ts';

interface InitFlags {
  readonly js?: boolean;
}

export function initCommand(): Command {
  return new Command('init')
    .description(
      'Write a small project: tasks, settings, a test, files for Docker and Git. Does not change existing files.',
    )
    .argument('[folder]', 'project folder', '.')
    .option('--js', 'in JavaScript (default: TypeScript, unless the folder has a project without it)')
    .addHelpText('after', '\nExample:\n  $ npx celeriac init shop\n')
    .action((folder: string, { js }: InitFlags) => {
      const projectDir = resolve(folder);
      try {
        mkdirSync(projectDir, { recursive: true });
        const text = readManifestFile(projectDir);
        const manifest = readManifest(projectDir, text);
        const project: ProjectInfo = {
          name: manifest?.name ?? (basename(projectDir) || 'app'),
          isTypeScript: js !== true && usesTypeScript(projectDir, manifest),
        };
        const isCommonJs = withScripts(manifest ?? {}, project).manifest['type'] !== 'module';
        writeFiles(projectDir, { ...project, isCommonJs });
        addScripts(projectDir, { text, manifest }, project);
        print(nextSteps(folder, projectDir, project));
      } catch (cause) {
        if (cause instanceof CommandError || cause instanceof ConfigError) throw cause;
        const { path = projectDir } = cause as NodeJS.ErrnoException;
        throw new CommandError(EX_CANTCREAT, `Error: cannot write ${path}: ${fileErrorReason(cause)}`, { cause });
      }
    });
}

function readManifestFile(projectDir: string): string | undefined {
  const file = join(projectDir, 'package.json');
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined;
}

function readManifest(projectDir: string, text: string | undefined): Manifest | undefined {
  try {
    // Strip the byte order mark that Windows editors may add. Node.js and npm ignore it too.
    return text === undefined ? undefined : (JSON.parse(text.replace(/^\uFEFF/u, '')) as Manifest);
  } catch (cause) {
    rejectUtf16(join(projectDir, 'package.json'));
    throw new CommandError(
      EX_CANTCREAT,
      `Error: ${join(projectDir, 'package.json')} is not valid JSON: ${String(cause)}`,
      {
        cause,
      },
    );
  }
}

function usesTypeScript(projectDir: string, manifest: Manifest | undefined): boolean {
  const packages = { ...(manifest?.['dependencies'] ?? {}), ...(manifest?.['devDependencies'] ?? {}) };
  const hasPackages = Object.keys(packages).some((name) => name !== 'celeriac');
  return !hasPackages || 'typescript' in packages || 'tsx' in packages || existsSync(join(projectDir, 'tsconfig.json'));
}

function writeFiles(projectDir: string, project: ProjectInfo): void {
  for (const [name, text] of projectFiles(project)) {
    // Docker Compose accepts several file names and prefers compose.yaml. Do not create that file if the project has a
    // Compose file under any of the names, because Docker would then ignore the existing one.
    const names = name === 'compose.yaml' ? COMPOSE_FILES : [name];
    const existing = names.find((each) => existsSync(join(projectDir, each)));
    // The "wx" flag prevents overwriting a file that another process has created since the check above.
    if (existing === undefined) writeFileSync(join(projectDir, name), text, { flag: 'wx' });
    const lacksEnv = name.endsWith('ignore') && !readFileSync(join(projectDir, name), 'utf8').includes('.env');
    print(existing === undefined ? `written ${name}` : `kept    ${existing}${lacksEnv ? ': add .env to it' : ''}`);
  }
}

interface ExistingManifest {
  readonly text: string | undefined;
  readonly manifest: Manifest | undefined;
}

function addScripts(projectDir: string, { text, manifest }: ExistingManifest, project: ProjectInfo): void {
  const fresh: Manifest = { name: packageName(project.name), private: true, type: 'module' };
  const { manifest: changed, added } = withScripts(manifest ?? fresh, project);
  if (added.length > 0) writeFileSync(join(projectDir, 'package.json'), serializeManifest(changed, text));
  const how = manifest === undefined ? 'written' : added.length === 0 ? 'kept   ' : 'changed';
  print(`${how} package.json${manifest !== undefined && added.length > 0 ? `: scripts ${added.join(', ')}` : ''}`);
}

/** Converts a name to a valid npm package name, which allows only lowercase letters, digits, `.`, `_` and `-`. */
const packageName = (name: string): string =>
  name
    .toLowerCase()
    .replace(/[^a-z\d._-]+/gu, '-')
    .replace(/^[._-]+/u, '') || 'app';

function nextSteps(folder: string, projectDir: string, { isTypeScript }: ProjectInfo): string {
  const lacks = (name: string) => {
    try {
      createRequire(join(projectDir, 'package.json')).resolve(name);
      return false;
    } catch {
      return true;
    }
  };
  // If the new project cannot resolve celeriac, suggest `npm install <folder of this running copy>`. Installing by
  // package name could give different code, because this copy may have come from a local folder or from git.
  const missing = lacks('celeriac') ? [fileURLToPath(new URL('../../..', import.meta.url))] : [];
  // A TypeScript project also needs tsx. The suggested `npm install` has no `--save-dev`, because the project's worker
  // loads the `.ts` files through tsx in production too.
  if (isTypeScript && lacks('tsx')) missing.push('tsx');
  const steps = [
    ...(resolve(folder) === process.cwd() ? [] : [`cd ${folder}`]),
    ...(missing.length === 0 ? [] : [`npm install ${missing.join(' ')}`]),
    'npm test',
    'docker compose up -d redis     # or any Redis at the address in settings.yaml',
    'npm run dev',
    "npx celeriac call tasks.add -a '[2, 2]' --wait",
  ];
  return `\nNext:\n${steps.map((step) => `  ${step}`).join('\n')}`;
}
