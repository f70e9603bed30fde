/**
 * Rejects reserved keyword arguments and metadata fields. Workers and managers use these fields to find which job a new
 * job continues, and from which checkpoint. A client that could set them could take over another user's job, so only
 * `resume` and `restart` write them.
 */
import { ForbiddenError } from '../../errors.ts';
import { CHECKPOINT_KEYWORDS, METADATA_KEYWORD, ORIGINAL_KEYWORD } from '../../protocol/job-message.ts';

type Fields = Readonly<Record<string, unknown>>;

const RESERVED_KWARGS: readonly string[] = [METADATA_KEYWORD, ORIGINAL_KEYWORD, ...CHECKPOINT_KEYWORDS];
const RESERVED_METADATA: readonly string[] = [
  ORIGINAL_KEYWORD,
  'resumed_from',
  'resumed_at',
  'resumed_as',
  'restarted_from',
];

/** @throws ForbiddenError with the path of the field if the request body sets a reserved field. */
export function rejectReservedFields(body: {
  readonly kwargs?: Fields | undefined;
  readonly parameters?: Fields | undefined;
  readonly metadata?: Fields | undefined;
}): void {
  const sections = [
    ['kwargs', RESERVED_KWARGS],
    ['parameters', RESERVED_KWARGS],
    ['metadata', RESERVED_METADATA],
  ] as const;
  for (const [section, names] of sections) {
    const given = body[section];
    const name = given === undefined ? undefined : names.find((each) => Object.hasOwn(given, each));
    if (name === undefined) continue;
    throw new ForbiddenError(
      `${section}.${name} is reserved for the job manager; to continue a job, use POST /jobs/{id}/resume or restart`,
    );
  }
}
