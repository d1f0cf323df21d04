"""Hosts that are installed from a bundle."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from mesosctl.distribution.offline import requirements
from mesosctl.distribution.offline.contents import TargetSystem
from mesosctl.engine.limit import Limit
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.workflow import build_bootstrap_steps

SYSTEM = requirements.parse_system("debian:12", "x86_64")
ROCKY = requirements.parse_system("rocky:9", "x86_64")
STEPS = build_bootstrap_steps(Limit(hosts=(), stages=None))


def cluster(**changes: Any) -> Cluster:
    hosts = (
        Host(name="h1", address="10.0.0.1", roles=frozenset({Role.ZOOKEEPER, Role.MASTER}), zookeeper_id=1),
        Host(name="h2", address="10.0.0.2", roles=frozenset({Role.AGENT})),
    )
    return Cluster(**{"name": "demo", "hosts": hosts, "path": Path(), "state_dir": Path("state"), **changes})


class Looked:
    """A run over one fresh Debian 12 host, and the host's answer."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, host: str, *lines: str, system: TargetSystem = SYSTEM) -> None:
        from mesosctl.facts.answer import PrintedValues

        def ask_one(*arguments: object, **options: object) -> PrintedValues:
            answer = PrintedValues("n")
            for line in lines:
                answer.add_line(f"n {line}")
            return answer

        monkeypatch.setattr("mesosctl.operations.bundles.offline.ask_one", ask_one)
        self.cluster = cluster(distribution="preinstalled")
        self.facts = {host: requirements.make_fresh_host_facts(system)}
        self.alive = [self.cluster.host(host)]
        self.options = SimpleNamespace(host_timeout=1)

    def on_hosts(self, stage: str, hosts: list[Host], work: Any, **options: object) -> None:
        for host in hosts:
            work(host)
