"""Reads a million rows alternately with the client and with sluice export: make bench-python."""

import statistics
import subprocess
import sys
import tempfile
import timeit

import numpy as np
import pandas as pd

import sluice


def measure(client, devices):
    times = pd.date_range("2026-01-01", periods=250_000 // devices, freq="min", tz="UTC")
    index = pd.MultiIndex.from_product([[f"f{devices}-{i}" for i in range(devices)], times], names=["device_id", "time"])
    frame = pd.DataFrame(np.random.default_rng(1).normal(20, 1, (len(index), 4)).round(2), index, list("abcd"))
    written = timeit.timeit(lambda: client.write(frame), number=1)
    where = f'id like "f{devices}-*"'
    assert client.readings(where=where, wide=True).equals(frame.sort_index())
    with tempfile.TemporaryDirectory() as work:
        export = [sys.argv[1], "export", "--where", where, "--attributes=", "--output", f"{work}/rows.parquet"]
        ways = [lambda: subprocess.run(export, check=True, capture_output=True), lambda: client.readings(where=where)]
        rounds = [[timeit.timeit(way, number=1) for way in ways] for _ in range(7)]
    ratio = statistics.median(b / a for a, b in rounds)
    export_seconds, client_seconds = map(statistics.median, zip(*rounds, strict=True))
    print(f"{devices} devices: export {export_seconds:.2f} s, client {client_seconds:.2f} s, ratio {ratio:.2f}; write {written:.1f} s")


for count in (100, 125_000):
    measure(sluice.Client(), count)
