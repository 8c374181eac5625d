"""Replaces stored readings by those of a corrected frame, and restores them after a failure."""

from __future__ import annotations

import io
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from . import _write
from ._errors import Error, HTTPError
from ._pandas import pd
from ._times import instant
from ._transport import Transport, encode, form, path
from ._types import Time, WriteResult


class _Range(NamedTuple):
    device: str
    sensor: str
    start: str
    end: str

    def query(self) -> dict[str, str]:
        return {"sensor": self.sensor, "from": self.start, "to": self.end}


def write(
    transport: Transport, frame: pd.DataFrame, attributes: list[str], backfill: bool | str, period: tuple[Time, Time] | None, tz: str | None
) -> WriteResult:
    """Deletes nothing until the old readings are in a file, and the cluster has accepted a write."""
    ranges = _ranges(frame, attributes, period, tz)
    old = _read(transport, ranges)
    _resend(transport, old.head(1))
    saved = _save(old)
    writing = False
    try:
        _delete(transport, ranges)
        writing = True
        result = _write.write(transport, frame, attributes, backfill)
    except BaseException as error:
        try:
            if writing:
                _delete(transport, ranges)
            _resend(transport, old)
        except Error as cause:
            error.add_note(f"The old readings could not be restored ({cause}). They are in {saved}.")
        else:
            error.add_note("The replacement was undone, and the old readings are stored.")
            os.remove(saved)
        raise
    os.remove(saved)
    return result


def _ranges(frame: pd.DataFrame, attributes: list[str], period: tuple[Time, Time] | None, tz: str | None) -> list[_Range]:
    """Fails unless the whole frame can be sent."""
    trial = WriteResult()
    for _, message in _write.messages(frame, attributes, trial):
        encode(message)
    if trial.problems:
        raise ValueError("nothing was replaced because of row {!r}: {}".format(*trial.problems[0]))
    bounds = None
    if period is not None:
        bounds = [pd.Timestamp(str(instant(when, tz))).value // 1000 for when in period]
        if not frame["time"].between(bounds[0], bounds[1], inclusive="left").all():
            raise ValueError("nothing was replaced: the frame has rows outside the period, whose end is exclusive")
    ranges = []
    for device, sensor, times in _series(frame, attributes):
        start, end = (pd.Timestamp(us, unit="us", tz="UTC").isoformat() for us in bounds or [times.min(), times.max() + 1])
        ranges.append(_Range(device, sensor, start, end))
    return ranges


def _read(transport: Transport, ranges: list[_Range]) -> pd.DataFrame:
    parts = []
    for one in ranges:
        query = one.query() | {"devices": one.device, "format": "parquet", "include": "text,bad", "attributes": ""}
        with _unless_new():
            parts.append(pd.read_parquet(io.BytesIO(transport.send("GET", f"/api/v1/export?{form(query)}")), engine="pyarrow"))
    return pd.concat(parts, ignore_index=True) if parts else pd.DataFrame()


def _save(readings: pd.DataFrame) -> str:
    with tempfile.NamedTemporaryFile(prefix="sluice-replaced-", suffix=".parquet", delete=False) as file:
        file.write(readings.to_parquet(engine="pyarrow"))
        file.flush()
        os.fsync(file.fileno())
        return file.name


def _delete(transport: Transport, ranges: list[_Range]) -> None:
    for one in ranges:
        with _unless_new():
            transport.call("DELETE", path("devices", one.device, "readings"), one.query())


def _resend(transport: Transport, readings: pd.DataFrame) -> None:
    """Readings that are still stored count as duplicates."""
    if not readings.empty:
        rows = readings.assign(time=readings["time"].dt.as_unit("us").astype("int64"))
        _write.write(transport, rows.sort_values(["time", "device_id"], kind="stable"), [], True)


@contextmanager
def _unless_new() -> Iterator[None]:
    """A new device has nothing to replace."""
    try:
        yield
    except HTTPError as error:
        if error.status != 404:
            raise


def _series(frame: pd.DataFrame, attributes: list[str]) -> Iterator[tuple[str, str, pd.Series]]:
    """A column without any value for a device is not one of its series."""
    for device, rows in frame.groupby("device_id", observed=True):
        if _write.is_long(frame):
            for sensor, times in rows.groupby("sensor", observed=True)["time"]:
                yield str(device), str(sensor), times
        else:
            for name in rows.drop(columns=["device_id", "time", *attributes]).dropna(axis="columns", how="all"):
                yield str(device), str(name), rows["time"]
