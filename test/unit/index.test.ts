/** The public exports. Adding or removing one must be deliberate: update this file and CHANGELOG.md. */
import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as index from '../../src/index.ts';

const VALUES = `
  AsyncResult BackendError Broadcast BrokerConnectionError Celeriac CeleriacError Chain Checkpoint Chord ConfigError
  ContentDisallowedError DateTime Decimal DecodeError Duration TimeZone dumpPickle loadPickle EagerResult EncodeError Ignore IllegalStateError IncompleteStreamError InvalidSignatureError InvalidTaskError MaxRetriesExceededError
  NotRegisteredError PythonError pythonDate pythonTime pythonUuid Reject Retry SoftTimeLimitExceeded Task TaskContext TaskError TaskHandler
  TaskRevokedError TimeLimitExceeded TimeoutError ValidationError WorkerShutdownError createLogger currentTask
  defineResource findCurrentTask jsonCodec registerSerializer registerType taskCatalog taskClient
  BaseTask CheckpointableTask CircuitOpenError DatabaseTask ResumableTask circuitBreaker ForbiddenError InputError JobManager JobConflictError JobNotFoundError Pause UnauthenticatedError inBatches
  Group GroupResult ResultSet Signature chain chord chunks group maybeSignature signals signature xmap xstarmap
  crontab schedule solar RedBeat startWorker valueSchemas
`;

const TYPES = `
  CacheOptions CircuitBreaker CircuitBreakerOptions Session ThrottleOptions ProcessOptions ProcessResult PythonValue LoadPickleOptions CreateJobOptions Job JobError JobLogLine JobPage JobProgress JobQuery JobStatus
  HandledStep ResumeJobOptions JobStep JobWaiting StepOptions WaitForOptions CursorOptions CursorResult CursorSource BatchContext BatchOptions SnoozeOptions
  DeadLetter DeadLetterChoice DeadLetterPage DeadLetterQuery DeadLetters
  PauseOptions PauseReport QueueStatus TaskPlace WaitOptions WaitingStep WaitsFor Whereabouts Blocker WhyOptions
  AnySignature FreezeOptions ResultBase RevokeOptions SignatureLike SignatureOptions StampOptions StampingVisitor Stamps TaskSignature TaskSignatureOptions
  ApplyOptions CommandHandler CommandOptions CommandWorker ConnectOptions EagerApplyOptions ExchangeOptions ExchangeType GetOptions LogFields LogOptions Logger Middleware QueueOptions Received Receiver Resource RetryOptions SendOptions SentValue
  Signal SignalPayload TaskHooks TaskLogger TaskOptions TaskRequest WireException WorkerInstance
  RemoteKeywordTask RemoteTask TaskClient StartWorkerOptions StartedWorker
  CrontabField CrontabOptions Due IntervalOptions Schedule ScheduleContext SecurityOptions SerializerOptions SolarEvent RedBeatEntry RedBeatEntryOptions RegisteredTypes
`;

const names = (text: string): string[] => text.trim().split(/\s+/).toSorted();

test('the package exports these values and no others', () => {
  expect(Object.keys(index).toSorted()).toEqual(names(VALUES));
});

test('the package exports these types and no others', () => {
  const source = readFileSync(join(import.meta.dirname, '..', '..', 'src', 'index.ts'), 'utf8');
  const types = [...source.matchAll(/export (type )?\{([^}]*)\}/g)].flatMap(([, all, list = '']) =>
    list.split(',').flatMap((item) => {
      const [, own, name] = /^\s*(type )?(\w+)\s*$/.exec(item) ?? [];
      return name !== undefined && (all ?? own) !== undefined ? [name] : [];
    }),
  );
  expect(types.toSorted()).toEqual(names(TYPES));
});

test('the package has no star or default exports', () => {
  const source = readFileSync(join(import.meta.dirname, '..', '..', 'src', 'index.ts'), 'utf8');
  expect(source).not.toMatch(/export \*|export default/);
});
