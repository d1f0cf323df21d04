"""The side of Marathon that the controllers of the ingress and the names follow, with tasks that a test chooses."""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import msgspec

from mesosctl.shared.marathon_model.answers.serving import IngressReport, RouteRevision, route_key
from mesosctl.shared.marathon_model.ingress import Upstream, compute_exposure

_WAIT_SECONDS = 5


class StandInMarathon(ThreadingHTTPServer):
    """Routes come from real definitions, through the code that Marathon uses."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.report = None
        """The last one of the ingress."""
        self._routes, self._revisions = {}, {}
        self._version, self._document, self._unchanged = 0, b"", {}
        self._published = threading.Condition()
        self.publish_routes()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def set_app(self, app, *ports_of_tasks, host="127.0.0.1"):
        """`ports_of_tasks`: for each task, its port, which serves all ports of the app; or its address."""
        addresses = [port if isinstance(port, tuple) else (host, port) for port in ports_of_tasks]
        upstreams = tuple(Upstream(f"{app.id}.{address}:{port}", address, port) for address, port in addresses)
        for route in compute_exposure(app).routes:
            key = route_key(app.id, route.index)
            self._routes[key] = msgspec.structs.replace(route, upstreams=upstreams)
            self._revisions[key] = RouteRevision(str(hash(route)), str(hash(upstreams)), probed=True)

    def alter_route(self, key, **fields):
        """To what no label can ask for."""
        self._routes[key] = msgspec.structs.replace(self._routes[key], **fields)

    def publish_routes(self):
        self.publish({"routes": list(self._routes.values()), "revisions": self._revisions})

    def publish(self, document, *, unchanged=None):
        """`unchanged` is the answer, but for its digest, to a controller that has the document."""
        with self._published:
            self._unchanged = unchanged or {}
            self._version += 1
            self._document = msgspec.json.encode({**document, "digest": str(self._version)})
            self._published.notify_all()

    def is_applied(self):
        """Whether the ingress has taken all routes and tasks, and has tried them."""
        return self.report is not None and self.report.revisions == self._revisions

    def answer_after(self, digest):
        with self._published:
            has_changed = self._published.wait_for(lambda: str(self._version) != digest, _WAIT_SECONDS)
            return self._document if has_changed else msgspec.json.encode({**self._unchanged, "digest": digest})

    def handle_error(self, request, client_address):
        """A controller that stops leaves its request behind."""

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        (digest,) = parse_qs(urlsplit(self.path).query).get("after", [""])
        body = self.server.answer_after(digest)
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.report = msgspec.json.decode(body, type=IngressReport)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *arguments):
        pass
