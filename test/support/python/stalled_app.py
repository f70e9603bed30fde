"""A worker that replies to remote control, but reads no queue until the file STALL_GATE exists."""
import os

from kombu.transport.redis import Channel

from interop_app import app  # noqa: F401

read = Channel._brpop_start


def read_if_open(self, *args, **kwargs):
    if os.path.exists(os.environ['STALL_GATE']):
        read(self, *args, **kwargs)


Channel._brpop_start = read_if_open
