"""A mesosctl that is older than the cluster's runtime installs its own version only with `--accept downgrade`."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.tasks.mesos.package import CURRENT, HOME
from mesosctl.tasks.safety_checks import downgrade
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.snapshots import set_up_once


@pytest.fixture
def hosts(cli, monkeypatch):
    monkeypatch.setattr(downgrade, "__version__", "0.98.0")
    hosts = FakeHosts(monkeypatch)
    set_up_once(__name__, Path.cwd(), hosts, lambda: cli("bootstrap -y"))
    return hosts


def install(host, version, *, unused="0.1.0"):
    releases = {CURRENT: "a" * 64, f"{HOME}/{version}-aaaaaaaa": "a" * 64, f"{HOME}/{unused}-bbbbbbbb": "b" * 64}
    host.facts = replace(host.facts, releases=frozenset(releases.items()))


@pytest.mark.parametrize("command", ["bootstrap -y", "bootstrap -y --limit a1", "bootstrap -y --limit packages"])
@pytest.mark.parametrize("version", ["0.98.1", "0.100.0", "1.0.0rc1"])
def test_a_newer_runtime_on_one_server_needs_consent(cli, hosts, command, version):
    install(hosts["m2"], version)
    refusal = cli(command, ExitCode.REFUSED).err
    assert f"runs version {version} (on m2)" in refusal
    assert hosts.written == []
    cli(f"{command} --accept downgrade")


@pytest.mark.parametrize("version", ["0.97.0", "0.98.0"])
def test_a_newer_release_that_is_not_in_use_does_not_count(cli, hosts, version):
    install(hosts["m2"], version, unused="0.99.0")
    assert "downgrade" not in cli("bootstrap -y").err


@pytest.mark.parametrize(
    ("own", "installed", "code"), [("0.100.0", "0.99.0", ExitCode.OK), ("0.99.0", "0.100.0", ExitCode.REFUSED)]
)
def test_versions_are_compared_as_numbers(cli, hosts, monkeypatch, own, installed, code):
    monkeypatch.setattr(downgrade, "__version__", own)
    install(hosts["m2"], installed)
    assert ("downgrade" in cli("bootstrap -y", code).err) == (code == ExitCode.REFUSED)


def test_the_newest_of_several_versions_is_recommended(cli, hosts):
    install(hosts["m1"], "0.99.0")
    install(hosts["m2"], "0.100.0")
    assert "install mesosctl 0.100.0" in cli("bootstrap -y", ExitCode.REFUSED).err


def test_an_older_mesosctl_does_not_finalize(cli, hosts):
    install(hosts["m2"], "0.98.1")
    assert "install mesosctl 0.98.1" in cli("upgrade --finalize -y", ExitCode.REFUSED).err
    assert hosts.written == []
