"""Writes frames as telemetry messages."""

from __future__ import annotations

import math
import uuid
from collections.abc import Hashable, Iterator
from decimal import Decimal
from numbers import Integral
from typing import Any

from . import _collisions
from ._errors import HTTPError, WriteError, warn
from ._pandas import pd
from ._transport import Transport, decode, encode
from ._types import JSON, WriteResult

BATCH_MESSAGES = 1000  # a response lists this many invalid lines
BATCH_BYTES = 4 << 20
SENSORS_MAX = 1024  # in a message
LONG_COLUMNS = ("sensor", "value", "text", "status", "score", "quality", "id", "received")


def prepare(frame: pd.DataFrame, device: str | None, tz: str | None, attributes: list[str]) -> pd.DataFrame:
    """Returns the frame in time order, with the columns device_id and time. Nothing is guessed."""
    if isinstance(frame.columns, pd.MultiIndex) or frame.columns.has_duplicates:
        raise ValueError("the columns must have one level and distinct names")
    levels = [name for name in ("device_id", "time", "sensor", *attributes) if name in frame.index.names and name not in frame]
    frame = frame.assign(**{name: frame.index.get_level_values(name) for name in levels})
    if missing := [name for name in attributes if name not in frame]:
        raise ValueError(f"the frame lacks the attributes {missing}")
    if "time" not in frame and isinstance(frame.index, pd.DatetimeIndex):
        frame["time"] = frame.index
    if ("device_id" in frame) == (device is not None):
        raise ValueError("give either a column device_id or the argument device")
    if "time" not in frame or not pd.api.types.is_datetime64_any_dtype(frame["time"]):
        raise ValueError("the index or the column time must have datetimes: see pandas.to_datetime")
    if frame["time"].dt.tz is None:
        if tz is None:
            raise ValueError('the times have no time zone: pass tz, such as tz="UTC"')
        frame["time"] = frame["time"].dt.tz_localize(tz, ambiguous="infer")
    if device is not None:
        frame["device_id"] = device
    for name in ("device_id", "time", "sensor") if is_long(frame) else ("device_id", "time"):
        if frame[name].isna().any():
            raise ValueError(f"row {frame[name].isna().idxmax()!r} has no {name}")
    if pd.api.types.is_float_dtype(frame["device_id"]):
        raise ValueError("device_id has floating-point numbers: convert it to integers or text")
    if (frame["time"].dt.year < 1974).any():  # the cluster tells units and unset clocks by the size of a time
        raise ValueError(f"the time {frame['time'].min()} is before 1974: check the unit in pandas.to_datetime")
    if frame["time"].dt.nanosecond.any():
        warn("times are truncated to microseconds")
    frame["time"] = frame["time"].dt.tz_convert("UTC").dt.as_unit("us").astype("int64")
    _check_series(frame, attributes)
    return frame.set_axis(frame.index.set_names([None] * frame.index.nlevels)).sort_values(["time", "device_id"], kind="stable")


def _check_series(frame: pd.DataFrame, attributes: list[str]) -> None:
    """Refuses a frame whose sources would be merged, and names what is not written."""
    levels = {}
    for i, name in enumerate(frame.index.names):
        level = frame.index.get_level_values(i)
        numbers_rows = name is None and level.dtype.kind in "iu" and i == frame.index.nlevels - 1
        if name not in frame and not numbers_rows and not isinstance(level, pd.DatetimeIndex):
            levels[f"the index level {i if name is None else name}"] = level
    rows = frame.assign(**levels).reset_index(drop=True)
    others: list[Hashable] = [name for name in frame if name not in ("device_id", "time", *attributes)]
    ignored: list[Hashable] = [*levels]
    if is_long(frame):
        ignored += [name for name in others if name not in LONG_COLUMNS]
        values: list[Hashable] = [name for name in others if name in ("value", "text")]
        _collisions.check(rows, ["device_id", "time", "sensor"], values, [*ignored, *attributes], [])
    else:
        _collisions.check(rows, ["device_id", "time"], others, [*ignored, *attributes], others)
    if ignored := [name for name in ignored if name not in levels or frame.index.nlevels > 1]:  # a plain index labels rows
        warn(f"these columns are not written unless they are in attributes: {', '.join(map(str, ignored))}")


def is_long(frame: pd.DataFrame) -> bool:
    return "sensor" in frame and "value" in frame


def _present(value: Any) -> bool:
    return pd.isna(value) is not True


def messages(frame: pd.DataFrame, attributes: list[str], result: WriteResult) -> Iterator[tuple[Hashable, JSON]]:
    """Yields each message with the label of its first row."""
    long, columns = is_long(frame), [str(name) for name in frame.columns]
    sensors = [name for name in columns if name not in ("device_id", "time", *attributes)]
    message: JSON = {}
    first = current = None
    for label, *cells in frame.itertuples(name=None):
        row = {name: cell for name, cell in zip(columns, cells, strict=True) if _present(cell)}
        values = {str(row["sensor"]): row.get("text", row.get("value"))} if long else {name: row.get(name) for name in sensors}
        key = row["device_id"], row["time"]
        for sensor, value in values.items():
            value = float(value) if isinstance(value, Decimal) else value
            if value is None and not long:
                continue
            if isinstance(value, float) and math.isinf(value):
                result.problems.append((label, f"{sensor} is infinite"))
                continue
            if isinstance(value, Integral) and int(float(value)) != int(value):
                result.problems.append((label, f"{sensor} is rounded: a 64-bit float cannot hold {value}"))
            if key != current or sensor in message["sensors"] or len(message["sensors"]) == SENSORS_MAX:
                if message:
                    yield first, message
                first, current, message = label, key, {"device_id": str(key[0]), "timestamp": key[1], "sensors": {}}
            message["sensors"][sensor] = value
            if long and value is not None and row.get("status", "invalid") != "invalid":  # a declaration decides that again
                message.setdefault("quality", {})[sensor] = row["status"]
        if metadata := {name: row[name] for name in attributes if name in row}:
            if key == current:
                message.setdefault("metadata", {}).update(metadata)
            else:
                yield label, {"device_id": str(key[0]), "timestamp": key[1], "metadata": metadata}
    if message:
        yield first, message


def write(transport: Transport, frame: pd.DataFrame, attributes: list[str], backfill: bool | str) -> WriteResult:
    result, body = WriteResult(), bytearray()
    labels: list[Hashable] = []
    for label, message in messages(frame, attributes, result):
        body += encode(message | {"backfill": backfill} if backfill else message) + b"\n"
        labels.append(label)
        if len(labels) == BATCH_MESSAGES or len(body) >= BATCH_BYTES:
            _send(transport, bytes(body), labels, result)
            body, labels = bytearray(), []
    if labels:
        _send(transport, bytes(body), labels, result)
    if result.problems:
        raise WriteError(result)
    return result


def _send(transport: Transport, body: bytes, labels: list[Hashable], result: WriteResult) -> None:
    headers = {"Content-Type": "application/x-ndjson", "Idempotency-Key": uuid.uuid4().hex}
    try:
        counts = decode(transport.send("POST", "/api/v1/telemetry", body, headers))
    except HTTPError as error:
        if error.problem.get("received") != len(labels) or not error.problem.get("errors"):
            raise
        counts = error.problem
    result.applied += counts["applied"]
    result.duplicate += counts["duplicate"]
    result.problems += [(labels[e["line"] - 1], e["reason"]) for e in counts["errors"] + counts.get("warnings", [])]
