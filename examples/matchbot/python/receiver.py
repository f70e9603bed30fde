"""Receives the report webhooks. Accepts only requests with a valid, recent signature (standardwebhooks.com)."""

import base64
import hashlib
import hmac
import os
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

SECRET = base64.b64decode(os.environ["WEBHOOK_SECRET"])


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        signed = f"{self.headers['Webhook-Id']}.{self.headers['Webhook-Timestamp']}.".encode() + body
        is_recent = abs(time.time() - int(self.headers["Webhook-Timestamp"] or 0)) < 300
        signature = "v1," + base64.b64encode(hmac.digest(SECRET, signed, hashlib.sha256)).decode()
        is_genuine = is_recent and hmac.compare_digest(signature, self.headers["Webhook-Signature"] or "")
        self.send_response(204 if is_genuine else 401)
        self.end_headers()
        print("genuine" if is_genuine else "forged", body.decode())


host, port = os.environ.get("MATCHBOT_LISTEN", "127.0.0.1:0").split(":")
server = HTTPServer((host, int(port)), Receiver)
print(f"ready at http://{host}:{server.server_port}")
server.serve_forever()
