"""A lamp for the tests of `twinboard test`. It is correct, unless its arguments name mistakes or habits."""

import json
import os
import signal
import sys
import time

from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion

HABITS = set(sys.argv[1:])
client = Client(
    CallbackAPIVersion.VERSION2, "lamp-1", clean_session="subscribes-once" in HABITS
)
connections = 0
NAME = f"lamp-{os.getpid()}" if "random-topics" in HABITS else "lamp"


def on_connect(*_: object) -> None:
    global connections
    connections += 1
    if connections == 1 or "subscribes-once" not in HABITS:
        client.subscribe(f"{NAME}/set", qos=2 if "qos-2" in HABITS else 1)
    if connections == 1 or "online-once" not in HABITS:
        client.publish(f"{NAME}/status", "online", qos=1, retain=True)
    if connections == 1 or "state-once" not in HABITS:
        client.publish(f"{NAME}/state", "on", qos=1, retain=True)


def on_disconnect(*_: object) -> None:
    if HABITS & {"crashes", "gives-up"}:
        os._exit("crashes" in HABITS)


def on_message(_client: Client, _userdata: object, message: MQTTMessage) -> None:
    if message.payload == b"off":
        client.publish(f"{NAME}/state", "off", qos=1, retain=True)
    try:
        print(json.loads(message.payload))
    except ValueError:
        if "trusts-payloads" in HABITS:
            raise


def on_stop(*_: object) -> None:
    if "leaves-silently" not in HABITS:
        client.publish(
            f"{NAME}/status", "offline", qos=1, retain=True
        ).wait_for_publish(1)
    client.disconnect()
    client.loop_stop()
    sys.exit()


client.on_connect = on_connect
client.on_disconnect = on_disconnect
client.on_message = on_message
signal.signal(signal.SIGTERM, on_stop)
if "no-will" not in HABITS:
    client.will_set(
        f"{NAME}/status", "offline", qos=1, retain="will-not-retained" not in HABITS
    )
client.reconnect_delay_set(*((0, 0) if "no-pause" in HABITS else (1, 1)))
connect = client.connect if "needs-broker" in HABITS else client.connect_async
connect(
    "127.0.0.1",
    int(os.environ["MQTT_PORT"]),
    keepalive=0 if "no-keep-alive" in HABITS else 4,
)
client.loop_start()
while "ends-later" in HABITS and not connections:
    time.sleep(0.1)
start = time.monotonic()
unsent = 0
while "ends-later" not in HABITS or time.monotonic() < start + 9:
    unsent = 1 if "crashes" in HABITS else unsent + 1
    # While it connects, paho can send a PUBLISH ahead of its CONNECT.
    while unsent and client.is_connected():
        client.publish(f"{NAME}/temperature", "21", qos=1)
        unsent -= 1
    time.sleep(0.5)
    if "stops-publishing" in HABITS and connections and not client.is_connected():
        signal.pause()
