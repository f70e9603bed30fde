/** Adjusts TypeDoc's model of the API before it is validated and written: what is left out, and where the rest goes. */
import {
  Comment,
  CommentTag,
  DeclarationReflection,
  ReferenceType,
  ReflectionKind,
  SignatureReflection,
  type ProjectReflection,
  type Reflection,
} from 'typedoc';

/** Removes the members that programs should not use or that are documented elsewhere. */
export function prune(project: ProjectReflection): void {
  const rules = [isInnerConstructor, isRepeated, isSymbolHook, isPythonName, isErrorOverload];
  for (const reflection of Object.values(project.reflections).filter((each) => rules.some((rule) => rule(each))))
    project.removeReflection(reflection);
}

/** Gives the errors a section of their own, and makes each default value a sentence of its description. */
export function arrange(project: ProjectReflection): void {
  for (const reflection of Object.values(project.reflections)) {
    const { comment } = reflection;
    if (comment === undefined) continue;
    if (isError(reflection)) comment.blockTags.push(new CommentTag('@group', [{ kind: 'text', text: 'Errors' }]));
    const tag = comment.getTag('@defaultValue');
    if (tag === undefined) continue;
    comment.removeTags('@defaultValue');
    // TypeDoc takes a value without markup for code, although most are prose.
    const value = tag.content.map(({ text }) => text.replace(/^```ts\n([^]*)\n```$/u, '$1')).join('');
    comment.summary.push({ kind: 'text', text: ` Default: ${value.replace(/\.$/u, '')}.` });
  }
}

/** Removes the summaries that TypeDoc has copied from a base type, so that its validation asks for a type's own. */
export function removeInheritedSummaries(project: ProjectReflection): void {
  const types = project
    .getReflectionsByKind(ReflectionKind.Class | ReflectionKind.Interface)
    .filter(
      (type) =>
        type instanceof DeclarationReflection &&
        type.extendedTypes?.some(
          (base) => base instanceof ReferenceType && base.reflection && summaryOf(base.reflection) === summaryOf(type),
        ),
    );
  for (const type of types) delete type.comment;
}

/** Leaves a comment that several overloads share only on the first of them. */
export function removeRepeatedSummaries(project: ProjectReflection): void {
  for (const reflection of project.getReflectionsByKind(ReflectionKind.Function | ReflectionKind.Method)) {
    const [first, ...others] = (reflection instanceof DeclarationReflection && reflection.signatures) || [];
    for (const other of others) if (first && summaryOf(other) === summaryOf(first)) delete other.comment;
  }
}

const summaryOf = ({ comment }: Reflection): string => Comment.combineDisplayParts(comment?.summary);

/**
 * Returns the names of the members that need no comment: those of an object type that is written inside a property or
 * a signature, as in `refused: { taskId: string; reason: string }[]`. The comment of that property describes them.
 */
export function undocumentedInlineMembers(project: ProjectReflection): string[] {
  const isInline = ({ parent }: Reflection): boolean =>
    parent?.kindOf(ReflectionKind.TypeLiteral) === true &&
    parent.parent?.kindOf(ReflectionKind.TypeAlias | ReflectionKind.Variable) === false;
  return project
    .getReflectionsByKind(ReflectionKind.Property | ReflectionKind.Method)
    .filter((member) => isInline(member) && !member.hasComment() && !isInParameter(member))
    .map((member) => member.getFriendlyFullName());
}

/** TypeDoc validates nothing inside a parameter, and rejects an exception that it does not need. */
const isInParameter = ({ parent }: Reflection): boolean =>
  parent !== undefined && (parent.kindOf(ReflectionKind.Parameter) || isInParameter(parent));

const isError = (reflection: Reflection): boolean =>
  reflection instanceof DeclarationReflection &&
  reflection.kindOf(ReflectionKind.Class) &&
  (reflection.extendedTypes ?? []).some(
    (type) => type instanceof ReferenceType && /(?:Error|^TaskPredicate)$/u.test(type.name),
  );

/** True for the static fields that give an error its class in Python, which errors.md lists. */
const isPythonName = ({ name, flags }: Reflection): boolean =>
  flags.isStatic && (name === 'excType' || name === 'excModule');

/** True for a last overload that returns `never`: it exists only to improve the compiler's error for a wrong call. */
const isErrorOverload = (reflection: Reflection): boolean =>
  reflection instanceof SignatureReflection &&
  reflection.type?.toString() === 'never' &&
  reflection.parent.signatures?.[0]?.type?.toString() !== 'never';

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

/** True for a member under a symbol, such as a brand or the hook of `util.inspect`. Programs use only the iterators. */
const isSymbolHook = ({ name }: Reflection): boolean => name.startsWith('[') && !/iterator\]$/iu.test(name);

/** True for a member that is inherited from a type which has its own entry. */
function isRepeated(reflection: Reflection): boolean {
  const { parent } = reflection;
  if (!(reflection instanceof DeclarationReflection && parent instanceof DeclarationReflection)) return false;
  if (reflection.inheritedFrom === undefined) return false;
  return parent.extendedTypes?.some((type) => type instanceof ReferenceType && type.reflection !== undefined) ?? false;
}
