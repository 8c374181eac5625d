"""Client for the Sluice time-series cluster."""

from ._client import Client
from ._errors import Error, HTTPError, SluiceWarning, UnavailableError, WriteError
from ._feed import Batch
from ._types import JSON, Alert, Command, Device, Interval, Latest, Reading, Record, Shadow, WriteResult

__all__ = [
    "JSON",
    "Alert",
    "Batch",
    "Client",
    "Command",
    "Device",
    "Error",
    "HTTPError",
    "Interval",
    "Latest",
    "Reading",
    "Record",
    "Shadow",
    "SluiceWarning",
    "UnavailableError",
    "WriteError",
    "WriteResult",
]
