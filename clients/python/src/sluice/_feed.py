"""Reads the feed of accepted readings."""

from __future__ import annotations

from collections.abc import Iterator
from http import HTTPStatus

from . import _frames
from ._errors import HTTPError, warn
from ._pandas import pd
from ._transport import Transport
from ._types import JSON, Record


class Batch:
    """Records of the feed. The next reader gets them again unless this or a later batch is committed."""

    def __init__(self, transport: Transport, route: str, page: JSON) -> None:
        self.records: list[Record] = page["records"]
        self.cursor: str = page["cursor"]
        self.committed = False
        self._transport = transport
        self._route = route

    def frame(self) -> pd.DataFrame:
        frame = pd.DataFrame(self.records, columns=list(Record.__annotations__))
        times = {name: _frames.times(frame[name], None) for name in ("time", "received")}
        return frame.assign(**times).fillna({"quality": 0}).astype({"value": "float64", "quality": "int64"})

    def commit(self) -> None:
        self._transport.call("POST", f"{self._route}/commit", body={"cursor": self.cursor})
        self.committed = True


def batches(transport: Transport, route: str, query: JSON, cursor: str | None, follow: bool) -> Iterator[Batch]:
    last: Batch | None = None
    while True:
        try:
            page = transport.call("GET", f"{route}/records", query | {"cursor": cursor, "wait": "20s" if follow else None})
        except HTTPError as error:
            if error.status != HTTPStatus.CONFLICT or cursor is None:
                raise
            warn(f"continuing from the committed position: {error}")
            cursor = last = None
            continue
        batch = Batch(transport, route, page)
        if batch.records:
            yield (last := batch)
        elif last and last.committed and batch.cursor != cursor:  # duplicates and deleted readings would count as lag
            batch.commit()
        cursor = batch.cursor
        if not follow and not page["more"]:
            return
