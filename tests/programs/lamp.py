"""A lamp for the tests of `twinboard test`. It is correct, unless its argument names a mistake."""

import json
import os
import signal
import sys
import time

from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion

MISTAKE = sys.argv[1]
client = Client(
    CallbackAPIVersion.VERSION2, "lamp-1", clean_session=MISTAKE == "subscribes-once"
)
connections = 0


def on_connect(*_: object) -> None:
    global connections
    connections += 1
    if connections == 1 or MISTAKE != "subscribes-once":
        client.subscribe("lamp/set", qos=1)
    if connections == 1 or MISTAKE != "online-once":
        client.publish("lamp/status", "online", qos=1, retain=True)
    if connections == 1 or MISTAKE != "state-once":
        client.publish("lamp/state", "on", qos=1, retain=True)


def on_disconnect(*_: object) -> None:
    if MISTAKE == "crashes":
        os._exit(1)


def on_message(_client: Client, _userdata: object, message: MQTTMessage) -> None:
    try:
        print(json.loads(message.payload))
    except ValueError:
        if MISTAKE == "trusts-payloads":
            raise


def on_stop(*_: object) -> None:
    if MISTAKE != "leaves-silently":
        client.publish("lamp/status", "offline", qos=1, retain=True).wait_for_publish(1)
    client.disconnect()
    client.loop_stop()
    sys.exit()


client.on_connect = on_connect
client.on_disconnect = on_disconnect
client.on_message = on_message
signal.signal(signal.SIGTERM, on_stop)
client.will_set("lamp/status", "offline", qos=1, retain=MISTAKE != "will-not-retained")
client.reconnect_delay_set(*((0, 0) if MISTAKE == "no-pause" else (1, 1)))
connect = client.connect if MISTAKE == "needs-broker" else client.connect_async
connect(
    "127.0.0.1",
    int(os.environ["MQTT_PORT"]),
    keepalive=0 if MISTAKE == "no-keep-alive" else 4,
)
client.loop_start()
while True:
    client.publish("lamp/temperature", "21")
    time.sleep(0.5)
    if MISTAKE == "stops-publishing" and connections and not client.is_connected():
        signal.pause()
