"""Everything that other programs on a bare host can notice of an installation, and of its reset, is declared.

This also finds what our packages do by themselves.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from mesosctl.lab import ImageKind, Release
from mesosctl.model import Role
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy
from tests.helpers.sites.host_differences import find_undeclared

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

ALL_ROLES = " ".join(role for role in Role if role is not Role.NAMES)  # every agent gets that one by itself
READ_STATE = Path(__file__).with_name("host_state.sh").read_text()
SETTINGS = {
    "monitoring": {"alerts": {"webhooks": ["http://127.0.0.1:9/"]}},  # Alertmanager runs only if it has a receiver
    "task_ports": {"private": "always"},
}


@pytest.mark.parametrize("release", Release)
def test_every_difference_is_declared(state_home, tmp_path, release):
    with (
        temporary_lab(release.value, 1, ImageKind.PLAIN, release) as lab,
        lab_proxy.running(lab.host("h1").address, tmp_path / "proxy") as proxy,
    ):
        lab_proxy.cut_off(lab)
        cluster = initialized(lab, {"h1": ALL_ROLES}, tmp_path / "inventory.yaml", "--domain", "*.apps.example")
        cluster.edit(lambda document: document.update(SETTINGS, proxy=proxy.url))

        def read_state(name):
            state = cluster.sh("h1", READ_STATE)
            (tmp_path / name).write_text(state)
            return set(state.splitlines())

        bare = read_state("bare")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        running = read_state("running")
        cluster.mesosctl("reset", "--data", "--yes-really", lab.name)
        reset = read_state("reset")

    assert "sysctl: net/ipv4/ip_forward:0" in bare - running
    assert find_undeclared(bare, running, after_reset=False) == []
    assert find_undeclared(bare, reset, after_reset=True) == []
