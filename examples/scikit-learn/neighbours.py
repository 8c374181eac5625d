"""Finds combinations of readings that a device has never had, and reports them to Sluice.

Each device gets a nearest-neighbour model of its latest messages. A message that is far from all
of them opens a finding, which ends when the device is back among them.
"""

import argparse
import itertools
import logging
import math
import sys
import time
from collections import deque
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from http import HTTPStatus

import numpy as np
import sluice
from sklearn.neighbors import NearestNeighbors
from sklearn.preprocessing import StandardScaler
from sluice import JSON

HISTORY = 1000  # messages that a model is trained on at most
RETRAIN = 20  # usual messages between two trainings, so that a model follows slow drift
NEIGHBOURS = 5
FAR = 3  # times the distance that 99 % of the history have to their neighbours
CALM = 5  # usual messages in a row that end a finding
BATCH = 1000  # findings in one request

type Message = tuple[str, dict[str, float]]  # time, and values by sensor

log = logging.getLogger("neighbours")


def messages(client: sluice.Client, device: str, query: dict[str, str]) -> Iterator[Message]:
    """The readings of a device, those of one time together."""
    for when, group in itertools.groupby(client.items(f"devices/{device}/readings", "readings", query), key=lambda r: r["time"]):
        yield when, {r["sensor"]: r["value"] for r in group}


class Model:
    """What is usual for one device."""

    def __init__(self, messages: list[Message]) -> None:
        self.latest: dict[str, float] = {}  # a sensor that a message lacks keeps its value
        for _, values in reversed(messages):
            self.latest |= values
        self.sensors = sorted(self.latest)
        self.history = deque((self.row(values) for _, values in messages), HISTORY)
        self.train()

    def row(self, values: dict[str, float]) -> list[float]:
        self.latest |= values
        return [self.latest[sensor] for sensor in self.sensors]

    def train(self) -> None:
        self.rows = np.array(self.history)
        self.scaler = StandardScaler().fit(self.rows)
        self.index = NearestNeighbors(n_neighbors=NEIGHBOURS).fit(self.scaler.transform(self.rows))
        distances, _ = self.index.kneighbors()
        # At least a standard deviation: values that repeat exactly have no distance at all.
        self.far = max(1.0, FAR * float(np.quantile(distances.mean(axis=1), 0.99)))
        self.untrained = 0

    def learn(self, rows: Iterable[list[float]]) -> None:
        for row in rows:
            self.history.append(row)
            self.untrained += 1
        if self.untrained >= RETRAIN:
            self.train()

    def judge(self, row: list[float]) -> JSON | None:
        """What is unusual about a row, as fields of a finding."""
        distances, nearest = self.index.kneighbors(self.scaler.transform([row]))
        excess = float(distances.mean()) / self.far
        if excess <= 1:
            return None
        expected = self.rows[nearest[0]].mean(axis=0)
        worst = int(np.argmax(np.abs(row - expected) / self.scaler.scale_))
        return {
            "sensor": self.sensors[worst],
            "value": row[worst],
            "expected": float(expected[worst]),
            "severity": min(100.0, 50 + 10 * math.log2(excess)),
            "cause": "unlike any earlier message",
        }


