"""Predicts the remaining life of NASA's C-MAPSS turbofans in a Sluice cluster.

Engines that ran to failure are replayed, and scikit-learn is trained on the features that Sluice exports. The
cluster then runs the model on a second fleet, and its outputs are compared with the cycles that these engines had left.
"""

import argparse
import io
import json
import logging
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import pandas as pd
from numpy.typing import NDArray
from skl2onnx import to_onnx
from sklearn.ensemble import HistGradientBoostingRegressor
from sklearn.linear_model import Ridge
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from sluice import Client

LIFE_MAX = 125  # cycles; wear is not visible earlier, so the usual benchmark caps the truth here
ALERT_BELOW = 25  # cycles
SCORING_TIMEOUT_SECONDS = 900
SENSORS = [f"s{i}" for i in range(1, 22)]
FIRST_SENSOR_COLUMN = 5  # after the unit, the cycle and three settings

type Table = NDArray[np.float64]

log = logging.getLogger("remaining-life")


@dataclass
class Sluice:
    """The command line. It takes the cluster's address from SLUICE_API, and a token from SLUICE_TOKEN."""

    program: str

    def __call__(self, *args: str) -> str:
        result = subprocess.run([self.program, *args], stdout=subprocess.PIPE, text=True, check=False)
        if result.returncode != 0:
            sys.exit(f"sluice {' '.join(args[:2])} failed")
        return result.stdout


def load(directory: Path, name: str) -> Table:
    for path in (directory / name, directory / f"{name}.gz"):
        if path.exists():
            return np.loadtxt(path)
    sys.exit(f"{directory} has no {name}: see README.md for the data")


def engine_ids(fleet: str, data: Table) -> list[str]:
    return [f"{fleet}-{unit:03.0f}" for unit in np.unique(data[:, 0])]


def readings(fleet: str, data: Table) -> pd.DataFrame:
    """Returns a row per engine and cycle. A cycle takes an hour, and every engine's last one is now."""
    frame = pd.DataFrame(data[:, FIRST_SENSOR_COLUMN:], columns=SENSORS).assign(cycle=data[:, 1])
    frame["device_id"] = [f"{fleet}-{unit:03.0f}" for unit in data[:, 0]]
    age = pd.to_timedelta(frame.groupby("device_id")["cycle"].transform("max") - frame["cycle"], unit="h")
    return frame.assign(time=pd.Timestamp.now("UTC").floor("s") - age)


def export(sluice: Sluice, group: str, features: list[str]) -> dict[str, Table]:
    """Returns the rows of each engine in time order, computed by the code that will serve the model."""
    text = sluice("model", "features", "--group", group, "--features", ",".join(features))
    frame = pd.read_csv(io.StringIO(text), index_col=[0, 1], float_precision="round_trip")
    return {str(engine): rows.to_numpy() for engine, rows in frame.groupby(level=1)}


def save(model: HistGradientBoostingRegressor, features: list[str], path: Path) -> None:
    graph = to_onnx(model, np.zeros((1, len(features)), dtype=np.float32))
    graph.metadata_props.add(key="sluice.features", value=",".join(features))
    graph.metadata_props.add(key="sluice.outputs", value="cycles")
    path.write_bytes(graph.SerializeToString())


def await_predictions(client: Client, engines: list[str]) -> Table:
    """Returns the cluster's output for the last cycle of each engine."""
    deadline = time.monotonic() + SCORING_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        latest = {(r["device_id"], r["sensor"]): r for r in client.items("latest", "readings", {"sensor": ["cycle", "life.cycles"]})}
        outputs = [latest.get((engine, "life.cycles")) for engine in engines]
        if all(r and r["time"] == latest[r["device_id"], "cycle"]["time"] for r in outputs):
            return np.array([r["value"] for r in outputs if r])
        time.sleep(1)
    sys.exit("some engines have no prediction: see sluice model show life")


def rmse(predicted: Table, truth: Table) -> float:
    return float(np.sqrt(np.mean((predicted - truth) ** 2)))


def run(sluice: Sluice, client: Client, directory: Path, work: Path) -> dict[str, float]:
    failed, running, left = (load(directory, f"{name}_FD001.txt") for name in ("train", "test", "RUL"))
    varying = [s for i, s in enumerate(SENSORS) if len(np.unique(failed[:, FIRST_SENSOR_COLUMN + i])) > 2]
    current = ["cycle", *varying]
    features = current + [f"{sensor}:{window}" for sensor in varying for window in ("mean:30", "slope:30", "change:20")]

    log.info("replaying the engines that ran to failure")
    sluice("group", "add", "failed", *engine_ids("failed", failed))
    client.write(readings("failed", failed), backfill=True)

    log.info("exporting %d features, and training", len(features))
    lives = export(sluice, "failed", features).values()
    x = np.vstack(list(lives)).astype(np.float32)
    y = np.concatenate([np.minimum(rows[-1, 0] - rows[:, 0], LIFE_MAX) for rows in lives])
    model = HistGradientBoostingRegressor(max_iter=200, max_depth=5, early_stopping=False).fit(x, y)
    baseline = make_pipeline(StandardScaler(), Ridge()).fit(x[:, : len(current)], y)

    log.info("uploading the model, and replaying the engines in service")
    engines = engine_ids("engine", running)
    save(model, features, work / "life.onnx")
    sluice("model", "add", str(work / "life.onnx"), "--note", f"boosted trees, {len(lives)} failed engines")
    sluice("group", "add", "in-service", *engines)
    sluice("model", "assign", "life", "--group", "in-service")
    condition, clear = f"life.cycles < {ALERT_BELOW}", f"life.cycles > {2 * ALERT_BELOW}"
    sluice("rule", "set", "overhaul-due", condition, "--clear", clear, "--severity", "80")
    client.write(readings("engine", running), backfill="notify")
    predicted = await_predictions(client, engines)

    exported = export(sluice, "in-service", features)
    last = np.array([exported[engine][-1] for engine in engines], dtype=np.float32)
    truth = np.minimum(left, LIFE_MAX)
    anomalies = client.items("alerts", "alerts", {"open": "true"})
    alerted = np.isin(engines, [a["device_id"] for a in anomalies if a.get("rule") == "overhaul-due"])
    return {
        "engines": len(engines),
        "rmse": rmse(predicted, truth),
        "rmse_baseline": rmse(np.minimum(baseline.predict(last[:, : len(current)]), LIFE_MAX), truth),
        "max_difference_from_scikit_learn": float(np.abs(predicted - model.predict(last)).max()),
        "alerts": int(alerted.sum()),
        "engines_due": int((left < ALERT_BELOW).sum()),
        "engines_due_with_alert": int((alerted & (left < ALERT_BELOW)).sum()),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="directory with train_FD001.txt, test_FD001.txt and RUL_FD001.txt, optionally gzipped")
    parser.add_argument("--sluice", default="sluice", help="path of the sluice program")
    args = parser.parse_args()
    logging.basicConfig(format="%(asctime)s %(message)s")
    log.setLevel(logging.INFO)
    sluice = Sluice(args.sluice)
    if sluice("device", "list", "--where", 'group in ("failed", "in-service")', "--json"):
        sys.exit("the cluster already has engines, whose cycles would mix with the new ones: start an empty cluster")
    with tempfile.TemporaryDirectory() as work:
        figures = run(sluice, Client(), args.data, Path(work))
    print(json.dumps(figures, indent=2))
    log.info("the console shows the remaining life of each engine at /models/life")


if __name__ == "__main__":
    main()
