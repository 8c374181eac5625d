"""Reads times and steps as the command line and pandas do. Ambiguous times are refused, and ambiguous steps cause a warning."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

from ._errors import warn
from ._pandas import pd
from ._types import Step, Time

_PART = re.compile(r"(\d+(?:\.\d+)?)?(us|ms|s|min|m|h|H|d|D)")
_UNITS = {"us": "microseconds", "ms": "milliseconds", "s": "seconds", "min": "minutes", "m": "minutes", "h": "hours", "d": "days"}
_WEEKS = ("1w", "W", "1W", "W-SUN")  # from Monday to Sunday
_MONTHS = re.compile(r"(\d*)(mo|MS|ME|QS|QE|YS|YE)(?:-JAN(?<=S-JAN)|-DEC(?<=E-DEC))?")
_MONTHS_IN = {"m": 1, "M": 1, "Q": 3, "Y": 12}


def _length(text: str) -> timedelta | None:
    """Returns None unless the text is a length such as 90m, 1d12h or 15min."""
    if not re.fullmatch(r"(\d[\d.]*[a-zA-Z]+)+|s|min|h|H|D", text) or _PART.sub("", text):
        return None
    return sum((timedelta(**{_UNITS[unit.lower()]: float(n or 1)}) for n, unit in _PART.findall(text)), timedelta())


def instant(when: Time | None, tz: str | None) -> str | None:
    if when is None:
        return None
    if isinstance(when, str):
        return _parse(when.strip(), tz)
    if isinstance(when, timedelta):
        return (datetime.now(UTC) - abs(when)).isoformat()
    if isinstance(when, datetime) and when.tzinfo is not None:
        return when.isoformat()
    if pd.api.types.is_number(when) or isinstance(when, datetime) and when.tzinfo is None and tz is None:
        raise ValueError(f"the time {when} is ambiguous: use a datetime with a time zone, or pass tz")
    return _localized(when, tz)


def _localized(when: str | date, tz: str | None) -> str:
    stamp = pd.Timestamp(when)
    return (stamp if stamp.tzinfo else stamp.tz_localize(tz or "UTC")).isoformat()


def _parse(text: str, tz: str | None) -> str | None:
    ago = timedelta() if text == "now" else _length(text.removeprefix("-"))
    if ago is not None:
        return instant(ago, tz)
    if re.fullmatch(r"\d{9,10}(\.\d+)?|\d{13}", text):  # Unix seconds or milliseconds
        number = Decimal(text)
        return pd.Timestamp(int(number * (10**6 if number < 10**11 else 10**3)), unit="us", tz="UTC").isoformat()
    year_first = re.match(r"(19|2[0-2])\d\d", text)
    month_named = re.search(r"(?i)\b(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec).*\b\d{4}\b", text)
    if not year_first and not month_named:
        raise ValueError(f'the time {text!r} is ambiguous: use "2026-01-23 15:00", Unix seconds, or "2h" for two hours ago')
    return _localized(text, tz)


def duration(length: Step | None) -> str | None:
    """Returns a fixed length. The cluster reads or refuses a text of another form."""
    if not isinstance(length, str | timedelta | None) and isinstance(length, pd.offsets.BaseOffset):
        length = length.freqstr
    if isinstance(length, str):
        length = _length(length) or length
    if not isinstance(length, timedelta):
        return length
    if length % timedelta(milliseconds=1):
        return f"{length // timedelta(microseconds=1)}us"
    return f"{length // timedelta(milliseconds=1)}ms"


def step(length: Step) -> str | None:
    """Returns the step of buckets. Days, weeks and months follow the calendar."""
    if not isinstance(length, str | timedelta | None) and isinstance(length, pd.offsets.BaseOffset):
        length = length.freqstr
    if length == timedelta(weeks=1):
        warn('a step of 7 days begins on Monday: write "1w" for that, or "7d" to begin on Thursday')
        return "1w"
    if length in _WEEKS:
        return "1w"
    if isinstance(length, str):
        if months := _MONTHS.fullmatch(length):
            return f"{int(months[1] or 1) * _MONTHS_IN[months[2][0]]}mo"
        if not re.search(r"min|[A-Z]|^[a-z]$", length):  # as on the command line
            return length
        length = _length(length) or length
    if isinstance(length, timedelta) and length > timedelta(days=1):
        warn(f'the step {length} counts from 1970, unlike in pandas: use "1w" or "1mo", or write it like "2d" to accept that')
    return "1d" if length == timedelta(days=1) else duration(length)
