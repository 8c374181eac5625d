"""Client for the Sluice time-series cluster."""

from ._client import Client
from ._errors import Error, HTTPError, SluiceWarning, UnavailableError, WriteError
from ._feed import Batch
from ._types import JSON, Command, Record, Shadow, WriteResult

__all__ = [
    "JSON",
    "Batch",
    "Client",
    "Command",
    "Error",
    "HTTPError",
    "Record",
    "Shadow",
    "SluiceWarning",
    "UnavailableError",
    "WriteError",
    "WriteResult",
]
