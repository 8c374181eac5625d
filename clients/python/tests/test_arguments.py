"""Checks that need no cluster."""

import json
from datetime import timedelta
from pathlib import Path

import pandas as pd
import pytest

from sluice import SluiceWarning, _times, _write

CASES = json.loads(Path(__file__).with_name("collisions.json").read_text())
START = pd.Timestamp("2026-03-01", tz="UTC")


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_collisions_as_in_files_and_mappings(case):
    frame = pd.DataFrame({"time": START + pd.to_timedelta(case["time"], unit="s"), "field": case["field"], "v": map(float, case["value"])})
    attributes = [] if case["stored"] else ["field"]
    if case["merged"]:
        with pytest.raises(ValueError, match="field separates"):
            _write.prepare(frame, "d", None, attributes)
    else:
        _write.prepare(frame, "d", None, attributes)


def test_index_level_is_not_dropped():
    frame = pd.DataFrame({"kwh": 5}, pd.MultiIndex.from_product([[START], ["L1", "L2"]], names=["time", "phase"]))
    with pytest.raises(ValueError, match="phase separates"):
        _write.prepare(frame, "d", None, [])


@pytest.mark.filterwarnings("error")
def test_steps():
    for given, want in [
        ("15min", "900000ms"),
        ("15m", "15m"),
        ("h", "3600000ms"),
        ("1D", "1d"),
        ("7d", "7d"),
        ("W", "1w"),
        ("MS", "1mo"),
        ("5ms", "5ms"),
        (pd.offsets.QuarterEnd(startingMonth=12), "3mo"),
        (pd.offsets.Minute(5), "300000ms"),
        (timedelta(days=1), "1d"),
        ("all", "all"),
    ]:
        assert _times.step(given) == want
    for given, want, warning in [
        ("7D", "604800000ms", "1970"),
        (timedelta(days=2), "172800000ms", "1970"),
        (timedelta(days=30), "2592000000ms", "1970"),
        (timedelta(hours=36), "129600000ms", "1970"),
        (timedelta(days=7), "1w", "Monday"),
    ]:
        with pytest.warns(SluiceWarning, match=warning):
            assert _times.step(given) == want


def test_times():
    for text in ["1772323200", "1772323200000", "2026-03-01 01:00", "1 March 2026 01:00"]:
        assert pd.Timestamp(_times.instant(text, "Europe/Oslo")) == START
    for text, ago in [("2h", "2h"), ("-1d12h", "36h"), ("15min", "15min"), ("now", "0s")]:
        before = pd.Timestamp.now("UTC")
        assert before <= pd.Timestamp(_times.instant(text, "Asia/Tokyo")) + pd.Timedelta(ago) <= pd.Timestamp.now("UTC")
    for text in ["01/02/2026", "01.02.2026", "12:00", "today", "March", ""]:
        with pytest.raises(ValueError, match="ambiguous"):
            _times.instant(text, None)
