/** Decodes a video into small grey frames, in which only pixels that changed since the previous frame are bright. */
import { execa } from 'execa';

export const FRAMES_PER_SECOND = 25;
export const WIDTH = 64;
export const HEIGHT = 36;

const SIZE = WIDTH * HEIGHT;
const SMALL_AND_GREY = `fps=${FRAMES_PER_SECOND},scale=${WIDTH}:${HEIGHT},format=gray`;
const MOVEMENT = 'tpad=start=1:start_mode=clone,tblend=all_mode=difference';

/** One byte a pixel, row by row. */
export type Frame = Uint8Array;

export async function cutFrames(video: string, cancelSignal: AbortSignal): Promise<Frame[]> {
  const ffmpeg = execa({ cancelSignal, encoding: 'buffer' });
  const { stdout: pixels } =
    await ffmpeg`ffmpeg -nostdin -loglevel error -i file:${video} -vf ${SMALL_AND_GREY},${MOVEMENT} -f rawvideo -`;
  return Array.from({ length: pixels.length / SIZE }, (_, frame) => pixels.subarray(frame * SIZE, (frame + 1) * SIZE));
}
