"""A cluster that is older than `OLDEST_RELEASE` is refused before any change, with the steps through that release."""

import io
import json
import tarfile
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.ansible.gate import advice_for_ansible
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.identity import ClusterRecord, IdentityFacts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.facts.runtime import InstalledRuntime
from mesosctl.operations.backup.volumes import BackUpWithVolumes
from mesosctl.operations.base import Operation
from mesosctl.problems.refusals import refuse
from mesosctl.support.releases import OLDEST_RELEASE
from mesosctl.tasks.mesos.package import CURRENT, HOME, MARATHON_RELEASE
from mesosctl.tasks.safety_checks.oldest_release import find_refusals
from tests.helpers.releases import COMMITS
from tests.unit.operations.every_operation import (
    OPERATIONS,
    changes_through,
    cluster,
    control_machine,
    hosts,
    master,
    mesosctl,
    prepare,
)

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

MASTER = replace(
    make_typical_facts("debian"),
    enabled=frozenset({"mesos-master"}),
    mesos=MesosFacts(installed_services=frozenset({"mesos-master"})),
)


def with_runtime(facts, version, *, former="", link=CURRENT):
    name = f"{version}-aaaaaaaa"
    runtime = InstalledRuntime(
        name=name, sha256="a" * 64, sources="", libraries=frozenset(), missing_file="", former_name=former
    )
    releases = frozenset({(link, "a" * 64), (f"{HOME}/{name}", "a" * 64)})
    return replace(facts, enabled=MASTER.enabled, releases=releases, runtimes={link: runtime})


def with_id(facts, id):
    return replace(facts, identity=IdentityFacts(record=ClusterRecord(id=id, name="demo", servers=(), addresses=())))


def reasons(facts, **settings):
    return [problem.text.partition(", and ")[0] for problem in find_refusals(replace(cluster(), **settings), facts)]


def test_the_constant_names_a_release():
    assert COMMITS[OLDEST_RELEASE.version] == OLDEST_RELEASE.commit


@pytest.mark.parametrize("line", [*OPERATIONS, "plan", "bootstrap -y --limit a1 --accept old-release"])
def test_every_operation_is_refused_before_any_change(line, mesosctl, hosts, master):
    prepare(line)
    hosts["m2"].facts = with_runtime(hosts["m2"].facts, "0.11.0")
    before = control_machine()
    assert "[old-release]" in mesosctl(line, ExitCode.REFUSED).err
    assert (control_machine(), hosts.written, changes_through(master), hosts.locked) == (before, [], [], [])


def test_only_a_backup_is_exempt():
    assert [each for each in Operation.__subclasses__() if each.works_on_old_clusters] == [BackUpWithVolumes]


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        (with_runtime(MASTER, "0.9.0"), "the cluster runs version 0.9.0 (on m1)"),
        (
            with_runtime(MASTER, "0.12.0", former="0.11.0-bbbbbbbb"),
            "the cluster can still be rolled back to version 0.11.0 (on m1)",
        ),
        (MASTER, "the release that has set up m1 kept no record of the cluster"),
        (with_id(MASTER, ""), "the release that has set up m1 kept no record of the cluster"),
    ],
)
def test_the_refusal_says_what_is_old(cli, facts, reason):
    assert reasons({"m1": facts}) == [reason]


@pytest.mark.parametrize(
    "facts",
    [
        pytest.param(make_typical_facts("debian"), id="new host, or somebody else's installation"),
        pytest.param(replace(with_runtime(MASTER, "0.11.0"), enabled=frozenset()), id="files without services"),
        pytest.param(with_runtime(MASTER, "0.12.0"), id="oldest release"),
        pytest.param(with_runtime(MASTER, "0.13.0", former="0.12.0-bbbbbbbb"), id="upgraded from it"),
        pytest.param(with_id(MASTER, "3f9c"), id="Apache Mesos, or a first run that has not stored the record"),
    ],
)
def test_other_hosts_are_not_old(cli, facts):
    assert reasons({"m1": facts}) == []


@pytest.mark.parametrize(("version", "count"), [("0.11.0", 1), ("0.12.0", 0)])
def test_beside_apache_mesos_the_bundled_marathon_counts(cli, version, count):
    facts = with_runtime(with_runtime(MASTER, "0.9.0"), version, link=MARATHON_RELEASE)
    assert len(reasons({"m1": facts}, distribution="preinstalled")) == count


@pytest.mark.parametrize(
    ("program", "version", "ids"),
    [("mesosctl.runtime", "0.11.0", ["old-tarball"]), ("mesosctl.runtime", "0.12.0", []), ("ELF", "0.11.0", [])],
)
def test_the_runtime_in_a_tarball_must_not_be_old(cli, program, version, ids):
    path = Path("mesos.tar.gz").absolute()
    files = {"m/sbin/mesos-master": program, "m/mesosctl/__init__.py": f'__version__ = "{version}"\n'}
    with tarfile.open(path, "w:gz") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text.encode()))
    inventory = Path("inventory.yaml")
    inventory.write_text(f"{inventory.read_text()}distribution: {{tarball: {path}, sha256: {'a' * 64}}}\n")
    assert [problem.id for problem in find_refusals(cluster(), {})] == ids


@pytest.mark.parametrize(
    ("origin", "url"),
    [
        ({"url": "https://git.example/m.git", "vcs_info": {}}, "git+https://git.example/m.git"),
        ({"url": "file:///src/m", "dir_info": {}}, "git+file://localhost/src/m"),
        ({"url": "file:///m.whl", "archive_info": {}}, "git+URL_OF_THE_REPOSITORY"),
    ],
)
def test_the_steps_name_the_repository_and_the_inventory(cli, monkeypatch, origin, url):
    left_by_a_build, installed = Mock(read_text=lambda _: None), Mock(read_text=lambda _: json.dumps(origin))
    monkeypatch.setattr("importlib.metadata.distributions", lambda name: [left_by_a_build, installed])
    [problem] = find_refusals(replace(cluster(), path=Path("my shop.yaml")), {"m1": with_runtime(MASTER, "0.11.0")})
    assert [line.strip() for line in problem.fix.splitlines()[1:]] == [
        f"pipx install --suffix=-0.12.0 {url}@506f8c269",
        "mesosctl-0.12.0 explain docs/reference/earlier-releases.md",
        "mesosctl-0.12.0 upgrade -i 'my shop.yaml'",
        "mesosctl-0.12.0 upgrade --finalize -i 'my shop.yaml'",
        "mesosctl-0.12.0 bootstrap -i 'my shop.yaml'",
    ]

    with pytest.raises(RefusedError) as refusal, advice_for_ansible():
        refuse([problem])
    assert f"ansible-galaxy collection install --force {url},506f8c269" in str(refusal.value)
    assert "mesosctl-0.12.0" not in str(refusal.value)
