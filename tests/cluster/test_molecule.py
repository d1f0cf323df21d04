"""Every Molecule scenario of the Ansible roles."""

from __future__ import annotations

import os

import pytest

from tests.cluster.test_roles import ROLES, run

pytestmark = pytest.mark.slow
SCENARIOS = [(file.parents[2].name, file.parent.name) for file in sorted(ROLES.glob("*/molecule/*/molecule.yml"))]


@pytest.mark.parametrize(("role", "scenario"), SCENARIOS)
def test_scenario_passes(role, scenario):
    screen = run(["molecule", "test", "--scenario-name", scenario], ROLES / role, dict(os.environ))
    assert "Molecule executed 1 scenario (1 successful)" in screen
