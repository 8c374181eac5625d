"""Arguments and results. The dictionaries also have the other fields of /openapi.json."""

from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Any, NotRequired, TypeAlias, TypedDict

from ._pandas import pd

JSON: TypeAlias = dict[str, Any]
Names: TypeAlias = str | Iterable[str]
Time: TypeAlias = str | date | timedelta  # a timedelta is that long ago
Step: TypeAlias = "str | timedelta | pd.offsets.BaseOffset"


class Record(TypedDict):
    id: str
    device_id: str
    time: str
    sensor: str
    value: float | None
    text: NotRequired[str]
    status: NotRequired[str]
    score: float
    quality: NotRequired[int]
    received: str


class Reading(TypedDict):
    time: str
    sensor: str
    value: float | None
    text: NotRequired[str]
    unit: NotRequired[str]
    condition: NotRequired[str]


class Latest(Reading):
    device_id: str


class Device(TypedDict):
    id: str
    first_seen: str
    last_seen: str
    attributes: NotRequired[dict[str, str]]
    latest: NotRequired[list[Reading]]
    states: NotRequired[list[Reading]]


class Alert(TypedDict):
    id: str
    kind: str
    device_id: str
    sensor: str
    opened: str
    closed: str | None
    severity: float
    cause: str
    rule: NotRequired[str]
    detail: NotRequired[str]
    end_reason: NotRequired[str]


Interval = TypedDict("Interval", {"from": str, "to": str | None, "state": str, "kind": str, "readings": int})


class Shadow(TypedDict):
    state: JSON
    metadata: JSON
    version: int
    timestamp: int


class Command(TypedDict):
    id: str
    device_id: str
    status: str
    ended: bool
    reason: NotRequired[str]
    result: NotRequired[Any]


@dataclass
class WriteResult:
    """Numbers of messages. A message has the readings of one device at one time."""

    applied: int = 0
    duplicate: int = 0
    problems: list[tuple[Hashable, str]] = field(default_factory=list)  # label of a message's first row, and the reason
