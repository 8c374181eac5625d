"""Paho clients on a node that is paused. Usage: pause.py PID PAUSED_HOST:PORT OTHER_HOST:PORT.

The script stops the process for ten seconds. It exits with 0 if afterwards nothing old has taken effect and all devices are online.
"""

import json
import os
import signal
import sys
import time
from collections.abc import Callable

import paho.mqtt.client as mqtt

COUNT = 6
PAUSE_SECONDS = 10


def wait(what: str, condition: Callable[[], object]) -> None:
    end = time.monotonic() + 90
    while not condition():
        if time.monotonic() > end:
            sys.exit(f"timeout: {what}")
        time.sleep(0.05)


class Client:
    """A client with a persistent session, which remembers the latest message of each topic."""

    def __init__(self, name: str, address: str, filters: tuple[str, ...] = (), status: str = "") -> None:
        self.latest: dict[str, str] = {}
        self.ready = False
        self.filters = [(topic, 1) for topic in filters]
        self.status = status
        self.paho = mqtt.Client(client_id=f"pause-{name}", clean_session=False)
        self.paho.reconnect_delay_set(1, 1)
        self.paho.on_connect = lambda _client, _data, _flags, code: self.connected(code)
        self.paho.on_subscribe = lambda *_: setattr(self, "ready", True)
        self.paho.on_message = lambda _client, _data, m: self.latest.update({m.topic: m.payload.decode()})
        if status:
            self.paho.will_set(status, "offline", 1, True)
        host, port = address.split(":")
        self.paho.connect_async(host, int(port))
        self.paho.loop_start()
        wait(f"{name} connects", lambda: self.ready)

    def connected(self, code: int) -> None:
        if code != 0:
            return
        if self.status:
            self.paho.publish(self.status, "online", 1, True)
        if self.filters:
            self.paho.subscribe(self.filters)
        else:
            self.ready = True

    def unsubscribe(self) -> None:
        self.paho.on_unsubscribe = lambda *_: self.filters.clear()
        self.paho.unsubscribe([topic for topic, _ in self.filters])
        wait("the subscriptions end", lambda: not self.filters)

    def set_state(self, index: int, state: str) -> list[mqtt.MQTTMessageInfo]:
        report = json.dumps({"state": {"reported": {"bolt": state}}})
        return [
            self.paho.publish(f"pause/valves/{index}", state, 1, True),
            self.paho.publish(f"$aws/things/pause-lock-{index}/shadow/update", report, 1),
        ]


def states(watcher: Client) -> list[str]:
    valves = [payload for topic, payload in watcher.latest.copy().items() if topic.startswith("pause/valves/")]
    updates = [payload for topic, payload in watcher.latest.copy().items() if topic.startswith("$aws/")]
    return valves + [json.loads(payload)["state"]["reported"]["bolt"] for payload in updates]


def all_online(watcher: Client) -> bool:
    return all(watcher.latest.get(f"pause/status/{i}") == "online" for i in range(COUNT))


def main(pid: int, paused: str, other: str) -> None:
    accepted = tuple(f"$aws/things/pause-lock-{i}/shadow/update/accepted" for i in range(COUNT))
    watcher = Client("watcher", other, ("pause/#", *accepted))
    devices = [Client(f"device-{i}", paused, status=f"pause/status/{i}") for i in range(COUNT)]
    controllers = [Client(f"controller-{i}", paused) for i in range(COUNT)]
    wait("all devices are online", lambda: all_online(watcher))
    os.kill(pid, signal.SIGSTOP)
    try:
        for i, controller in enumerate(controllers):
            controller.paho.reconnect_delay_set(3600, 3600)  # its successor replaces it for good
            controller.set_state(i, "open")
        time.sleep(PAUSE_SECONDS)
        successors = [Client(f"controller-{i}", other) for i in range(COUNT)]
        sent = [info for i, successor in enumerate(successors) for info in successor.set_state(i, "closed")]
        wait("the new states are acknowledged", lambda: all(info.is_published() for info in sent))
        wait("the wills are published", lambda: not all_online(watcher))
    finally:
        os.kill(pid, signal.SIGCONT)
    wait("all devices are online again", lambda: all_online(watcher))
    probes = [device.paho.publish("pause/probe", "", 1) for device in devices]
    wait("the resumed node publishes", lambda: all(info.is_published() for info in probes))
    time.sleep(3)
    if states(watcher) != ["closed"] * 2 * COUNT or not all_online(watcher):
        sys.exit(f"after the pause, the latest messages are {watcher.latest}")
    watcher.unsubscribe()


main(int(sys.argv[1]), sys.argv[2], sys.argv[3])
