import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import sluice


def test_a_broken_response_is_retried_with_the_same_key_but_an_unsafe_request_is_not():
    keys = []
    responses = [
        b"503 x\r\n\r\n<html>",
        b"200 x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n",
        b'200 x\r\n\r\n{"version":7}',
        b"503 x\r\n\r\n",
    ]

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            keys.append(self.headers["Idempotency-Key"])
            self.wfile.write(b"HTTP/1.1 " + responses.pop(0))

    with HTTPServer(("127.0.0.1", 0), Handler) as server, sluice.Client(f"http://127.0.0.1:{server.server_port}") as client:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        assert client.update_shadow("d", desired={})["version"] == 7
        with pytest.raises(sluice.UnavailableError):
            client.request("POST", "silences", {})
        server.shutdown()
    assert keys[0] and keys == [keys[0]] * 3 + [None]
