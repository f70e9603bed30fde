/** The video task: finds the athlete in each frame, and renders the video with a marker that follows them. */
import { rm } from 'node:fs/promises';
import { Celeriac } from 'celeriac';
import { distanceOf, findAthlete } from './athlete.ts';
import { cutFrames } from './frames.ts';
import { render } from './render.ts';

export const app = new Celeriac('shadow_trainer', {
  taskSoftTimeLimit: 25 * 60, // seconds; then task.signal ends ffmpeg
  taskTimeLimit: 30 * 60,
});

/** The argument that Python sends. */
interface VideoJob {
  input_path: string;
  output_path: string;
}

export const processVideo = app.job(
  'tasks.video_processing.process_video_task',
  {
    onSuccess: (task, result) => task.log.info('rendered', { result }),
    onFailure: (task) => rm((task.request.args[0] as VideoJob).output_path, { force: true }),
  },
  async (task, { input_path, output_path }: VideoJob) => {
    const track = await task.step('analyse', async () => {
      // The frames are too large to store, so a resumed step cuts them again.
      const frames = await cutFrames(input_path, task.signal);
      const { results } = await task.each('frames', frames, findAthlete, {
        collect: true,
        message: (_frame, index, total) => `Analysing frame ${index + 1} of ${total}`,
      });
      return results;
    });
    await task.step('render', async () => {
      for await (const frame of render(input_path, track, output_path, task.signal)) {
        await task.progress(frame, track.length, `Rendering frame ${frame} of ${track.length}`);
      }
    });
    const distance = distanceOf(track);
    // A Python worker runs this step, because the database belongs to the API.
    const id = await task.call('save', app.signature('tasks.library.save_video', { args: [output_path, distance] }));
    return { video_id: id, output_path, frames: track.length, distance };
  },
);
