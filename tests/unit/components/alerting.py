"""A cluster with receivers of alerts, and its rendered files."""

from pathlib import Path
from typing import Any

import yaml

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster
from mesosctl.resources.types import File
from mesosctl.tasks.monitoring import service as monitoring_service

DEBIAN = make_typical_facts("debian")
LOGIN = {"username": "alerts", "password": "mail-s3cret 🔑"}
MAIL = {"to": ["ops@example.com"], "from": "alerts@example.com", "server": "smtp.example.com:587", **LOGIN}
PROXY = {
    "http": "http://plain.example.com:3128",
    "https": "http://tls.example.com:3128",
    "username": "anna",
    "password": "proxy-s3cret",
    "no_proxy": {"domains": ["corp.example"], "cidrs": ["192.168.0.0/16"]},
}


def inventory(alerts: Any, *, secure: bool = True, proxy: Any = None, **monitoring: Any) -> dict[str, Any]:
    """That of `init`, with two monitoring hosts."""
    document = yaml.safe_load(generate_inventory("c", parse_given_hosts(["m1=10.0.0.1", "p1=10.0.0.2"]), secure=secure))
    for host in document["hosts"].values():
        host["roles"] = [*host["roles"], "monitoring"]
    return document | {"monitoring": {"alerts": alerts, **monitoring}, "proxy": proxy}


def load(folder: Path, alerts: Any, **options: Any) -> Cluster:
    loaded = read_bytes(yaml.safe_dump(inventory(alerts, **options)).encode(), folder / "inventory.yaml")
    assert loaded.cluster, loaded.problems
    return loaded.cluster


def files(cluster: Cluster, host: str = "m1") -> dict[str, File]:
    resources = monitoring_service.resources(cluster, cluster.host(host), DEBIAN)
    return {item.path: item for item in resources if isinstance(item, File)}
