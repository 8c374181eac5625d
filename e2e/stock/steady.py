"""Paho devices and gateways that publish at a constant rate. Usage: steady.py HOST:PORT.

steady.txt gets a line "sent|acked GROUP NUMBER UNIX_MICROSECONDS" for each event. The number is also the reading's value.
"""

import itertools
import json
import os
import random
import socket
import sys
import threading
import time

import paho.mqtt.client as mqtt

ledger = os.open("steady.txt", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
numbers = itertools.count(1)


def microseconds() -> int:
    return time.time_ns() // 1000


class Publisher:
    """One persistent session, with Paho's default of 20 messages in flight."""

    def __init__(self, group: str, index: int) -> None:
        self.group = group
        self.name = f"stock-{group}-{index}"
        self.lock = threading.Lock()
        self.open: dict[int, int] = {}
        self.paho = mqtt.Client(client_id=self.name, clean_session=False)
        self.paho.reconnect_delay_set(1, 4)
        self.paho.on_socket_open = lambda _client, _data, s: s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.paho.on_publish = lambda _client, _data, packet: self.match(packet, 0)

    def record(self, event: str, number: int) -> None:
        os.write(ledger, f"{event} {self.group} {number} {microseconds()}\n".encode())

    def match(self, packet: int, number: int) -> None:
        """Pairs a publish with its acknowledgement, which can arrive before publish() returns."""
        with self.lock:
            if packet in self.open:
                self.record("acked", self.open.pop(packet) or number)
            else:
                self.open[packet] = number

    def run(self, devices: int, rate: float) -> None:
        host, port = sys.argv[1].split(":")
        self.paho.connect_async(host, int(port))
        self.paho.loop_start()
        due = time.monotonic()
        for device in itertools.cycle(range(devices)):
            due += random.uniform(0.5, 1.5) / rate
            time.sleep(max(0, due - time.monotonic()))
            number = next(numbers)
            payload = json.dumps({"timestamp": microseconds(), "sensors": {"number": number}})
            self.record("sent", number)
            self.match(self.paho.publish(f"devices/{self.name}-{device}/telemetry", payload, qos=1).mid, number)


if __name__ == "__main__":
    for i in range(6):
        threading.Thread(target=Publisher("gateways", i).run, args=(24, 6)).start()
    time.sleep(0.5)  # so that every node gets both kinds
    for i in range(18):
        threading.Thread(target=Publisher("devices", i).run, args=(1, 2)).start()
    threading.Event().wait()
