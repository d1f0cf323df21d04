"""The proxies of a company, as real programs: a Squid for each kind of login, and the NTLM relay Cntlm.

Squid asks no name server, and connects only to `OUTSIDE`, which is this machine's loopback address.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from mesosctl.model import ProxyUrl
from tests.helpers.ports import free_port
from tests.helpers.sites.proxies import OUTSIDE, PASSWORD, USER, running
from tests.helpers.tiers import needs

MANUAL = Path(__file__).parents[3] / "docs/proxy.md"
SQUIDS = {
    "basic program /usr/lib/squid/basic_ncsa_auth {folder}/passwords": (
        "open",
        "basic",
        "filter",
        "closed",
        "selective",
    ),
    "ntlm program /usr/lib/squid/ntlm_fake_auth": ("ntlm",),
    "negotiate program /usr/lib/squid/negotiate_kerberos_auth -s GSS_C_NO_NAME": ("negotiate",),
}
"""The login method of each Squid, and the names of its ports.

`open` needs no login. `filter` answers everything with a page and status 200, and `closed` with status 403. `selective`
lets plain requests for `OUTSIDE` pass, and demands a login for everything else.
"""
SETTINGS = """
acl port_open myportname open
acl port_filter myportname filter
acl port_closed myportname closed
acl port_selective myportname selective
acl known proxy_auth REQUIRED
acl outside dstdomain -n {outside}
acl unknown_name dstdomain -n .invalid
acl git_port port 9418
http_access deny unknown_name git_port
deny_info 200:ERR_ACCESS_DENIED port_filter
http_access deny port_filter
http_access deny port_closed
http_access allow port_selective outside !CONNECT
http_access deny !port_open !known
http_access allow outside
http_access allow unknown_name
http_access deny all
never_direct allow unknown_name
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
class CompanySquid:
    urls: dict[str, ProxyUrl]
    """The address of each port in `SQUIDS`, by name."""
    log: Path
    """The log of the Squid with Basic authentication."""


@contextmanager
def run_squids(address: str = "127.0.0.1") -> Iterator[CompanySquid]:
    urls = {name: ProxyUrl("http", address, free_port(address)) for names in SQUIDS.values() for name in names}
    with ExitStack() as stack:
        logs = [
            stack.enter_context(_run_squid(login, {name: urls[name] for name in names}))
            for login, names in SQUIDS.items()
        ]
        yield CompanySquid(urls, logs[0])


@contextmanager
def _run_squid(login: str, urls: dict[str, ProxyUrl]) -> Iterator[Path]:
    """Run a Squid with this `auth_param` and these ports, and yield the path of its log."""
    # Squid's own user could not enter pytest's folder.
    with tempfile.TemporaryDirectory(prefix="squid-") as folder_name:
        folder = Path(folder_name)
        ports = "".join(f"http_port {url.host}:{url.port} name={name}\n" for name, url in urls.items())
        (folder / "squid.conf").write_text(
            f"{ports}auth_param {login}{SETTINGS}".format(folder=folder, outside=OUTSIDE)
        )
        hashed = subprocess.check_output(["openssl", "passwd", "-apr1", "-stdin"], input=PASSWORD, text=True)
        (folder / "passwords").write_text(f"{USER}:{hashed}")
        (folder / "hosts").write_text(f"127.0.0.1 {OUTSIDE}\n")
        if os.geteuid() == 0:  # only then does Squid switch to its own user
            for path in (folder, *folder.iterdir()):
                shutil.chown(path, "proxy")

        *_, last = urls.values()
        with running([needs.SQUID, "-N", "-n", f"test{last.port}", "-f", f"{folder}/squid.conf"], last.host, last.port):
            yield folder / "access.log"


@contextmanager
def run_cntlm(folder: Path, parent: ProxyUrl, address: str = "127.0.0.1") -> Iterator[ProxyUrl]:
    """Run Cntlm in front of `parent`, with the manual's cntlm.conf. It serves the /24 network around `address`."""
    port = free_port(address)
    hashes = subprocess.check_output(
        [needs.CNTLM, "-H", "-u", "alice", "-d", "CORP", "-c", os.devnull], input=b"secret\n"
    )
    # Squid's helper for tests cannot read NTLMv2, so the older NTLM takes its place.
    replacements = {
        "Auth": "Auth NTLM",
        "PassNTLMv2": "\n".join(re.findall(r"Pass(?:LM|NT) +\w+", hashes.decode())),
        "Proxy": f"Proxy {parent.host}:{parent.port}",
        "Listen": f"Listen {address}:{port}",
        "Allow": f"Allow {address.rpartition('.')[0]}.0/24",
    }
    recipe = re.search(r"^# /etc/cntlm.conf\n((?:\w.*\n)+)", MANUAL.read_text(), re.MULTILINE)
    assert recipe, "the manual has no cntlm.conf"
    lines = [replacements.get(line.split()[0], line.strip()) for line in recipe[1].splitlines()]
    settings = folder / f"cntlm-{port}.conf"
    settings.write_text("\n".join(lines) + "\n")

    with running([needs.CNTLM, "-f", "-c", str(settings)], address, port, stop_signal=signal.SIGKILL):
        yield ProxyUrl("http", address, port)


@contextmanager
def serve_mirror(folder: Path) -> Iterator[str]:
    """Serve a folder over plain HTTP on loopback, and yield its URL behind the proxy."""

    class Handler(SimpleHTTPRequestHandler):
        def log_message(self, format: str, *args: object) -> None: ...

    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=str(folder))) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://{OUTSIDE}:{server.server_address[1]}/"
        finally:
            server.shutdown()
