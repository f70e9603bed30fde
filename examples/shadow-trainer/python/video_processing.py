"""The old manager's video processing: the same steps as the worker in frames.ts, athlete.ts and render.ts."""

import math
import subprocess
import tempfile

WIDTH, HEIGHT, FPS = 64, 36, 25
MOVEMENT = f"fps={FPS},scale={WIDTH}:{HEIGHT},format=gray,tpad=start=1:start_mode=clone,tblend=all_mode=difference"
MARK = "drawbox=x=iw:w=iw/8:h=ih/3:color=orange"


def process_video(job, tell):
    pixels = ffmpeg(job["input_path"], MOVEMENT, "-f", "rawvideo", "-")
    frames = [pixels[start : start + WIDTH * HEIGHT] for start in range(0, len(pixels), WIDTH * HEIGHT)]
    track = []
    for number, frame in enumerate(frames, 1):
        track.append(find_athlete(frame))
        tell(f"Analysing frame {number} of {len(frames)}")
    tell("Rendering")
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as moves:
        for number, place in enumerate(track):
            if place:
                x, y = place
                moves.write(f"{number / FPS} drawbox x iw*{x}-w/2, drawbox y ih*{y}-h/2;\n")
        moves.flush()
        ffmpeg(job["input_path"], f"fps={FPS},sendcmd=f={moves.name},{MARK}", "-y", f"file:{job['output_path']}")
    return {"output_path": job["output_path"], "frames": len(frames), "distance": distance_of(track)}


def ffmpeg(video, filters, *output):
    command = ["ffmpeg", "-nostdin", "-loglevel", "error", "-i", f"file:{video}", "-vf", filters, *output]
    return subprocess.run(command, check=True, capture_output=True).stdout


def find_athlete(frame):
    moving = [index for index, brightness in enumerate(frame) if brightness >= 24]
    if moving:
        x, y = sum(index % WIDTH for index in moving), sum(index // WIDTH for index in moving)
        return x / len(moving) / WIDTH, y / len(moving) / HEIGHT


def distance_of(track):
    places = [(x, y * HEIGHT / WIDTH) for x, y in filter(None, track)]
    return sum(map(math.dist, places, places[1:]))
