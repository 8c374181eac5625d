"""Finds the column that separates conflicting values of one series and time, by the rule of the Go package collision."""

from __future__ import annotations

from collections.abc import Hashable

from ._pandas import pd


def separates(rows: pd.DataFrame, keys: list[str], value: Hashable, field: Hashable, stored: bool) -> bool:
    """A stored column may be a measurement, so its conflicts must be common and its values the same at all times."""
    rows = rows[rows[value].notna()]

    def distinct(*columns: Hashable) -> int:
        return int((~rows.duplicated([*keys, *columns])).sum())

    conflicts = distinct(field, value) - distinct()  # also equal values of two sources, which would be stored once
    remaining = distinct(field, value) - distinct(field)
    if not stored:
        return conflicts > 0 and remaining * 10 <= conflicts * 9
    if conflicts < 2 or remaining * 10 > conflicts or (len(rows) - distinct()) * 3 < len(rows):
        return False
    widest = rows.drop_duplicates([*keys, field]).groupby(keys, observed=True).size().max()
    return bool(rows[field].nunique(dropna=False) * 4 <= widest * 5)


def check(frame: pd.DataFrame, keys: list[str], values: list[Hashable], ignored: list[Hashable], stored: list[Hashable]) -> None:
    """Refuses a frame in which several sources would share a series."""
    if not frame.duplicated(keys).any():
        return
    for field in ignored + [name for name in stored if frame[name].dtype.kind not in "fbmM"]:
        if any(separates(frame, keys, value, field, field in stored) for value in values if value != field):
            raise ValueError(
                f"{field} separates rows of one device and time, which would share a series: "
                "make it part of device_id or of the sensor names, as with unstack, or drop it"
            )
