/** Finds the class and the arguments of a pickled exception, which can be of any class. Nothing is looked up. */
import { attributeOf, Call, isClassName, Name, type Node } from './nodes.ts';

/**
 * Wrapper that Celery stores instead of an exception that cannot be pickled. Its arguments are the exception's module,
 * class name, arguments and text.
 */
const UNPICKLEABLE = 'celery.utils.serialization.UnpickleableExceptionWrapper';

/** Returns the module, the class name and the arguments. The caller must check their types. */
export function exceptionParts({ callee, args }: Call): readonly Node[] {
  if (callee instanceof Name) {
    if (callee.path === UNPICKLEABLE) return args;
    // botocore and others pickle the call `rebuild(Class, args, ...)`.
    const [first, second] = args;
    const isRebuilt = !isClassName(callee.name) && first instanceof Name && Array.isArray(second);
    return isRebuilt ? [first.module, first.name, second] : [callee.module, callee.name, args];
  }
  if (!(callee instanceof Call) || attributeOf(callee) === null) return [];
  // The attribute is a class method, as in pydantic, or a nested class in protocols 2 and 3.
  const [owner, attribute] = callee.args as [Name, string];
  return [owner.module, isClassName(attribute) ? `${owner.name}.${attribute}` : owner.name, args];
}
