/** Locates the athlete at the center of all moving pixels. */
import { HEIGHT, WIDTH, type Frame } from './frames.ts';

/** From 0 to 1, from the left and from the top; null where nothing moves. */
export type Place = { x: number; y: number } | null;

const MOVES_FROM = 24;

export function findAthlete(movement: Frame): Place {
  let pixels = 0;
  let x = 0;
  let y = 0;
  movement.forEach((brightness, index) => {
    if (brightness < MOVES_FROM) return;
    pixels += 1;
    x += index % WIDTH;
    y += Math.floor(index / WIDTH);
  });
  return pixels === 0 ? null : { x: x / pixels / WIDTH, y: y / pixels / HEIGHT };
}

/** How far the athlete went, in widths of the picture. */
export function distanceOf(track: readonly Place[]): number {
  const places = track.filter((place) => place !== null);
  return places.reduce((distance, { x, y }, index) => {
    const last = places[index - 1] ?? { x, y };
    return distance + Math.hypot(x - last.x, ((y - last.y) * HEIGHT) / WIDTH);
  }, 0);
}
