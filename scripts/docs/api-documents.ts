/** The pages in docs/reference/api, which TypeDoc makes from the doc comments of the package's entries. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  Application,
  Converter,
  DeclarationReflection,
  ReferenceType,
  ReflectionKind,
  type Context,
  type Reflection,
  type TypeDocOptions,
} from 'typedoc';
import type { PluginOptions } from 'typedoc-plugin-markdown';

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
  logLevel: 'Error',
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
  indexFormat: 'table',
  tableColumnSettings: { hideInherited: true, hideOverrides: true, hideModifiers: true },
};

/** Returns the text of each page by its file name. */
export async function apiDocuments(): Promise<Map<string, string>> {
  const out = mkdtempSync(join(tmpdir(), 'celeriac-api-'));
  try {
    const app = await Application.bootstrapWithPlugins({ ...OPTIONS, out });
    app.converter.on(Converter.EVENT_RESOLVE_BEGIN, prune);
    const project = await app.convert();
    if (project === undefined) throw new Error('TypeDoc could not read the sources; its errors are printed above');
    await app.generateOutputs(project);
    return new Map(readdirSync(out).map((name) => [name, tidy(readFileSync(join(out, name), 'utf8'))]));
  } finally {
    rmSync(out, { recursive: true, force: true });
  }
}

/** Names the modules as programs import them, and removes what programs should not use or can read elsewhere. */
function prune({ project }: Context): void {
  for (const [at, module] of project.getChildrenByKind(ReflectionKind.Module).entries())
    module.name = Object.keys(ENTRIES)[at] ?? module.name;
  const reflections = Object.values(project.reflections);
  for (const reflection of reflections.filter(
    (each) => isDeprecated(each) || isInnerConstructor(each) || isRepeated(each),
  ))
    project.removeReflection(reflection);
}

const hasTag = (reflection: Reflection): boolean => reflection.comment?.getTag('@deprecated') !== undefined;

const isDeprecated = (reflection: Reflection): boolean =>
  hasTag(reflection) ||
  (reflection instanceof DeclarationReflection &&
    reflection.getAllSignatures().length > 0 &&
    reflection.getAllSignatures().every(hasTag));

/** True for a constructor without parameters, or with one whose type the package does not export. */
function isInnerConstructor(reflection: Reflection): boolean {
  if (!(reflection instanceof DeclarationReflection && reflection.kindOf(ReflectionKind.Constructor))) return false;
  const parameters = reflection.signatures?.flatMap((signature) => signature.parameters ?? []) ?? [];
  return (
    parameters.length === 0 ||
    parameters.some(
      ({ name, type }) =>
        name !== 'options' &&
        type instanceof ReferenceType &&
        type.package === 'celeriac' &&
        !type.refersToTypeParameter &&
        type.reflection === undefined,
    )
  );
}

/** True for a member that a class inherits from a class which has its own entry. */
function isRepeated(reflection: Reflection): boolean {
  const { parent } = reflection;
  if (!(reflection instanceof DeclarationReflection && parent instanceof DeclarationReflection)) return false;
  if (reflection.inheritedFrom === undefined || !parent.kindOf(ReflectionKind.Class)) return false;
  return parent.extendedTypes?.some((type) => type instanceof ReferenceType && type.reflection !== undefined) ?? false;
}

/** Names destructured parameters, and removes the sections that only repeat the signature above them. */
function tidy(page: string): string {
  return page
    .replaceAll('__namedParameters', 'options')
    .replaceAll(
      /^#+ (?:Implementation of|Inherited from|Overrides|Returns)\n\n.+\n(?:\n(?=#|<a id|\*\*\*)|$(?![^]))/gmu,
      '',
    )
    .replaceAll(/^#+ (?:Type )?Parameters\n\n\|(?!.*Description).+\n(?:\|.+\n)+\n?/gmu, '');
}
