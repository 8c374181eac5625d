"""A Paho device with the topics of Tasmota. Usage: device.py ADDRESS NAME USER PASSWORD CLIENT_ID.

It prints its acknowledged readings and its commands. With the client ID "random", it has a clean session and subscribes
with QoS 0. After SIGTERM, it waits for its last acknowledgement, and stays connected until it is killed.
"""

import json
import signal
import sys
import threading
import time
import uuid

import paho.mqtt.client as mqtt

address, name, user, password, client_id = sys.argv[1:]
clean = client_id == "random"
stopping = threading.Event()
acknowledged: set[int] = set()  # message IDs


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def on_connect(client: mqtt.Client, _data: object, _flags: object, code: int) -> None:
    if code == 0:
        client.subscribe(f"cmnd/{name}/#", 0 if clean else 1)
        client.publish(f"tele/{name}/LWT", "Online", qos=1, retain=True)
        client.publish("tele/forbidden/SENSOR", '{"Count":1}')


def on_publish(_client: object, _data: object, mid: int) -> None:
    acknowledged.add(mid)


def on_subscribe(*_: object) -> None:
    say("subscribed")


def on_message(_client: object, _data: object, message: mqtt.MQTTMessage) -> None:
    say(f"command {message.topic} {message.payload.decode()}")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    client = mqtt.Client(client_id=f"esp-{uuid.uuid4().hex[:8]}" if clean else client_id, clean_session=clean)
    client.username_pw_set(user, password)
    client.will_set(f"tele/{name}/LWT", "Offline", qos=1, retain=True)
    client.reconnect_delay_set(1, 2)
    client.on_connect = on_connect
    client.on_subscribe = on_subscribe
    client.on_message = on_message
    client.on_publish = on_publish
    host, port = address.split(":")
    client.connect(host, int(port))
    client.loop_start()
    count = 0
    while not stopping.wait(0.1):
        count += 1
        mid = client.publish(f"tele/{name}/SENSOR", json.dumps({"ENERGY": {"Count": count}}), qos=1).mid
        while mid not in acknowledged:
            time.sleep(0.01)
        say(f"acknowledged {count}")
    say("stopped")
    signal.pause()


main()
