"""Converts query arguments to parameters, and results to frames."""

from __future__ import annotations

import json

from ._pandas import pd
from ._types import JSON, Names


def names(given: Names | None, argument: str) -> list[str]:
    """An empty selection is refused, because the cluster would select everything."""
    if given is None:
        return []
    found = [given] if isinstance(given, str) else list(dict.fromkeys(map(str, given)))
    if not found or not all(found):
        raise ValueError(f"{argument} is empty: give names, or omit it")
    return found


def times(column: pd.Series, tz: str | None) -> pd.Series:
    if not isinstance(column.dtype, pd.DatetimeTZDtype):
        column = pd.to_datetime(column, utc=True, format="ISO8601")
    return column.astype(pd.DatetimeTZDtype("us", tz or "UTC"))


def wide_readings(frame: pd.DataFrame) -> pd.DataFrame:
    """Two values of a sensor at one time get a row each."""
    values = frame["value"].astype(object).where(frame["text"].isna(), frame["text"]) if "text" in frame else frame["value"]
    repeat = frame.groupby(["device_id", "time", "sensor"], sort=False).cumcount()
    wide = frame.assign(value=values, repeat=repeat).pivot(index=["device_id", "time", "repeat"], columns="sensor", values="value")
    return wide.droplevel("repeat").infer_objects()


def buckets(rows: list[JSON], keys: list[str], aggregates: list[str], tz: str | None, wide: bool) -> pd.DataFrame:
    flat = [row.get("group", {}) | row | row.get("values", {}) for row in rows]
    frame = pd.DataFrame(flat, columns=[*keys, "time", "sensor", *aggregates])
    frame = frame.assign(time=times(frame["time"], tz)).astype({name: "int64" if name == "count" else "float64" for name in aggregates})
    if wide:
        return frame.pivot(index=[*keys, "time"], columns="sensor", values=aggregates if len(aggregates) > 1 else aggregates[0])
    return frame


def promql(data: JSON, tz: str | None, wide: bool) -> pd.DataFrame:
    results = data["result"] if data["resultType"] in ("vector", "matrix") else [{"metric": {}, "value": data["result"]}]
    points = [(i, round(t * 1000), float(v)) for i, series in enumerate(results) for t, v in series.get("values") or [series["value"]]]
    frame = pd.DataFrame(points, columns=["series", "time", "value"]).astype({"series": "int64", "time": "int64", "value": "float64"})
    frame["time"] = times(pd.to_datetime(frame["time"], unit="ms", utc=True), tz)
    if wide:
        return frame.pivot(index="time", columns="series", values="value").rename(columns=lambda i: _selector(results[i]["metric"]))
    labels = pd.DataFrame([series["metric"] for series in results]).rename(columns={"time": "label_time", "value": "label_value"})
    return pd.concat([labels.iloc[frame["series"]].reset_index(drop=True), frame[["time", "value"]]], axis=1)


def _selector(labels: dict[str, str]) -> str:
    pairs = (f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in sorted(labels.items()) if name != "__name__")
    return labels.get("__name__", "") + "{" + ",".join(pairs) + "}"
