"""Generates a ten-second sample video of a figure that runs back and forth and jumps."""

import subprocess

SECONDS = 10
FIELD = f"gradients=size=640x360:c0=0x2b4a2f:c1=0x1d3321:speed=0.00001:rate=25:duration={SECONDS}"
HEAD, BODY = "lt(hypot(X-18,Y-14),13)", "lt(hypot((X-18)/14,(Y-62)/34),1)"
SHAPE = f"format=rgba,geq=r=242:g=233:b=220:a='255*({HEAD}+{BODY})'"
ATHLETE = f"color=size=36x96:rate=25:duration={SECONDS},{SHAPE}"
RUN = "overlay=x='300-260*cos(0.9*t)':y='190-90*abs(sin(2.5*t))'"


def film(video):
    inputs = ["-f", "lavfi", "-i", FIELD, "-f", "lavfi", "-i", ATHLETE]
    subprocess.run(["ffmpeg", "-nostdin", "-loglevel", "error", *inputs, "-lavfi", RUN, "-y", video], check=True)
