"""A ProxyCommand with a round trip: `far_link.py ADDRESS PORT SECONDS`. It limits no bandwidth and loses nothing.

Not every kernel has netem. It imports only the standard library, because it starts for every connection.
"""

import os
import queue
import socket
import sys
import threading
import time


def relay(source: int, target: int, delay: float) -> None:
    """Copy between descriptors until the source ends. Data that follow each other are under way at the same time."""
    under_way: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def read() -> None:
        try:
            while data := os.read(source, 2**16):
                under_way.put((time.monotonic() + delay, data))
        finally:
            under_way.put((0, b""))

    threading.Thread(target=read, daemon=True).start()
    for due, data in iter(under_way.get, (0, b"")):
        time.sleep(max(0, due - time.monotonic()))
        written = 0
        while written < len(data):
            written += os.write(target, data[written:])


def main(address: str, port: int, round_trip: float) -> None:
    time.sleep(round_trip)  # TCP's handshake
    connection = socket.create_connection((address, port))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send() -> None:
        relay(0, connection.fileno(), round_trip / 2)
        connection.shutdown(socket.SHUT_WR)

    threading.Thread(target=send, daemon=True).start()
    relay(connection.fileno(), 1, round_trip / 2)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]))
