"""A stand-in for a Docker registry on loopback, from which the engine pulls without TLS."""

import gzip
import hashlib
import io
import json
import os
import tarfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from mesosctl.runtime.docker.wrong_processor import HOST_ARCHITECTURE
from tests.integration.docker_engine import root_file_system

MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
_CHUNK_BYTES = 2**15
_TLS_HANDSHAKE = b"\x16"


class Registry(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.files: dict[str, bytes] = {"/v2/": b"{}"}
        self.requests = 0
        self.bytes_per_second: float | None = None
        """Limits the speed at which each layer is sent."""
        self.sends_layers, self.answers = threading.Event(), threading.Event()
        """Clear these to let downloads stall halfway, or to leave all requests unanswered."""
        self.sends_layers.set()
        self.answers.set()
        self._root = root_file_system(("sh", "sleep"))
        self._layer = gzip.compress(self._root, 1)

    def push(
        self, tag: str, megabytes: int = 0, architecture: str = HOST_ARCHITECTURE, *, is_compressible: bool = True
    ) -> str:
        """Publish a new image under a tag, and return its name. With `megabytes` it has a layer of its own."""
        filling = (bytes if is_compressible else os.urandom)(megabytes * 2**20)
        own = [_layer_with(tag.encode() + filling)] if megabytes else []
        layers = [self._layer, *(gzip.compress(layer, 1) for layer in own)]
        config = {
            "architecture": architecture,
            "os": "linux",
            "config": {"Labels": {"build": f"{self.server_port}-{len(self.files)}"}},
            "rootfs": {"type": "layers", "diff_ids": [_digest(layer) for layer in (self._root, *own)]},
        }
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": self._blob("container.image.v1+json", json.dumps(config).encode()),
            "layers": [self._blob("image.rootfs.diff.tar.gzip", layer) for layer in layers],
        }
        content = json.dumps(manifest).encode()
        self.files |= {f"/v2/web/manifests/{reference}": content for reference in (tag, _digest(content))}
        return f"127.0.0.1:{self.server_port}/web:{tag}"

    def _blob(self, kind: str, content: bytes) -> dict[str, object]:
        self.files[f"/v2/web/blobs/{_digest(content)}"] = content
        return {"mediaType": f"application/vnd.docker.{kind}", "size": len(content), "digest": _digest(content)}


class _Handler(BaseHTTPRequestHandler):
    server: Registry

    def handle(self) -> None:
        # containerd tries TLS first, and falls back to HTTP only if the answer has a status line.
        if self.rfile.peek().startswith(_TLS_HANDSHAKE):
            self.wfile.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        else:
            super().handle()

    def do_HEAD(self) -> bytes:
        self.server.requests += 1
        self.server.answers.wait()
        content = self.server.files.get(self.path, b"")
        self.send_response(200 if content else 404)
        self.send_header("Content-Type", MANIFEST if "/manifests/" in self.path else "application/octet-stream")
        self.send_header("Content-Length", str(len(content)))
        self.send_header("Docker-Content-Digest", _digest(content))
        self.end_headers()
        return content

    def do_GET(self) -> None:
        content = self.do_HEAD()
        # The engine hangs up when a pull is cancelled.
        with suppress(ConnectionError):
            for start in range(0, len(content), _CHUNK_BYTES):
                if start > len(content) / 2:
                    self.server.sends_layers.wait()
                if start and self.server.bytes_per_second:
                    time.sleep(_CHUNK_BYTES / self.server.bytes_per_second)
                self.wfile.write(content[start : start + _CHUNK_BYTES])

    def log_message(self, format: str, *args: object) -> None:
        pass


def _layer_with(content: bytes) -> bytes:
    archive, entry = io.BytesIO(), tarfile.TarInfo("release")
    # The file also serves as a program that no processor can execute.
    entry.size, entry.mode = len(content), 0o755
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


@contextmanager
def registry() -> Iterator[Registry]:
    with Registry() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.answers.set()
            server.sends_layers.set()
            server.shutdown()
