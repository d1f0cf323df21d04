"""Hosts that an old release has configured with their names keep that configuration through every upgrade."""

import pytest

from mesosctl.tasks.safety_checks.oldest_release import OLDEST_RELEASE
from tests.cluster.control_machines import sh
from tests.cluster.labs import code_of
from tests.cluster.named_hosts import SLEEPER, agent_id, move, run, site, sleepers
from tests.cluster.sites import Site
from tests.helpers.waiting import eventually

__all__ = ["site"]  # fixtures

pytestmark = pytest.mark.slow

WITHOUT_ADDRESSES = "0.5.0"
"""The last release that configured hosts with their names."""


def command_of(site: Site, version: str) -> str:
    return f"PYTHONPATH={code_of(version, site.desk.folder)} python -m mesosctl"


def becomes_green(site: Site) -> None:
    eventually(lambda: ": green" in site.type("mesosctl status || true"), 180)


def test_a_working_cluster_of_names_keeps_its_tasks_and_follows_a_name_by_itself(site: Site) -> None:
    for host in ("h1", "h2"):  # a single agent that advertises loopback runs tasks too
        sh(site.lab, host, "echo 127.0.0.1 localhost >/etc/hosts")
    earlier, oldest = command_of(site, WITHOUT_ADDRESSES), command_of(site, OLDEST_RELEASE.version)
    site.write_inventory(masters=["h1"], slaves=["h2", "h3"])
    site.type(f"{earlier} hosts trust --yes && {earlier} bootstrap --yes && {earlier} start-cluster")
    run(site, {**SLEEPER, "instances": 2, "constraints": [["hostname", "UNIQUE"]]}, earlier)
    before = {host: (agent_id(site, host), sleepers(site, host)) for host in ("h2", "h3")}

    site.type(f"{oldest} upgrade --yes && {oldest} upgrade --finalize --yes")
    site.type("sed -i /^defaults:/d inventory.yaml && echo 'defaults: 3' >>inventory.yaml")
    site.type(f"{oldest} bootstrap --yes")
    site.type("mesosctl upgrade --yes && mesosctl status && mesosctl volume list && mesosctl app logs /sleeper")
    site.type("mesosctl bootstrap --yes")
    assert {host: (agent_id(site, host), sleepers(site, host)) for host in before} == before
    site.type("mesosctl verify && mesosctl plan")

    move(site, "h2", site.lab.host("h2").address)
    sh(site.lab, "h2", "systemctl restart mesos-agent")
    becomes_green(site)
    assert agent_id(site, "h2") == before["h2"][0]
