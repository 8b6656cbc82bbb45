"""A lamp for the tests of `twinboard test`. It is correct, unless its argument names a mistake or a habit."""

import json
import os
import signal
import sys
import time

from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion

HABIT = sys.argv[1]
client = Client(
    CallbackAPIVersion.VERSION2, "lamp-1", clean_session=HABIT == "subscribes-once"
)
connections = 0
NAME = f"lamp-{os.getpid()}" if HABIT == "random-topics" else "lamp"


def on_connect(*_: object) -> None:
    global connections
    connections += 1
    if connections == 1 or HABIT != "subscribes-once":
        client.subscribe(f"{NAME}/set", qos=1)
    if connections == 1 or HABIT != "online-once":
        client.publish(f"{NAME}/status", "online", qos=1, retain=True)
    if connections == 1 or HABIT != "state-once":
        client.publish(f"{NAME}/state", "on", qos=1, retain=True)


def on_disconnect(*_: object) -> None:
    if HABIT in ("crashes", "gives-up"):
        os._exit(HABIT == "crashes")


def on_message(_client: Client, _userdata: object, message: MQTTMessage) -> None:
    if message.payload == b"off":
        client.publish(f"{NAME}/state", "off", qos=1, retain=True)
    try:
        print(json.loads(message.payload))
    except ValueError:
        if HABIT == "trusts-payloads":
            raise


def on_stop(*_: object) -> None:
    if HABIT != "leaves-silently":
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
client.will_set(f"{NAME}/status", "offline", qos=1, retain=HABIT != "will-not-retained")
client.reconnect_delay_set(*((0, 0) if HABIT == "no-pause" else (1, 1)))
connect = client.connect if HABIT == "needs-broker" else client.connect_async
connect(
    "127.0.0.1",
    int(os.environ["MQTT_PORT"]),
    keepalive=0 if HABIT == "no-keep-alive" else 4,
)
client.loop_start()
start = time.monotonic()
unsent = 0
while HABIT != "ends-later" or time.monotonic() < start + 9:
    unsent = 1 if HABIT == "crashes" else unsent + 1
    # While it connects, paho can send a PUBLISH ahead of its CONNECT.
    while unsent and client.is_connected():
        client.publish(f"{NAME}/temperature", "21", qos=1)
        unsent -= 1
    time.sleep(0.5)
    if HABIT == "stops-publishing" and connections and not client.is_connected():
        signal.pause()
