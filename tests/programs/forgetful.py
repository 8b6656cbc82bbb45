"""A subscriber to `t` with QoS 2 that, like rumqttc 0.25, forgets its packet ids with each connection.

At a PUBREL with an unknown id, it closes the connection. Its argument may name another way:
`disconnect`, `reset` or `answer`. It needs no library, and reads only packets below 128 bytes.
"""

import os
import socket
import struct
import sys
import time

CONNACK, PUBLISH, PUBREL, SUBACK = 2, 3, 6, 9
CONNECT = b"\x10\x0f\x00\x04MQTT\x04\x00\x00\x3c\x00\x03sub"
SUBSCRIBE = b"\x82\x06\x00\x01\x00\x01t\x02"
WAY = sys.argv[1] if sys.argv[1:] else "close"


def serve(link: socket.socket) -> None:
    known = set()
    link.sendall(CONNECT)
    with link.makefile("rb") as packets:
        while len(head := packets.read(2)) == 2:
            kind, qos, body = head[0] >> 4, head[0] >> 1 & 3, packets.read(head[1])
            if kind == CONNACK and not body[0]:
                link.sendall(SUBSCRIBE)
            elif kind == SUBACK:
                print("subscribed", flush=True)
            elif kind == PUBLISH and qos == 1:
                link.sendall(b"\x40\x02" + body[3:5])
            elif kind == PUBLISH and qos == 2:
                known.add(body[3:5])
                link.sendall(b"\x50\x02" + body[3:5])
            elif kind == PUBREL and (body in known or WAY == "answer"):
                link.sendall(b"\x70\x02" + body)
            elif kind == PUBREL:
                print("hangs up", flush=True)
                break
    if WAY == "disconnect":
        link.sendall(b"\xe0\x00")
    elif WAY == "reset":
        link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


while True:
    try:
        address = ("127.0.0.1", int(os.environ["MQTT_PORT"]))
        with socket.create_connection(address) as connection:
            serve(connection)
    except OSError as error:
        print(error, file=sys.stderr)
    time.sleep(0.3)
