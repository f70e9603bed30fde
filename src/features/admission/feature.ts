/** Attaches unique tasks and debounce to sending. Limits need nothing from a sender, except from a task that waits for its call. */
import type { TaskCall } from '../../canvas/canvas-app.ts';
import type { CoreApp } from '../../client/app.ts';
import type { Connection, Outlet } from '../../client/connection.ts';
import type { Feature } from '../../client/feature.ts';
import { REPLACED_KEYS_HEADER, replacedKeysAfter } from '../../protocol/replaced-keys.ts';
import { Debounced } from './debounce/debounced.ts';
import { sendDebounced } from './debounce/sending.ts';
import { uniqueReader } from './unique/key.ts';
import { uniqueSending, uniqueSends } from './unique/sending.ts';
import { ADMISSION_OPTIONS } from './options.ts';
import { isSameScope } from '../../protocol/scope.ts';
import { withPassedHeaders } from '../../tasks/context/passed-headers.ts';
import { partsOf } from '../../tasks/context/context.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import { ConfigError } from '../../errors.ts';

export const admission: Feature = {
  options: ADMISSION_OPTIONS,

  sending(app, parts) {
    const debounced = perOutlet(
      parts.broker,
      ({ sends, marks }, { settings }) => new Debounced(sends, marks, settings),
    );
    const writer = perOutlet(parts.broker, ({ marks }, { settings, writers }) => {
      const created = uniqueSends(marks, settings.keys);
      writers.push(created);
      return created;
    });
    const findUnique = uniqueSending(app, parts, writer);
    return {
      pushFor: (headers) => findUnique(headers)?.push,
      sharingOf: ({ options }) => options.unique && 'unique',
      send(taskName, options, next) {
        if (options.debounce === undefined) return undefined;
        const { config } = app;
        // The key needs the scope before the message is built.
        const headers =
          config.celeriacScopeHeaders.length === 0
            ? undefined
            : withPassedHeaders(config, app.sender.routed(taskName, options).headers);
        return sendDebounced(taskName, headers === undefined ? options : { ...options, headers }, {
          config,
          debounced,
          destination: app.sender.destinationOf(taskName, options),
          revoked: parts.revoked,
          send: (call, request) =>
            next(taskName, call, async (envelope) => {
              if (!isSameScope(config, envelope.headers, headers))
                throw new ConfigError(
                  `task "${taskName}": debounce needs the scope before beforeTaskPublish. Set it with app.withScope()`,
                );
              await findUnique(envelope.headers)?.stamp(envelope.headers);
              return debounced().park(envelope, request);
            }),
        });
      },
    };
  },

  runtime: () => ({
    async heldByCaller(task, call) {
      const { limits, unique } = (partsOf(task).task as TaskDefinition).options;
      const { celeriacQueueLimits } = (task.app as CoreApp).config;
      if (limits?.keepOrder !== true && unique === undefined && Object.keys(celeriacQueueLimits).length === 0)
        return undefined;
      return (await import('./held-by-caller.ts')).heldByCaller(task, call as TaskCall);
    },
  }),

  replacementHeaders({ id, headers, args, kwargs }, definition, config) {
    const key =
      definition?.options.unique === undefined ? null : uniqueReader(definition, config)(args, kwargs, headers);
    const keys = replacedKeysAfter(headers, id, typeof key === 'string' ? key : null);
    return keys.length === 0 ? undefined : { [REPLACED_KEYS_HEADER]: keys };
  },
};

/** Returns a getter for an object that is created once for each outlet. */
function perOutlet<T>(current: () => Connection, create: (outlet: Outlet, connection: Connection) => T): () => T {
  const created = new WeakMap<Outlet, T>();
  return () => {
    const connection = current();
    const outlet = connection.outlet();
    return created.getOrInsertComputed(outlet, () => create(outlet, connection));
  };
}
