"""The name server of a site."""

import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

from mesosctl.lab import Lab
from mesosctl.lab.machine import read_usable_resolv_conf
from tests.helpers.sites.lab_proxy import network_of
from tests.helpers.waiting import wait_for_port

DOMAIN = "site.test"


def gateway(lab: Lab) -> str:
    """This machine's address in the lab's network."""
    return str(network_of(lab.hosts[0].address).network_address + 1)


class NameServer:
    """unbound on this machine's address in the lab's network. It knows the site's names.

    If it `forwards`, it asks the lab's usual name servers for all other names.
    """

    def __init__(self, lab: Lab, folder: Path, *, forwards: bool) -> None:
        self._address = gateway(lab)
        self._settings = folder / "unbound.conf"
        self._forwards = forwards
        self._process: subprocess.Popen[bytes] | None = None
        self.resolv_conf = f"nameserver {self._address}\nsearch {DOMAIN}\n"

    def serve(self, addresses: Mapping[str, str]) -> None:
        """From now on, answer with these addresses of short names."""
        self.stop()
        settings = [
            f"interface: {self._address}",
            "access-control: 0.0.0.0/0 allow",  # Docker masquerades the questions of this machine
            'username: ""',
            'chroot: ""',
            'pidfile: ""',
            "use-syslog: no",
            "verbosity: 0",
            'module-config: "iterator"',
            f'local-zone: "{DOMAIN}." static',
        ]
        for name, address in addresses.items():
            settings.append(f'local-data: "{name}.{DOMAIN}. 1 A {address}"')
            settings.append(f'local-data-ptr: "{address} {name}.{DOMAIN}"')
        if self._forwards:
            usual = re.findall(r"^nameserver (\S+)", read_usable_resolv_conf(), re.MULTILINE)
            settings += ["forward-zone:", 'name: "."', *(f"forward-addr: {server}" for server in usual)]
        else:
            settings.append('local-zone: "." static')
        self._settings.write_text("server:\n" + "".join(f"  {line}\n" for line in settings))

        self._process = subprocess.Popen(["unbound", "-d", "-c", self._settings])
        wait_for_port(53, self._address, self._process)

    def stop(self) -> None:
        if self._process:
            self._process.terminate()
            self._process.wait()
