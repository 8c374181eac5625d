"""Exceptions and warnings."""

import warnings

from ._types import JSON, WriteResult


class Error(Exception):
    """A request has failed."""


class HTTPError(Error):
    """The cluster has refused a request."""

    def __init__(self, status: int, problem: JSON) -> None:
        super().__init__(status, problem)
        self.status = status
        self.problem = problem

    def __str__(self) -> str:
        return f"HTTP {self.status}: {self.problem.get('detail') or self.problem.get('error')}"


class UnavailableError(Error):
    """No node could serve a request in time. A write may still have had its effect."""


class WriteError(Error):
    """Some rows or values were not stored. All others were."""

    def __init__(self, result: WriteResult) -> None:
        super().__init__(result)
        self.result = result

    def __str__(self) -> str:
        row, reason = self.result.problems[0]
        return f"messages that were not stored in full: {len(self.result.problems)}; the first is row {row!r}: {reason}"


class SluiceWarning(UserWarning):
    """A result is incomplete or uncertain."""


def warn(text: str) -> None:
    warnings.warn(text, SluiceWarning, stacklevel=3)
