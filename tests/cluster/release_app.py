"""A web app that answers with its VERSION. Tasks run this file, so it needs only the standard library.

MODE is ok, crash, hang, slow:SECONDS, late:SECONDS (crashes then), one-port (opens only the first), or error (500).
"""

import os
import socketserver
import sys
import threading
import time
from contextlib import suppress


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        status = "500 Error" if os.environ["MODE"] == "error" else "200 OK"
        body = os.environ["VERSION"]
        with suppress(OSError):
            while self.rfile.readline().strip():
                pass
            self.wfile.write(f"HTTP/1.0 {status}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


def main() -> None:
    mode, _, seconds = os.environ["MODE"].partition(":")
    if mode == "crash":
        sys.exit("no module named shop")
    if mode in ("hang", "slow"):
        time.sleep(float(seconds or 3600))

    ports = os.environ["PORTS"].split(",")
    for port in ports[:1] if mode == "one-port" else ports:
        threading.Thread(
            target=Server((os.environ.get("BIND", ""), int(port)), Handler).serve_forever, daemon=True
        ).start()
    time.sleep(float(seconds) if mode == "late" else 3600)
    sys.exit("the connection pool is exhausted")


if __name__ == "__main__":
    main()
