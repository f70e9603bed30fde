"""interop_app with a custom serializer. The counterpart is test/fixtures/apps/own-serializer.mjs."""
import json

from interop_app import *  # noqa: F403
from kombu.serialization import register

register(
    'shop',
    lambda value: 'shop:' + json.dumps(value, default=str),
    lambda data: json.loads(data[len('shop:'):]),
    content_type='application/x-shop',
    content_encoding='utf-8',
)
