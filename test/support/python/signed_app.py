"""interop_app with signed messages. The counterpart is test/fixtures/apps/signed.mjs."""
from interop_app import *  # noqa: F403
from interop_app import app

app.setup_security()
