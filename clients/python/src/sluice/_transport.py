"""HTTP requests with retries and failover."""

import json
import logging
import math
import random
import ssl
import time
import urllib.parse
from collections.abc import Mapping
from typing import Any, Literal

import urllib3

from ._errors import Error, HTTPError, UnavailableError
from ._types import JSON

CONNECT_SECONDS = 3
SILENCE_SECONDS = 90
AGGREGATE_SECONDS = 330  # a node ends the computation of a page after five minutes, and says so
BACKOFF_SECONDS_MAX = 5
TRANSIENT = (429, 502, 503, 504)

log = logging.getLogger("sluice")


def path(*parts: str) -> str:
    """Joins names to a path below /api/v1. A slash in a name stays part of it."""
    if any(part in ("", ".", "..") for part in parts):
        raise ValueError(f"invalid name in {parts}")
    return "/".join(urllib.parse.quote(part, safe="") for part in parts)


def form(query: Mapping[str, Any]) -> str:
    return urllib.parse.urlencode({key: value for key, value in query.items() if value is not None}, doseq=True)


def encode(value: Any) -> bytes:
    return json.dumps(value, allow_nan=False, separators=(",", ":"), default=_plain).encode()


def _plain(value: Any) -> Any:
    if hasattr(value, "tolist"):  # NumPy
        return value.tolist()
    raise TypeError(f"a value of type {type(value).__name__} cannot be sent: convert it to a number or text")


def decode(data: bytes) -> JSON:
    try:
        body = json.loads(data or b"{}")
    except ValueError:
        body = None
    if not isinstance(body, dict):
        raise Error(f"the response is not from the Sluice API: {data[:120]!r}")
    return body


class Transport:
    """Stays with a node until it fails, and then moves to the next. It can be shared by threads."""

    def __init__(self, nodes: list[str], token: str, tls: ssl.SSLContext, timeout: float | Literal["auto"], retry_for: float) -> None:
        if not nodes or not all(node.startswith(("http://", "https://")) and "@" not in node for node in nodes):
            raise ValueError("node addresses must look like http://HOST:8080 or https://HOST:8080")
        self.nodes = nodes
        self.current = 0
        self.retry_for = retry_for
        self.headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self.timeout = timeout
        self.pool = urllib3.PoolManager(maxsize=8, retries=False, ssl_context=tls)

    def _timeout_for(self, target: str) -> urllib3.Timeout:
        url = urllib.parse.urlsplit(target)
        aggregates = url.path.endswith("/readings") and "step" in urllib.parse.parse_qs(url.query)
        default = AGGREGATE_SECONDS if aggregates else SILENCE_SECONDS
        return urllib3.Timeout(None, CONNECT_SECONDS, default if self.timeout == "auto" else self.timeout)

    def send(self, method: str, target: str, body: bytes | None = None, headers: Mapping[str, str] = {}, retry: bool = True) -> bytes:
        """Returns a complete response: one that breaks off is requested again."""
        deadline, attempts = math.inf, 0
        headers = {**self.headers, **headers}
        timeout = self._timeout_for(target)
        while True:
            index, pause = self.current, min(BACKOFF_SECONDS_MAX, 0.1 * (1 + attempts))
            node = self.nodes[index]
            failure: Exception
            try:
                response = self.pool.request(method, node + target, body=body, headers=headers, redirect=False, timeout=timeout)
            except urllib3.exceptions.HTTPError as error:
                if any(isinstance(cause, ssl.SSLCertVerificationError) for cause in error.args):
                    raise Error(f"{node}: {error}: pass the CA certificate as ca, or set SLUICE_API_CA") from error
                failure, sent = error, not isinstance(error, urllib3.exceptions.ConnectTimeoutError)
            else:
                if response.status < 300:
                    return response.data
                failure, sent = _refusal(response), True
                if response.status not in TRANSIENT:
                    raise failure
                if (after := response.headers.get("Retry-After", "")).isdecimal():
                    pause = int(after)
            self.current, attempts = (index + 1) % len(self.nodes), attempts + 1
            deadline = min(deadline, time.monotonic() + self.retry_for)
            if sent and not retry or attempts >= len(self.nodes) and time.monotonic() >= deadline:
                raise UnavailableError(f"{node}: {failure}") from failure
            log.log(logging.WARNING if attempts == len(self.nodes) + 1 else logging.DEBUG, "%s: %s; retrying", node, failure)
            if attempts % len(self.nodes) == 0:
                time.sleep(max(0, min(pause * random.uniform(1, 1.5), deadline - time.monotonic())))

    def call(
        self, method: str, route: str, query: Mapping[str, Any] = {}, body: Any = None, headers: Mapping[str, str] = {}, retry: bool = True
    ) -> JSON:
        target = f"/api/v1/{route.removeprefix('/api/v1').lstrip('/')}?{form(query)}".removesuffix("?")
        return decode(self.send(method, target, None if body is None else encode(body), headers, retry))


def _refusal(response: urllib3.BaseHTTPResponse) -> HTTPError:
    try:
        return HTTPError(response.status, decode(response.data))
    except Error as error:  # a proxy
        return HTTPError(response.status, {"detail": str(error)})
