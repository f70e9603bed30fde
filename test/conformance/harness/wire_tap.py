"""Sends the task_received signal in the test process for each message that the external worker receives.

A Redis consumer writes each message to the hash `unacked`, or removes it from its inbox. An idle celeriac worker
that acknowledges early does only the latter. MONITOR shows both. The tap builds a request from the message, as the
worker would, and sends the signal with it. It adds nothing: a stamp that is missing on the wire is missing in the
test.
"""
import collections
import json
import os
import re
import socket
import threading
import time
import uuid

from celery import signals

from .worker import OUT, WORKER, connect

ARGUMENT = re.compile(r'"((?:[^"\\]|\\.)*)"')
ESCAPE = re.compile(r'\\(x[0-9a-fA-F]{2}|.)')
ESCAPED = {'n': '\n', 'r': '\r', 't': '\t', 'a': '\a', 'b': '\b'}
TAKEN = re.compile(rb'"(?:hset|hmset|hsetnx)" "unacked"|"lrem" "celeriac:inbox:', re.IGNORECASE)
FLUSHED = re.compile(rb'"echo" "tap-', re.IGNORECASE)


def unescape(text):
    """Decodes a quoted string from MONITOR's output to bytes."""
    def plain(match):
        code = match.group(1)
        return chr(int(code[1:], 16)) if len(code) == 3 else ESCAPED.get(code, code)
    return ESCAPE.sub(plain, text).encode('latin-1')


class WireTap:
    # Seconds to delay each message, because a test may connect its handler after it sends the first ones.
    DELAY = 0.25

    def __init__(self):
        self.pending = collections.deque()
        self.lock = threading.RLock()
        self.flushes = {}
        self.socket = None
        self.handler_errors = []
        # Delivery tags of messages taken from an inbox. A later write to `unacked` is not a second receipt.
        self.landed = set()

    def start(self, app):
        from kombu import Connection
        self.app = app
        self.connection = Connection('memory://')
        self.channel = self.connection.channel()
        self.socket = socket.create_connection((os.environ['REDIS_HOST'], int(os.environ['REDIS_PORT'])))
        self.socket.sendall(b'MONITOR\r\n')
        self.lines = self.socket.makefile('rb')
        self.lines.readline()
        threading.Thread(target=self._read, daemon=True).start()
        threading.Thread(target=self._tick, daemon=True).start()

    def stop(self):
        used, self.socket = self.socket, None
        if used is not None:
            used.close()

    def _read(self):
        try:
            for line in self.lines:
                head = line[:120]
                if TAKEN.search(head):
                    self.pending.append((time.monotonic(), line))
                elif FLUSHED.search(head):
                    flushed = self.flushes.get(ARGUMENT.findall(line.decode('latin-1'))[1])
                    if flushed:
                        flushed.set()
        except (OSError, ValueError):
            pass  # closed

    def _tick(self):
        while self.socket is not None:
            time.sleep(0.05)
            self._send_until(time.monotonic() - self.DELAY)

    def flush(self):
        """Send the signal for all that the broker has seen so far."""
        if self.socket is None or not signals.task_received.receivers:
            return
        token, flushed = f'tap-{uuid.uuid4().hex}', threading.Event()
        self.flushes[token] = flushed
        try:
            with connect() as client:
                client.echo(token)
            flushed.wait(5)
        finally:
            del self.flushes[token]
        self._send_until(None)

    def _send_until(self, moment):
        with self.lock:
            while self.pending and (moment is None or self.pending[0][0] <= moment):
                _, line = self.pending.popleft()
                if not signals.task_received.receivers:
                    continue
                try:
                    self._send(line)
                except Exception as error:
                    with open(os.path.join(OUT, 'tap-errors.log'), 'a') as log:
                        log.write(f'{error!r}: {line[:300]!r}\n')

    def _send(self, line):
        from celery.worker.request import Request
        arguments = [unescape(argument) for argument in ARGUMENT.findall(line.decode('latin-1'))]
        # HSET unacked TAG DELIVERY [TAG DELIVERY ...], or LREM inbox -1 MESSAGE
        is_landing = arguments[0].lower() == b'lrem'
        for taken in map(json.loads, arguments[3::2]):
            envelope = taken if is_landing else taken[0]
            tag = envelope['properties']['delivery_tag']
            if is_landing:
                self.landed.add(tag)
            elif tag in self.landed:
                self.landed.discard(tag)
                continue
            name = envelope.get('headers', {}).get('task')
            if name not in self.app.tasks:
                continue
            message = self.channel.message_to_python(envelope)
            request = Request(message, app=self.app, hostname=WORKER.nodename, task=self.app.tasks[name])
            for _receiver, answer in signals.task_received.send(sender=None, request=request) or ():
                if isinstance(answer, Exception):
                    self.handler_errors.append(f'{name}: {answer!r}')


TAP = WireTap()