class Watch:
    """Follows one device, which has one open finding at most."""

    def __init__(self, device: str, source: str, messages: list[Message], finding: JSON | None) -> None:
        self.name = {"source": source, "device_id": device}
        self.model = Model(messages)
        self.scored = messages[-1][0]
        self.finding = finding
        self.unusual: deque[list[float]] = deque(maxlen=HISTORY // 10)  # the rows of the finding
        self.calm = 0

    def score(self, messages: Iterable[Message]) -> list[JSON]:
        """Returns the findings that have to be posted, each in its latest state."""
        changed: dict[str, JSON] = {}
        for self.scored, values in messages:
            row = self.model.row(values)
            found = self.model.judge(row)
            if found is None:
                self.model.learn([row])
                self.calm += 1
                if self.finding and self.calm >= CALM:
                    opened = self.finding["opened"]
                    changed[opened] = self.finding | {"closed": max(opened, self.scored)}
                    self.finding = None
                continue
            if self.finding is None:
                self.finding = self.name | found | {"opened": self.scored}
                self.unusual.clear()
            elif found["sensor"] == self.finding["sensor"] and found["severity"] > self.finding["severity"]:
                self.finding = self.finding | found
            changed[self.finding["opened"]] = self.finding
            self.unusual.append(row)
            self.calm = 0
        return list(changed.values())

    def excuse(self, finding: JSON) -> None:
        """Learns what an operator has called normal."""
        if finding is self.finding:
            self.finding = None
        self.model.history.extend(list(self.unusual) * math.ceil(NEIGHBOURS / max(1, len(self.unusual))))
        self.model.train()


def after(when: str) -> str:
    return (datetime.fromisoformat(when) + timedelta(microseconds=1)).isoformat()


def newest_times(client: sluice.Client, where: str | None) -> dict[str, str]:
    """The time of the latest message of each device. Sluice writes times so that they compare as text."""
    newest: dict[str, str] = {}
    for r in client.items("latest", "readings", {"where": where}):
        newest[r["device_id"]] = max(r["time"], newest.get(r["device_id"], ""))
    return newest


def report(client: sluice.Client, findings: list[JSON], watches: dict[str, Watch]) -> None:
    for batch in itertools.batched(findings, BATCH, strict=False):
        try:
            results = client.request("POST", "anomalies", batch, idempotent=True)["findings"]
        except sluice.HTTPError as error:
            if error.status != HTTPStatus.UNPROCESSABLE_CONTENT:
                raise
            log.warning("all findings were refused: %s", error)
            continue
        for finding, result in zip(batch, results, strict=False):
            if result["outcome"] == "normal":
                watches[finding["device_id"]].excuse(finding)
            if result["outcome"] != "repeated":
                log.info("%s %s %r %s", result["outcome"], finding["device_id"], finding["sensor"], result.get("reason", ""))


def run(client: sluice.Client, source: str, where: str | None, least: int, interval: float) -> None:
    # What an earlier run has left open is taken over, or it would never end.
    left_open = {
        a["device_id"]: {field: a[field] for field in ("source", "device_id", "sensor", "opened", "severity")}
        for a in client.items("alerts", "alerts", {"source": source, "open": "true"})
    }
    watches: dict[str, Watch] = {}
    log.info("a device is scored once it has sent %d messages", least)
    while True:
        findings: list[JSON] = []
        newest = newest_times(client, where)
        watches = {device: watch for device, watch in watches.items() if device in newest}
        for device, when in newest.items():
            if device not in watches:
                finding = left_open.get(device)
                query = {"order": "desc", "to": finding["opened"] if finding else after(when)}
                history = list(itertools.islice(messages(client, device, query), HISTORY))
                if len(history) >= least:
                    watches[device] = Watch(device, source, history[::-1], left_open.pop(device, None))
                    log.info("trained %s on %d messages", device, len(history))
            elif when > (watch := watches[device]).scored:
                findings += watch.score(messages(client, device, {"from": after(watch.scored), "to": after(when)}))
        report(client, findings, watches)
        time.sleep(interval)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="A token with the role operator is taken from SLUICE_TOKEN.")
    parser.add_argument("--api", help="nodes, with commas between them")
    parser.add_argument("--api-ca", help="authorities (PEM) of the nodes' certificates")
    parser.add_argument("--where", help="which devices, as for sluice device list; default: all")
    parser.add_argument("--source", default="neighbours", help="the name that the findings carry")
    parser.add_argument("--train", type=int, default=100, help="messages that a device needs before it is scored")
    parser.add_argument("--interval", type=float, default=2, help="seconds between two looks for new readings")
    args = parser.parse_args()
    if not NEIGHBOURS < args.train <= HISTORY or not args.interval > 0:
        parser.error(f"use --train from {NEIGHBOURS + 1} to {HISTORY}, and an --interval above 0")
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    try:
        run(sluice.Client(args.api, ca=args.api_ca, retry_for=math.inf), args.source, args.where, args.train, args.interval)
    except (sluice.Error, OSError, ValueError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        log.info("stopped")


if __name__ == "__main__":
    main()
