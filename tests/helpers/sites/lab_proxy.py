"""A company's network for a lab: the hosts reach nothing outside but a proxy that asks for a login.

The proxy is tinyproxy on this machine's address in the lab's network, and serves only that network.
"""

from __future__ import annotations

import ipaddress
import os
import secrets
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from mesosctl.distribution.debian import find_mirrors
from mesosctl.lab import Lab
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually, is_listening

USER = "mesos"
PATIENCE = 60.0
"""Seconds until the proxy must listen."""
MIRRORS = sorted({str(urlsplit(url).hostname) for url in find_mirrors("debian")})
"""The servers of the lab hosts' packages. A proxy that cannot reach them passes its test only if they bypass it."""
SETTINGS = """\
Listen {address}
Port {port}
Allow {network}
BasicAuth {user} {password}
LogFile "{folder}/log"
LogLevel Connect
PidFile "{folder}/pid"
# The name with which mesosctl tries a login fails here, without a question to this machine's name server.
Upstream http {address}:{closed_port} ".invalid"
"""


@dataclass(frozen=True)
class LabProxy:
    address: str
    password: str
    folder: Path

    @property
    def url(self) -> str:
        """The address with the login."""
        return self.address.replace("//", f"//{USER}:{self.password}@")

    def requests(self) -> list[str]:
        """The first line of each request so far."""
        lines = (self.folder / "log").read_text().splitlines()
        return [line.partition("): ")[2] for line in lines if "Request (" in line]


def network_of(address: str) -> ipaddress.IPv4Network:
    return ipaddress.IPv4Interface(f"{address}/24").network


def cut_off(lab: Lab) -> None:
    """Reject all that the hosts and their containers send beyond the lab's network, until they reboot."""
    rule = f"-o eth0 ! -d {network_of(lab.hosts[0].address)} -j REJECT"
    chains = "OUTPUT DOCKER-USER"  # Docker puts its own rules first in FORWARD, but consults this chain before them
    script = f"iptables -N DOCKER-USER; for chain in {chains}; do iptables -I $chain {rule} || exit; done"
    for host in lab.hosts:
        done = lab.exec(host.name, ["sh", "-c", script])
        assert done.returncode == 0, done.stderr


def start(host_address: str, folder: Path) -> LabProxy:
    """Start a proxy for the network of that host. It runs until `stop`, also after this process has ended."""
    network = network_of(host_address)
    address = str(network.network_address + 1)
    port, password = free_port(address), secrets.token_hex(8)
    folder.mkdir(mode=0o700, exist_ok=True)
    (folder / "settings").write_text(
        SETTINGS.format(
            address=address,
            port=port,
            closed_port=free_port(address),
            network=network,
            user=USER,
            password=password,
            folder=folder,
        )
    )
    subprocess.run(["tinyproxy", "-c", str(folder / "settings")], check=True)
    eventually(
        lambda: (folder / "pid").exists() and is_listening(address, port),
        PATIENCE,
        explain=lambda: f"tinyproxy does not listen; see {folder / 'log'}",
    )
    return LabProxy(address=f"http://{address}:{port}/", password=password, folder=folder)


def stop(folder: Path) -> None:
    """Stop the proxy of that folder if it runs. After a reboot its process id may belong to another program."""
    with suppress(FileNotFoundError, ProcessLookupError):
        pid = int((folder / "pid").read_text())
        if str(folder / "settings") in Path(f"/proc/{pid}/cmdline").read_text():
            os.kill(pid, signal.SIGKILL)
        (folder / "pid").unlink()


@contextmanager
def running(host_address: str, folder: Path) -> Iterator[LabProxy]:
    try:
        yield start(host_address, folder)
    finally:
        stop(folder)


_UNAVAILABLE_PROXY = (
    "my $server = IO::Socket::INET->new(LocalAddr => shift, Listen => 64, ReuseAddr => 1) or die $@; exit if fork;"
    'close STDOUT; close STDERR; $SIG{PIPE} = "IGNORE"; $/ = "\\r\\n\\r\\n";'
    'while (my $client = $server->accept) { <$client>; print $client "HTTP/1.0 503 Unavailable$/"; close $client }'
)
"""A Perl program that answers every request with status 503. Its argument is the address to listen at."""


def stand_in(lab: Lab, host: str, address: str) -> None:
    """Let a lab host answer at one of its own addresses, `IP:PORT`, like a proxy that reaches nothing."""
    done = lab.exec(host, ["perl", "-MIO::Socket::INET", "-e", _UNAVAILABLE_PROXY, address])
    assert done.returncode == 0, done.stderr


def install_fake_proxy(lab: Lab, host: str, address: str) -> None:
    """Do the same as `stand_in`, but with the unit `fake-proxy`, which also starts after a reboot."""
    unit = (
        f"[Service]\nType=forking\nExecStart=/usr/bin/perl -MIO::Socket::INET /srv/fake-proxy.pl {address}\n"
        "[Install]\nWantedBy=multi-user.target\n"
    )
    script = (
        'printf %s "$0" >/srv/fake-proxy.pl && printf %s "$1" >/etc/systemd/system/fake-proxy.service && '
        "systemctl --quiet enable --now fake-proxy"
    )
    done = lab.exec(host, ["sh", "-c", script, _UNAVAILABLE_PROXY, unit])
    assert done.returncode == 0, done.stderr
