"""Every Molecule scenario of the Ansible roles."""

import os

import pytest

from tests.cluster.playbooks import ROLES, run

IN_THE_GATE = ("mesos_names", "default")
"""This scenario makes a whole cluster, and checks that it has passwords, TLS, and tasks that are not root."""


def scenarios():
    for file in sorted(ROLES.glob("*/molecule/*/molecule.yml")):
        names = file.parents[2].name, file.parent.name
        yield pytest.param(*names, marks=pytest.mark.hosts if names == IN_THE_GATE else pytest.mark.slow)


@pytest.mark.parametrize(("role", "scenario"), list(scenarios()))
def test_scenario_passes(role, scenario):
    screen = run(["molecule", "test", "--scenario-name", scenario], ROLES / role, dict(os.environ))
    assert "Molecule executed 1 scenario (1 successful)" in screen
    assert "Unable to parse" not in screen
    assert "Failed to parse" not in screen
    assert "without a password" not in " ".join(screen.split())
