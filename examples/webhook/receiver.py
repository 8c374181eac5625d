"""A webhook receiver that prints the text of each notification from Sluice.

Usage: python3 examples/webhook/receiver.py PORT
"""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        print(json.loads(body)["text"], flush=True)
        # Sluice sends the notification again unless the status reports success.
        self.send_response(200)
        self.end_headers()

    def log_request(self, code: object = None, size: object = None) -> None:
        """Keep the access log out of the output."""


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    port = int(sys.argv[1])
    with HTTPServer(("127.0.0.1", port), Receiver) as server:
        print(f"listening on http://127.0.0.1:{port}/", flush=True)
        try:
            server.serve_forever()
        except KeyboardInterrupt:
            print("stopped")


if __name__ == "__main__":
    main()
