"""Pebble, Let's Encrypt's ACME server for tests, with a DNS server of its own: no name is looked up elsewhere."""

from __future__ import annotations

import functools
import json
import os
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path

from mesosctl.security import certificates
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_for_port


class Pebble:
    def __init__(self, folder: Path, address: str) -> None:
        self.folder, self.address = folder, address
        self.port, self.management_port, self.dns_port, self.dns_management_port = (free_port("") for _ in range(4))
        self.directory = f"https://{address}:{self.port}/dir"
        authority = certificates.create_ca("pebble", datetime.now(UTC))
        identity = certificates.issue_certificate(authority, (address,), datetime.now(UTC)).identity
        self.https_authority = authority.certificate
        (folder / "pebble.pem").write_text("".join(identity))

    def resolve(self, name: str, *addresses: str) -> None:
        self._tell_dns("clear-a", {"host": name})
        self._tell_dns("add-a", {"host": name, "addresses": addresses})

    @functools.cached_property
    def root(self) -> str:
        """The authority of the certificates that it issues."""
        context = ssl.create_default_context(cadata=self.https_authority)
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with opener.open(f"https://{self.address}:{self.management_port}/roots/0", timeout=60) as answer:
            return answer.read().decode()

    def count(self, text: str) -> int:
        """How often its log has a text."""
        return (self.folder / "pebble.log").read_text().count(text)

    def _tell_dns(self, path: str, body: object) -> None:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        opener.open(f"http://127.0.0.1:{self.dns_management_port}/{path}", json.dumps(body).encode(), 60).close()


@contextmanager
def running(folder: Path, http_port: int, address: str = "127.0.0.1", **options: object) -> Iterator[Pebble]:
    """It sends its challenges to `http_port`, and validates every order again."""
    pebble = Pebble(folder, address)
    configuration = {
        "listenAddress": f"{address}:{pebble.port}",
        "managementListenAddress": f"{address}:{pebble.management_port}",
        "certificate": str(folder / "pebble.pem"),
        "privateKey": str(folder / "pebble.pem"),
        "httpPort": http_port,
        **options,
    }
    (folder / "pebble.json").write_text(json.dumps({"pebble": configuration}))
    dns = f"127.0.0.1:{pebble.dns_port}"
    unused = [f"-{option}=" for option in ("http01", "https01", "tlsalpn01", "defaultIPv4", "defaultIPv6")]
    commands = (
        ["pebble-challtestsrv", f"-dns01={dns}", f"-management=127.0.0.1:{pebble.dns_management_port}", *unused],
        ["pebble", f"-config={folder}/pebble.json", f"-dnsserver={dns}"],
    )
    environment = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"}
    with ExitStack() as stack:
        processes = []
        for command in commands:
            log = stack.enter_context((folder / f"{command[0]}.log").open("w"))
            variables = {"PATH": os.environ["PATH"], **environment}
            processes.append(stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env=variables)))
            stack.callback(processes[-1].kill)
        listeners = [(address, pebble.port), (address, pebble.management_port)]
        listeners += [("127.0.0.1", pebble.dns_port), ("127.0.0.1", pebble.dns_management_port)]
        for listener_address, listener_port in listeners:
            wait_for_port(listener_port, listener_address)
        yield pebble
