"""The public operations."""

from __future__ import annotations

import io
import os
import ssl
import time
import uuid
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any, Literal, Self, cast

from . import _feed, _frames, _replace, _times, _write
from ._errors import warn
from ._frames import names
from ._pandas import pd
from ._times import duration, instant
from ._transport import Transport, decode, form, path
from ._types import JSON, Alert, Command, Device, Interval, Latest, Names, Shadow, Step, Time, WriteResult

DEVICES_MAX = 1000  # in a request
PAGE_BUCKETS = 100_000
COMMAND_WAIT_SECONDS = 20


class Client:
    """A connection to a cluster, which threads can share.

    nodes, token and ca default to SLUICE_API, SLUICE_TOKEN and SLUICE_API_CA. cert is a certificate file and a key file for
    mTLS. A node may be silent for timeout seconds: by default 90, or 330 while it computes aggregates. After a failure, the nodes
    are tried in turn for retry_for seconds.
    """

    def __init__(
        self,
        nodes: Names | None = None,
        *,
        token: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        cert: tuple[str, str] | None = None,
        timeout: float | Literal["auto"] = "auto",
        retry_for: float = 60,
    ) -> None:
        addresses = ",".join(names(nodes, "nodes")) or _nodes_of_environment() or "http://127.0.0.1:8080"
        tls = ssl.create_default_context(cafile=ca or os.environ.get("SLUICE_API_CA") or None)
        if cert:
            tls.load_cert_chain(*cert)
        token = os.environ.get("SLUICE_TOKEN", "") if token is None else token
        self._transport = Transport([node.strip().rstrip("/") for node in addresses.split(",")], token.strip(), tls, timeout, retry_for)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._transport.pool.clear()

    def readings(
        self,
        devices: Names | None = None,
        *,
        where: str | None = None,
        sensors: Names | None = None,
        start: Time | None = None,
        end: Time | None = None,
        tz: str | None = None,
        include: Literal["text", "bad", "text,bad"] | None = None,
        attributes: Names | None = None,
        wide: bool = False,
    ) -> pd.DataFrame:
        """Returns all readings from start until before end: one per row or, if wide, a column per sensor."""
        if wide and (attributes is not None or "bad" in (include or "")):
            raise ValueError("a wide frame has no columns for attributes or for the status of bad values")
        options = {"format": "parquet", "include": include, "attributes": ",".join(names(attributes, "attributes"))}
        queries = _selections(devices, where, sensors, start, end, tz)
        files = (self._transport.send("GET", f"/api/v1/export?{form(query | options)}") for query in queries)
        frame = pd.concat([pd.read_parquet(io.BytesIO(file), engine="pyarrow") for file in files], ignore_index=True)
        frame["time"] = _frames.times(frame["time"], tz)
        return _frames.wide_readings(frame) if wide else frame

    def buckets(
        self,
        devices: Names | None = None,
        *,
        step: Step,
        agg: Names = "avg",
        by: Names | None = None,
        where: str | None = None,
        sensors: Names | None = None,
        start: Time | None = None,
        end: Time | None = None,
        tz: str | None = None,
        wide: bool = False,
        **options: str | float | timedelta,
    ) -> pd.DataFrame:
        """Returns aggregates per device, or per value of the attributes in by. options are further parameters, such as fill."""
        aggregates, groups = ",".join(names(agg, "agg")), ",".join(names(by, "by"))
        queries = _selections(devices, where, sensors, start, end, tz)
        if len(queries) > 1 and (groups or "top" in options or "bottom" in options):
            raise ValueError(f"select more than {DEVICES_MAX} devices with where to combine or rank them")
        common = {"step": _times.step(step), "agg": aggregates, "by": groups or None, "limit": PAGE_BUCKETS} | options
        common |= {name: duration(value) for name in ("max_hold", "offset") if isinstance(value := options.get(name), str | timedelta)}
        if devices is None and where is None:
            common["where"] = 'id like "*"'
        rows = [row for query in queries for row in self.items("readings", "buckets", query | common)]
        keys = [name for name in groups.split(",") if name != "sensor"] if groups else ["device_id"]
        return _frames.buckets(rows, keys, aggregates.split(","), tz, wide)

    def promql(
        self,
        expression: str,
        *,
        start: Time | None = None,
        end: Time = timedelta(),
        step: Step | None = None,
        tz: str | None = None,
        wide: bool = False,
    ) -> pd.DataFrame:
        """Evaluates an expression at end, or at every step from start. Columns are labels, time and value or, if wide, series."""
        if (start is None) != (step is None):
            raise ValueError("start and step must be given together")
        route, last = ("query", "time") if start is None else ("query_range", "end")
        body = form({"query": expression, "start": instant(start, tz), last: instant(end, tz), "step": duration(step)}).encode()
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        response = decode(self._transport.send("POST", f"/prometheus/api/v1/{route}", body, headers))
        for text in response.get("warnings", []):
            warn(text)
        return _frames.promql(response["data"], tz, wide)

    def write(
        self,
        frame: pd.DataFrame,
        *,
        device: str | None = None,
        tz: str | None = None,
        attributes: Names | None = None,
        backfill: bool | Literal["notify"] = False,
        replace: bool | tuple[Time, Time] = False,
    ) -> WriteResult:
        """Stores a long or wide frame durably. Repeating it adds no rows. With backfill=True, its alerts notify nobody.

        replace first deletes the stored readings of the frame's devices and sensors: from their first row to their last, or
        from a start until before an end. After a failure, it restores them.
        """
        described = names(attributes, "attributes")
        rows = _write.prepare(frame, device, tz, described)
        if replace:
            return _replace.write(self._transport, rows, described, backfill, None if isinstance(replace, bool) else replace, tz)
        return _write.write(self._transport, rows, described, backfill)

    def feed(
        self,
        consumer: str,
        *,
        create: Literal["earliest", "latest"] | None = None,
        follow: bool = True,
        cursor: str | None = None,
        limit: int = 1000,
    ) -> Iterator[_feed.Batch]:
        """Yields the records after the committed position or cursor. create says where a consumer starts if it is new."""
        route = path("feed", "consumers", consumer)
        if create:
            self._transport.call("PUT", route, {"from": create})
        return _feed.batches(self._transport, route, {"limit": limit}, cursor, follow)

    def latest(self, devices: Names | None = None, *, where: str | None = None, sensors: Names | None = None) -> list[Latest]:
        """Returns the latest number or text of each sensor."""
        queries = _selections(devices, where, sensors, None, None, None)
        return [cast(Latest, row) for query in queries for row in self.items("latest", "readings", query | {"include": "text"})]

    def devices(self, where: str | None = None) -> Iterator[Device]:
        """Yields the devices that match an expression, with their attributes."""
        return cast(Iterator[Device], self.items("devices", "devices", {"where": names(where, "where")}))

    def device(self, device: str) -> Device:
        """Returns a device with its attributes and latest values."""
        return cast(Device, self._transport.call("GET", path("devices", device)))

    def alerts(
        self,
        device: str | None = None,
        *,
        open: bool | None = None,
        rule: str | None = None,
        start: Time | None = None,
        end: Time | None = None,
        tz: str | None = None,
    ) -> Iterator[Alert]:
        """Yields the alerts that were open between start and end, newest first."""
        query = {"device": names(device, "device"), "rule": names(rule, "rule"), "from": instant(start, tz), "to": instant(end, tz)}
        return cast(Iterator[Alert], self.items("alerts", "alerts", query | {"open": None if open is None else str(open).lower()}))

    def timeline(
        self, device: str, sensor: str, *, start: Time | None = None, end: Time | None = None, tz: str | None = None
    ) -> Iterator[Interval]:
        """Yields the periods in which a sensor had one state."""
        query = {"sensor": sensor, "from": instant(start, tz), "to": instant(end, tz)}
        return cast(Iterator[Interval], self.items(path("devices", device, "states"), "states", query))

    def delete_device(self, device: str, *, data: bool = False) -> None:
        """Deletes a device with its credentials and session. With data, its readings are deleted permanently too."""
        self._transport.call("DELETE", path("devices", device), {"data": "true" if data else None})

    def delete_readings(self, device: str, sensor: str, *, start: Time, end: Time, tz: str | None = None) -> None:
        """Permanently deletes the readings of a sensor from start until before end. A retry could delete corrections, so there is none."""
        query = {"sensor": sensor, "from": instant(start, tz), "to": instant(end, tz)}
        self._transport.call("DELETE", path("devices", device, "readings"), query, retry=False)

    def shadow(self, device: str, name: str | None = None) -> Shadow:
        """Returns the classic or a named shadow."""
        return self._shadow("GET", device, name)

    def update_shadow(self, device: str, name: str | None = None, *, version: int | None = None, **state: JSON | None) -> Shadow:
        """Merges desired=, reported= or both into a shadow. If it is not at version, the status of the error is 412."""
        return self._shadow("POST", device, name, {"state": state}, version)

    def delete_shadow(self, device: str, name: str | None = None) -> None:
        self._shadow("DELETE", device, name)

    def _shadow(self, method: str, device: str, name: str | None, body: JSON | None = None, version: int | None = None) -> Shadow:
        route = path("devices", device, "shadow") if name is None else path("devices", device, "shadows", name)
        headers = {"Idempotency-Key": uuid.uuid4().hex} | ({} if version is None else {"If-Match": f'"{version}"'})
        return cast(Shadow, self._transport.call(method, route, body=body, headers=headers))

    def send_command(
        self, device: str, name: str, payload: Any = None, *, id: str | None = None, timeout: str | timedelta = "1h", wait: float = 0
    ) -> Command:
        """Queues a command once per id, and waits up to wait seconds for its result. It expires after timeout."""
        body = {"id": id or str(uuid.uuid4()), "name": name, "timeout": duration(timeout), "payload": payload}
        sent = self._transport.call("POST", path("devices", device, "commands"), body={k: v for k, v in body.items() if v is not None})
        if sent.get("unknown_device"):
            warn(f"the device {device} is unknown; the command waits for it")
        return self.command(device, sent["id"], wait=wait) if wait else cast(Command, sent)

    def command(self, device: str, id: str, *, wait: float = 0) -> Command:
        """Returns a command once it has ended, or as it is after wait seconds."""
        deadline = time.monotonic() + wait
        while True:
            seconds = min(max(deadline - time.monotonic(), 0), COMMAND_WAIT_SECONDS)
            command = self._transport.call("GET", path("devices", device, "commands", id), {"wait": f"{seconds * 1000:.0f}ms"})
            if command["ended"] or time.monotonic() >= deadline:
                return cast(Command, command)
            time.sleep(0.1)  # a node that is stopping responds at once

    def request(self, method: str, route: str, body: Any = None, query: Mapping[str, Any] = {}, *, idempotent: bool = False) -> JSON:
        """Calls any route below /api/v1. A POST or PATCH that may have arrived is retried only if it is idempotent."""
        return self._transport.call(method, route, query, body, retry=idempotent or method in ("GET", "PUT", "DELETE"))

    def items(self, route: str, field: str, query: Mapping[str, Any] = {}) -> Iterator[JSON]:
        """Yields the elements of a list from all its pages."""
        while True:
            page = self._transport.call("GET", route, query)
            unknown = [f"the device {device} is unknown" for device in page.get("unknown", [])]
            for text in page.get("warnings", []) + page.get("assumptions", []) + unknown:
                warn(text)
            yield from page[field]
            if not page.get("next"):
                return
            query = {**query, "cursor": page["next"]}


def _selections(
    devices: Names | None, where: str | None, sensors: Names | None, start: Time | None, end: Time | None, tz: str | None
) -> list[JSON]:
    """Returns the parameters of as many requests as the devices need."""
    query = {
        "where": names(where, "where"),
        "sensor": names(sensors, "sensors"),
        "from": instant(start, tz),
        "to": instant(end, tz),
        "tz": tz,
    }
    ids = sorted(names(devices, "devices"))
    return [query | {"devices": ",".join(ids[i : i + DEVICES_MAX])} for i in range(0, len(ids), DEVICES_MAX)] or [query]


def _nodes_of_environment() -> str:
    """SLUICE_API_NODES applies only while SLUICE_API is its first URL, as for the command line."""
    api, nodes = os.environ.get("SLUICE_API", ""), os.environ.get("SLUICE_API_NODES", "")
    return nodes if api and nodes.split(",")[0] == api else api
