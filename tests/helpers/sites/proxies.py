"""Real proxies for tests: Squid, which asks for a password and intercepts TLS, and tinyproxy.

Neither asks a name server, and both reach only this machine.
"""

from __future__ import annotations

import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import BinaryIO

from mesosctl.model import ProxyUrl
from tests.helpers.ports import free_port
from tests.helpers.tiers import needs
from tests.helpers.waiting import wait_for_port

USER = "anna"
PASSWORD = "p@ss: /%&<'\"$"
OUTSIDE = "outside.test"
"""A name that only Squid resolves, to loopback."""
SQUID = """
http_port {address}:{port} ssl-bump tls-cert={folder}/ca.pem tls-key={folder}/ca.key generate-host-certificates=on
https_port {address}:{tls_port} tls-cert={folder}/proxy.pem tls-key={folder}/proxy.key
sslcrtd_program /usr/lib/squid/security_file_certgen
sslcrtd_children 1 startup=1
ssl_bump client-first all
tls_outgoing_options flags=DONT_VERIFY_PEER
sslproxy_cert_error allow all
auth_param basic program /usr/lib/squid/basic_ncsa_auth {folder}/passwords
acl known proxy_auth REQUIRED
acl served dstdomain -n {outside} .invalid
http_access deny !served
http_access allow known
http_access deny all
acl trial dstdomain -n .invalid
never_direct allow trial
hosts_file {folder}/hosts
dns_nameservers 127.0.0.1
cache deny all
cache_mem 0
pinger_enable off
visible_hostname squid.test
pid_filename none
netdb_filename none
cache_log {folder}/cache.log
access_log stdio:{folder}/access.log
shutdown_lifetime 0 seconds
"""


@dataclass(frozen=True)
class Squid:
    url: ProxyUrl
    tls_url: ProxyUrl
    """Where it speaks TLS itself, with a certificate of the same authority."""
    ca: Path
    log: Path


def certificate(folder: Path, name: str, *options: str) -> Path:
    """Makes NAME.pem and NAME.key: an authority, unless the options say otherwise."""
    key = ["-newkey", "rsa:2048", "-nodes", "-keyout", f"{name}.key"]
    command = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-days", "2", "-out", f"{name}.pem", *options]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)
    return folder / f"{name}.pem"


@contextmanager
def squid(address: str = "127.0.0.1") -> Iterator[Squid]:
    """Its folder is not pytest's, which Squid's own user could not enter."""
    with tempfile.TemporaryDirectory(prefix="squid-") as name:
        folder, port, tls_port = Path(name), free_port(address), free_port(address)
        ca = certificate(folder, "ca", "-addext", "keyUsage=keyCertSign")
        leaf = ["-addext", f"subjectAltName=IP:{address}", "-addext", "basicConstraints=CA:FALSE"]
        certificate(folder, "proxy", "-CA", "ca.pem", "-CAkey", "ca.key", *leaf)
        hashed = subprocess.check_output(["openssl", "passwd", "-apr1", "-stdin"], input=PASSWORD, text=True)
        (folder / "passwords").write_text(f"{USER}:{hashed}")
        (folder / "hosts").write_text(f"127.0.0.1 {OUTSIDE}\n")
        settings = SQUID.format(address=address, port=port, tls_port=tls_port, folder=folder, outside=OUTSIDE)
        (folder / "squid.conf").write_text(settings)
        if os.geteuid() == 0:  # only then does Squid switch to its own user
            for path in (folder, *folder.iterdir()):
                shutil.chown(path, "proxy")
        with running([needs.SQUID, "-N", "-n", f"test{port}", "-f", f"{folder}/squid.conf"], address, tls_port):
            yield Squid(
                ProxyUrl("http", address, port), ProxyUrl("https", address, tls_port), ca, folder / "access.log"
            )


@dataclass(frozen=True)
class Site:
    url: str
    folder: Path
    paths: list[str]
    """What was requested."""


@contextmanager
def site(folder: Path) -> Iterator[Site]:
    """Serves a folder over HTTPS on loopback, as OUTSIDE."""
    paths: list[str] = []

    class Handler(SimpleHTTPRequestHandler):
        def send_head(self) -> BinaryIO | None:
            paths.append(self.path)
            return super().send_head()

        def log_message(self, format: str, *args: object) -> None: ...

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate(folder, OUTSIDE), folder / f"{OUTSIDE}.key")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=str(folder))) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield Site(f"https://{OUTSIDE}:{server.server_address[1]}/", folder, paths)
        finally:
            server.shutdown()


@contextmanager
def tinyproxy(folder: Path, *settings: str) -> Iterator[ProxyUrl]:
    """It forbids every address."""
    port = free_port()
    (folder / "filter").write_text(".*\n")
    lines = [f"Port {port}", "Listen 127.0.0.1", f'Filter "{folder}/filter"', *settings]
    (folder / "tinyproxy.conf").write_text("".join(f"{line}\n" for line in lines))
    with running(["tinyproxy", "-d", "-c", f"{folder}/tinyproxy.conf"], "127.0.0.1", port):
        yield ProxyUrl("http", "127.0.0.1", port)


@contextmanager
def running(command: Sequence[str], address: str, port: int, stop_signal: int = signal.SIGTERM) -> Iterator[None]:
    """Run a server, and wait until it listens at this address and port."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            wait_for_port(port, address, process)
            yield
        finally:
            process.send_signal(stop_signal)
