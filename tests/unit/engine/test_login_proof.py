"""After its packages have changed, a host must accept a new login before others of its kind get them."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.engine.run import ApplyingRun, Options
from mesosctl.engine.stage import StageRun
from mesosctl.facts import PackageFacts, make_typical_facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.program import APPLY
from mesosctl.resources.types import Packages
from mesosctl.transport import Completed, TransportError
from tests.helpers.toolkit.fake_hosts import FakeHosts

PYTHON = Packages(names=("python3.11",), manager="dnf")
OPENSSL = PackageFacts(upgraded=("openssl-libs",))
HOSTS = tuple(Host(name=f"a{n}", address=f"10.0.0.{n}", roles=frozenset({Role.AGENT})) for n in (1, 2, 3))


def install(
    hosts: FakeHosts, foreseen: PackageFacts, *, breaks: bool, parallel: int = 3
) -> tuple[ApplyingRun, list[str]]:
    """The run, and the host of each login."""
    logins: list[str] = []

    def connect(host: Host) -> Mock:
        logins.append(host.name)
        if breaks and host.name in hosts.written:
            raise TransportError("connection-lost", "sshd closed the connection", host=host.name)
        return Mock(**{"run.return_value": Completed(255, "OpenSSL version mismatch\n")})

    cluster = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=HOSTS)
    run = ApplyingRun(cluster, Mock(connect=connect), action="bootstrap", options=Options(parallel=parallel))
    for host in HOSTS:
        run.connection(host)
        run.facts[host.name] = replace(make_typical_facts("redhat"), packages=foreseen)
    logins.clear()
    StageRun(run=run, name="packages", resources=dict.fromkeys(run.facts, (PYTHON,)), mode=APPLY, is_last=False).apply()
    return run, logins


def test_one_login_follows_a_change_and_none_a_run_without(monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = FakeHosts(monkeypatch)
    run, logins = install(hosts, OPENSSL, breaks=False)
    assert (run.report.failures, sorted(logins)) == ({}, ["a1", "a2", "a3"])
    assert install(hosts, PackageFacts(), breaks=False)[1] == []


@pytest.mark.parametrize(
    ("foreseen", "parallel"), [(OPENSSL, 3), (PackageFacts(unforeseen=PYTHON.names), 3), (PackageFacts(), 1)]
)
def test_a_lost_login_spares_the_others(monkeypatch: pytest.MonkeyPatch, foreseen: PackageFacts, parallel: int) -> None:
    hosts = FakeHosts(monkeypatch)
    failures = install(hosts, foreseen, breaks=True, parallel=parallel)[0].report.failures
    assert [failure.cause for failure in failures.values()] == ["login-lost", "held-back", "held-back"]
    assert "sshd -t: OpenSSL version mismatch" in failures["a1"].message
    assert hosts.written == ["a1"]
