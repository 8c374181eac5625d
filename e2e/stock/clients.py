"""Paho devices and a subscriber. Usage: clients.py devices|subscriber, in a directory with clients.json.

Each role appends lines of "TOPIC PAYLOAD" to its record. After SIGTERM, devices wait for their acknowledgements and
create finished.txt. The bridged devices then stay connected until the process is killed.
"""

import csv
import json
import random
import signal
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from pathlib import Path
from typing import Any

import paho.mqtt.client as mqtt

Row = dict[str, str]

# Messages per second, by the state that the bridge reports. Mosquitto queues 1,000 messages, and waits up to 30 s before each
# attempt to reconnect. The lower rate lets its queue outlast an outage of four minutes.
BRIDGE_RATES = {b"1": 20, b"0": 4}

config = json.loads(Path("clients.json").read_text())
stopping = threading.Event()


def record(file: str, topic: str, payload: str) -> None:
    with open(file, "a") as out:
        out.write(f"{topic} {payload}\n")


class Client:
    """A Paho client. Packet IDs, resends and the DUP flag are left to the library."""

    def __init__(self, name: str, address: str, clean: bool) -> None:
        self.name = name
        self.online = False
        self.unacknowledged = 0
        self.paho = mqtt.Client(client_id=name, clean_session=clean)
        self.paho.on_publish = self.on_publish
        self.paho.on_connect = self.on_connect
        if name in config["passwords"]:
            self.paho.tls_set_context(ssl.create_default_context(cafile=config["ca"]))
            self.paho.username_pw_set(name, config["passwords"][name])
        host, port = address.split(":")
        self.paho.connect_async(host, int(port))

    def on_publish(self, *_: object) -> None:
        self.unacknowledged -= 1

    def on_connect(self, _client: object, _data: object, _flags: object, code: int) -> None:
        if code != 0:
            print(self.name, mqtt.connack_string(code), flush=True)

    def run_until(self, done: Callable[[], bool]) -> None:
        while not done():
            try:
                if not self.online:
                    self.paho.reconnect()
                self.online = self.paho.loop() == mqtt.MQTT_ERR_SUCCESS
            except OSError as error:
                print(self.name, error, flush=True)
                self.online = False
            if not self.online:
                time.sleep(0.2)

    def disconnect(self) -> None:
        with suppress(OSError):
            self.paho.disconnect()

    def send(self, row: Row) -> None:
        self.run_until(self.paho.is_connected)
        for sensor, value in row.items():
            topic = f"stock/{self.name}/{sensor}"
            record("sent.txt", topic, value)
            self.unacknowledged += 1
            with suppress(OSError):  # Paho has queued the message, and resends it
                self.paho.publish(topic, value, qos=1)
        self.run_until(lambda: self.unacknowledged == 0)


class Source:
    """Hands each row of the recording to one device. Without a recording, it draws rows with few distinct values."""

    def __init__(self, recording: str) -> None:
        self.lock = threading.Lock()
        self.rows = iter(self.read(recording)) if recording else self.draw()

    @staticmethod
    def read(path: str) -> list[Row]:
        header, *lines = csv.reader(Path(path).read_text().splitlines())
        if len(header) < 3 or not all(map(all, lines)):
            sys.exit(f"{path} needs a time, at least two sensors, and no empty cells")
        return [dict(zip(header[1:], line[1:], strict=True)) for line in lines]

    @staticmethod
    def draw() -> Iterator[Row]:
        seeded = random.Random(1)
        while True:
            yield {sensor: seeded.choice("01") for sensor in ("leak", "contact")}

    def take(self) -> Row | None:
        with self.lock:
            return None if stopping.is_set() else next(self.rows, None)


def sleeper(name: str, source: Source, clean: bool) -> None:
    """Starts a new client for each row, so its packet IDs begin at 1 again."""
    previous: Row = {}
    while row := source.take():
        order = list(previous or row)
        if row.items() & previous.items():  # see doc.go
            order.append(order.pop(0))
        previous = {sensor: row[sensor] for sensor in order}
        client = Client(name, config["sleeper_address"], clean)
        client.send(previous)
        client.disconnect()
        stopping.wait(config["sleep_seconds"])


def bridged(name: str, source: Source) -> Client:
    """Returns its client, which is still connected."""
    rate = BRIDGE_RATES[b"0"]

    def on_state(_client: object, _data: object, message: Any) -> None:
        nonlocal rate
        rate = BRIDGE_RATES[message.payload]

    client = Client(name, config["mosquitto_address"], clean=True)
    client.paho.on_message = on_state
    client.run_until(client.paho.is_connected)
    client.paho.subscribe("$SYS/broker/connection/+/state")
    while row := source.take():
        client.send(row)
        stopping.wait(len(row) * len(config["bridged"]) / rate)
    return client


def devices() -> None:
    source = Source(config["recording"])
    with ThreadPoolExecutor(len(config["sleepers"]) + len(config["bridged"])) as pool:
        sleeping = [pool.submit(sleeper, name, source, i % 2 == 0) for i, name in enumerate(config["sleepers"])]
        bridging = [pool.submit(bridged, name, source) for name in config["bridged"]]

        # After many reconnects of its bridge, Mosquitto 2.0.11 can hang when a client leaves, and never empty its queue.
        for task in as_completed(bridging):
            task.result().paho.loop_start()
        for sleep in sleeping:
            sleep.result()
    Path("finished.txt").touch()
    threading.Event().wait()


def subscriber() -> None:
    """Subscribes only once, so a lost session shows as missing messages. The record exists from then on."""

    def on_message(_client: object, _data: object, message: Any) -> None:
        record("received.txt", message.topic, message.payload.decode())

    client = Client(config["subscriber"], config["subscriber_address"], clean=False)
    client.paho.on_message = on_message
    client.paho.on_subscribe = lambda *_: Path("received.txt").touch()
    client.run_until(client.paho.is_connected)
    client.paho.subscribe("stock/#", qos=1)
    client.run_until(stopping.is_set)

    # A clean session removes the persistent one.
    client = Client(config["subscriber"], config["subscriber_address"], clean=True)
    client.run_until(client.paho.is_connected)
    client.disconnect()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    {"devices": devices, "subscriber": subscriber}[sys.argv[1]]()
