"""Three hosts with DNS names, whose addresses a test can change."""

import ipaddress
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.control_machines import sh
from tests.cluster.name_server import gateway
from tests.cluster.sites import Site, site_of
from tests.helpers.sites.site_table import Control, Downloads, Layout, Listing, Login

SLEEPER = {"id": "/sleeper", "cmd": "sleep 3600", "cpus": 0.1, "mem": 32}


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    layout = Layout(Listing.FULL_NAME, Control.BESIDE, Login.ROOT, Downloads.DIRECT)
    with site_of("entries", layout, 3, tmp_path) as named:
        yield named


def run(site: Site, app: dict[str, object], mesosctl: str = "mesosctl") -> None:
    site.desk.save("app.json", json.dumps(app))
    site.type(f"{mesosctl} app apply app.json")


def agent_id(site: Site, host: str) -> str:
    return sh(site.lab, host, "readlink /var/lib/mesos/agent/meta/slaves/latest")


def sleepers(site: Site, host: str) -> list[str]:
    return sh(site.lab, host, "pgrep -fx 'sleep 3600' || true").split()


def move(site: Site, host: str, old: str) -> str:
    """Give a host a new address, as a DHCP server that updates the name server would. Returns that address."""
    new = str(ipaddress.ip_address(old) + 50)
    network = f"ip address del {old}/24 dev eth0; ip address add {new}/24 dev eth0"
    sh(site.lab, host, f"{network}; ip route replace default via {gateway(site.lab)}")
    site.name_server.serve({**{other.name: other.address for other in site.lab.hosts}, host: new})
    return new
