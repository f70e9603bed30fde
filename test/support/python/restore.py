"""Ages the entries in `unacked`, restores them as a starting Python worker does, and reports the outcome."""
import io
import json
import logging
import traceback

from interop_app import app

log = io.StringIO()
logging.getLogger().addHandler(logging.StreamHandler(log))
error = None
with app.connection() as connection:
    channel = connection.default_channel
    client = channel.client
    client.delete('unacked_mutex')
    entries = client.hlen('unacked')
    # A hidden hold never gets old, because its score is in microseconds.
    hidden = client.zcount('unacked_index', 1e14, '+inf')
    tags = client.zrangebyscore('unacked_index', '-inf', '(1e14')
    if tags:
        client.zadd('unacked_index', {tag: 1 + i for i, tag in enumerate(tags)})
    try:
        channel.qos.restore_visible(num=None)
    except Exception:
        error = traceback.format_exc()
    print(json.dumps({
        'error': error,
        'log': log.getvalue(),
        'entries': entries,
        'left': client.hlen('unacked') + client.zcard('unacked_index') - 2 * hidden,
    }))
