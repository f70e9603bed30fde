/** Renders the video with a marker that follows the athlete. */
import { randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import type { Place } from './athlete.ts';
import { FRAMES_PER_SECOND } from './frames.ts';

const MARK = 'drawbox=x=iw:w=iw/8:h=ih/3:color=orange';

/** Yields how many frames are done. */
export async function* render(
  video: string,
  track: readonly Place[],
  output: string,
  cancelSignal: AbortSignal,
): AsyncGenerator<number, void> {
  const moves = join(tmpdir(), `${randomUUID()}.txt`);
  await writeFile(moves, track.map(moveMark).join('\n'));
  const filters = `fps=${FRAMES_PER_SECOND},sendcmd=f=${moves},${MARK}`;
  const ffmpeg = execa({ cancelSignal });
  try {
    const lines = ffmpeg`ffmpeg -nostdin -loglevel error -progress - -i file:${video} -vf ${filters} -y file:${output}`;
    for await (const line of lines) {
      if (line.startsWith('frame=')) yield Number(line.slice('frame='.length));
    }
  } finally {
    await rm(moves);
  }
}

/** Returns the command that moves the marker, for ffmpeg's sendcmd filter. */
function moveMark(place: Place, frame: number): string {
  const seconds = frame / FRAMES_PER_SECOND;
  return place === null ? '' : `${seconds} drawbox x iw*${place.x}-w/2, drawbox y ih*${place.y}-h/2;`;
}
