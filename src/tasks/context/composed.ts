/**
 * Names the public class for the core's types of handlers, hooks, middleware and signals. The core cannot import it, so
 * app/context.ts declares it here. The package's declarations re-export it instead (scripts/build/declarations.mjs).
 */

// oxlint-disable-next-line typescript/no-empty-object-type, no-unused-vars -- filled by declaration merging
export interface Composed<App> {}

export type PublicContext<App = unknown> = Composed<App>['context'];
