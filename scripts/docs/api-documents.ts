/** The pages in docs/reference/api, which TypeDoc makes from the doc comments of the package's entries. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Application, Converter, ReflectionKind, type ProjectReflection, type TypeDocOptions } from 'typedoc';
import type { PluginOptions } from 'typedoc-plugin-markdown';
import { tidy } from './api-markdown.ts';
import {
  arrange,
  prune,
  removeInheritedSummaries,
  removeRepeatedSummaries,
  undocumentedInlineMembers,
} from './api-model.ts';

const root = join(import.meta.dirname, '..', '..');

/** The entries of package.json, by the name that a program imports. */
const ENTRIES: Readonly<Record<string, string>> = {
  celeriac: 'src/index.ts',
  'celeriac/types': 'src/types.ts',
  'celeriac/testing': 'src/testing/index.ts',
  'celeriac/express': 'src/express/index.ts',
  'celeriac/sentry': 'src/sentry/index.ts',
  'celeriac/celery-node': 'src/celery-node/celery-node.ts',
};

const OPTIONS: TypeDocOptions & PluginOptions = {
  name: 'API reference',
  plugin: ['typedoc-plugin-markdown'],
  tsconfig: join(root, 'tsconfig.build.json'),
  entryPoints: Object.values(ENTRIES).map((file) => join(root, file)),
  readme: 'none',
  logLevel: 'Warn',
  validation: { notDocumented: true, invalidLink: true, notExported: false },
  requiredToBeDocumented: ['Class', 'Interface', 'TypeAlias', 'Function', 'Variable', 'Property', 'Accessor', 'Method'],
  skipErrorChecking: true,
  excludeInternal: true,
  excludeExternals: true,
  disableSources: true,
  router: 'module',
  flattenOutputFiles: true,
  useHTMLAnchors: true,
  // Without a prefix, an anchor could collide with the one that GitHub makes for another heading.
  anchorPrefix: 'api-',
  hidePageHeader: true,
  hideBreadcrumbs: true,
  expandParameters: true,
  expandObjects: true,
  parametersFormat: 'table',
  interfacePropertiesFormat: 'table',
  classPropertiesFormat: 'table',
  typeAliasPropertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  propertyMembersFormat: 'table',
  groupOrder: [
    'Functions',
    'Classes',
    'Variables',
    'Errors',
    'Interfaces',
    'Type Aliases',
    'Constructors',
    'Properties',
    'Accessors',
    'Methods',
    '*',
  ],
  indexFormat: 'table',
  // The column of defaults would show the initializers of fields, and `undefined` for an option without the tag.
  tableColumnSettings: { hideDefaults: true, hideInherited: true, hideOverrides: true, hideModifiers: true },
};

export interface ApiDocuments {
  /** The text of each page by its file name. */
  readonly pages: ReadonlyMap<string, string>;
  /** False if a public name has no doc comment, or a doc link is broken. TypeDoc prints the details. */
  readonly isValid: boolean;
}

export async function apiDocuments(): Promise<ApiDocuments> {
  const out = mkdtempSync(join(tmpdir(), 'celeriac-api-'));
  try {
    const app = await Application.bootstrapWithPlugins({ ...OPTIONS, out });
    app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
      nameModules(project);
      prune(project);
      arrange(project);
    });
    const project = await app.convert();
    if (project === undefined) throw new Error('TypeDoc could not read the sources; its errors are printed above');
    removeInheritedSummaries(project);
    app.options.setValue('intentionallyNotDocumented', undocumentedInlineMembers(project));
    app.validate(project);
    removeRepeatedSummaries(project);
    await app.generateOutputs(project);
    return {
      pages: new Map(readdirSync(out).map((name) => [name, tidy(readFileSync(join(out, name), 'utf8'))])),
      isValid: app.logger.validationWarningCount === 0,
    };
  } finally {
    rmSync(out, { recursive: true, force: true });
  }
}

/** Names the modules as programs import them. */
function nameModules(project: ProjectReflection): void {
  for (const [at, module] of project.getChildrenByKind(ReflectionKind.Module).entries())
    module.name = Object.keys(ENTRIES)[at] ?? module.name;
}
