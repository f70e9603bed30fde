/** The parts of the app that the task history uses. */
import type { DeadLetters } from '../../broker/admin/dead-letters.ts';
import type { Bindings } from '../../broker/routing/bindings.ts';
import type { CoreApp } from '../../client/app.ts';
import type { EventDispatcher } from '../../events/dispatcher.ts';
import type { OperationsPorts } from '../base/ports.ts';

export interface HistoryPorts extends OperationsPorts {
  readonly app: CoreApp & { readonly deadLetters: DeadLetters };
  readonly bindings: Bindings;
  readonly events: EventDispatcher;
}
