/** The components that the gates and the stages of the message flow share. Each picks those that it uses. */
import type { Backend } from '../../backend/backend.ts';
import type { Channel } from '../../broker/channel.ts';
import type { PlaceSettings } from '../../broker/places/place.ts';
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../log.ts';
import type { Background } from '../../util/async/background.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { TaskEvents } from '../reporting/task-events.ts';
import type { WorkerState } from '../request/state.ts';
import type { TaskType } from '../request/task-type.ts';
import type { Features } from '../settling/features.ts';
import type { Settlement } from '../settling/settle.ts';
import type { RateLimits } from './rate-limits.ts';

interface Components {
  readonly config: Config;
  readonly logger: Logger;
  readonly nodename: string;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
  readonly background: Background;
  readonly broker: PlaceSettings;
  readonly backend: Backend;
  readonly channel: Channel;
  readonly state: WorkerState;
  readonly types: ReadonlyMap<string, TaskType>;
  readonly pool: Pool;
  readonly taskEvents: TaskEvents;
  readonly features: Features;
  readonly settlement: Settlement;
  readonly rateLimits: RateLimits;
}

export type Uses<Name extends keyof Components> = Pick<Components, Name>;
