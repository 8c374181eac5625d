"""Provides pandas, which is imported when it is first used: that takes most of the time and memory of a small program."""

import importlib
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd
else:

    class _Deferred:
        def __getattr__(self, name: str) -> Any:
            return getattr(importlib.import_module("pandas"), name)

    pd = _Deferred()

__all__ = ["pd"]
