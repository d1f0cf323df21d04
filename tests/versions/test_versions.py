"""The matrix: each subject in each system. Select with `-k`, as in `-k "acme and unstable"`."""

import re
import sys

import pytest

from tests.versions.systems import NEWEST_DOCKER, REPOSITORY, SYSTEMS, System

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

SUBJECTS = {
    "ingress": "test_ingress*.py",
    "names": "test_name*.py",
    "acme": "test_acme.py",
    "filter": "test_task_port_rules.py",
}
"""Their files in tests/integration."""
WITHOUT_COMPILERS = "not TestMatrix or glibc or busybox"
"""The other clients of the names' tests are compiled, or need Java."""
MATRIX = [
    pytest.param(system, subject, id=f"{system.name}-{subject}")
    for system in SYSTEMS
    for subject in SUBJECTS
    if system.name != "old-dehydrated" or subject == "acme"  # its other programs are those of debian13
]


def assert_all_pass(system: System, *arguments: str) -> None:
    """Run pytest in a system. A skipped test is a failure, because nothing else would report it."""
    done = system.run(sys.executable, "-m", "pytest", "-q", "-ra", "-p", "no:cacheprovider", *arguments, capture=True)
    assert done.returncode == 0, f"with {system.versions()}:\n{done.stdout}{done.stderr}"

    skipped = re.findall(r"^SKIPPED .*", done.stdout, re.MULTILINE)
    assert not skipped, "\n".join([f"{system.name} lacks what some tests need:", *skipped])


@pytest.mark.parametrize(("system", "subject"), MATRIX)
def test_programs_of_the_system_pass_the_loopback_tests(system: System, subject: str) -> None:
    files = sorted(map(str, (REPOSITORY / "tests/integration").rglob(SUBJECTS[subject])))
    assert files
    assert_all_pass(system, "-k", WITHOUT_COMPILERS, *files)


def test_the_newest_docker_works_with_both_image_stores() -> None:
    assert_all_pass(NEWEST_DOCKER, "tests/versions/image_stores.py")
