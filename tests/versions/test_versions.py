"""The matrix: each subject in each system. Select with `-k`, as in `-k "acme and unstable"`."""

from __future__ import annotations

import sys

import pytest

from tests.versions.systems import SYSTEMS, System

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

SUBJECTS = {
    "ingress": ("tests/integration/test_ingress.py",),
    "names": ("tests/integration/test_names.py",),
    "acme": ("tests/integration/test_acme.py",),
}
"""The arguments of pytest for each."""


@pytest.mark.parametrize("subject", SUBJECTS)
@pytest.mark.parametrize("system", SYSTEMS, ids=lambda system: system.name)
def test_programs_of_the_system_pass_the_loopback_tests(system: System, subject: str) -> None:
    done = system.run(sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *SUBJECTS[subject], capture=True)
    assert done.returncode == 0, f"with {system.versions()}:\n{done.stdout}{done.stderr}"
