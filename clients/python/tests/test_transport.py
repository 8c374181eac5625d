import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer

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


def test_aggregates_outlast_the_default_timeout_but_not_a_given_one(monkeypatch):
    monkeypatch.setattr("sluice._transport.SILENCE_SECONDS", 0.01)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            time.sleep(1)
            self.wfile.write(b'HTTP/1.1 200 x\r\n\r\n{"buckets":[{"count":3}]}')

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        client = sluice.Client(url, retry_for=0)
        assert list(client.items("readings", "buckets", {"step": "1h"})) == [{"count": 3}]
        with pytest.raises(sluice.UnavailableError):
            list(client.items("readings", "buckets"))
        with pytest.raises(sluice.UnavailableError):
            list(sluice.Client(url, timeout=0.01, retry_for=0).items("readings", "buckets", {"step": "1h"}))
        server.shutdown()
