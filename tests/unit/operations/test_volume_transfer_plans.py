"""Which volume `volume export` and `import` choose, and when they refuse, for given reports of agents and Marathon."""

import json
from pathlib import Path

import pytest

from mesosctl.clients.residents import Residents, ResidentsUnsupported
from mesosctl.operations.storage import volume_transfer
from mesosctl.shared.marathon_model.answers.residents import MoveStage, Resident, SiteVolume, VolumeSite
from tests.unit.operations.every_operation import hosts, master, mesosctl
from tests.unit.operations.sample_volumes import agents, live, plain_tar, report, trashed

__all__ = ["agents", "hosts", "master", "mesosctl"]  # fixtures

pytestmark = pytest.mark.usefixtures("hosts")
IN_USE = live(used_by=("db.1",))


def site(volume):
    return VolumeSite(volume.host, "S1", (SiteVolume(volume.container_path, volume.id),))


def instance(volume, **fields):
    return Resident(id="db.1", app=volume.app, incarnation=1, stopped=False, site=site(volume), **fields)


@pytest.fixture
def marathon(monkeypatch):
    """Its instances. Without any it is of a release that cannot hold them."""
    instances = []

    def listed(_):
        if not instances:
            raise ResidentsUnsupported("this Marathon cannot stop a single instance", fix="mesosctl upgrade")
        return instances

    monkeypatch.setattr(Residents, "list", listed)
    return instances


@pytest.mark.parametrize(
    ("words", "chosen"),
    [("db --volume /var/log", live(name="var-log")), (live(number=2).id, live(number=2)), ("e1", trashed())],
)
def test_an_export_finds_its_volume(mesosctl, agents, marathon, words, chosen):
    report(agents, live(), live(name="var-log"), live(number=2), trashed())
    (volume,) = json.loads(mesosctl(f"volume export {words} db.tar -n -o json", 2).out)["volumes"]
    assert volume["path"] == chosen.path
    assert not Path("db.tar").exists()


@pytest.mark.parametrize(
    ("words", "volumes", "advice"),
    [
        ("db db.tar", [live(), live(number=2)], live(number=2).id),
        ("db db.tar --volume logs", [live()], "has no volume logs"),
        ("web db.tar", [live()], "no agent has a volume of web"),
        ("db db.tar", [IN_USE], "app scale /db 0\n  or add --no-stop"),
        ("db inventory.yaml", [live()], "is not a tar file"),
        ("db nowhere/db.tar", [live()], "the folder does not exist"),
    ],
)
def test_an_unsafe_or_ambiguous_export_is_refused(mesosctl, agents, marathon, words, volumes, advice):
    report(agents, *volumes)
    assert advice in mesosctl(f"volume export {words} -y", 4).err


def test_an_export_asks_before_it_stops_an_app(mesosctl, agents, marathon):
    report(agents, IN_USE)
    marathon.append(instance(IN_USE))
    assert "will be stopped" in mesosctl("volume export db db.tar", 64).out
    assert not json.loads(mesosctl("volume export db db.tar --no-stop -n -o json", 2).out)["consistent"]


def test_the_other_end_of_a_move_is_never_exported(mesosctl, agents, marathon):
    report(agents, live(number=2), IN_USE)
    marathon.append(instance(IN_USE, spare=site(live(number=2))))
    assert json.loads(mesosctl("volume export db db.tar -n -o json", 2).out)["volumes"][0]["id"] == IN_USE.id
    assert "is not the valid one" in mesosctl(f"volume export {live(number=2).id} db.tar -n", 4).err


@pytest.mark.parametrize(
    ("stage", "state"), [(MoveStage.RESERVED, "incomplete copy"), (MoveStage.SWITCHED, "outdated original")]
)
def test_the_list_says_which_end_of_a_move_does_not_count(mesosctl, agents, marathon, stage, state):
    valid, spare = live(), live(number=2)
    report(agents, valid, spare)
    marathon.append(instance(valid, move=stage, spare=site(spare)))
    done = mesosctl("volume list")
    assert [state in row for row in done.out.splitlines()] == [False, False, True]
    assert "A move is not finished" in done.err
    assert json.loads(mesosctl("volume list -o json").out)["spares"] == [spare.id]


def test_an_import_stops_no_app_for_a_damaged_file_or_during_another_command(mesosctl, agents, marathon):
    report(agents, IN_USE)
    marathon.append(instance(IN_USE))
    Path("db.tar").write_bytes(plain_tar()[: 2**20])
    assert "truncated" in mesosctl("volume import db db.tar -y", 4).err
    marathon[0] = instance(IN_USE, held_for="backup")
    assert "held stopped for backup" in mesosctl("volume import db db.tar -y", 4).err


def test_an_import_names_the_trash_that_it_may_cost_and_is_not_refused(mesosctl, agents, marathon):
    volume = live(trash_room=1000)
    report(agents, volume, trashed(app="/other", trash_room=1000))
    Path("db.tar").write_bytes(plain_tar())
    assert "mesosctl volume export e1 FILE" in " ".join(mesosctl("volume import db db.tar -n", 2).out.split())
    (entry,) = json.loads(mesosctl("volume import db db.tar -n -o json", 2).out)["endangered_trash"]
    assert entry["app"] == "/other"


def test_the_list_marks_a_volume_that_is_larger_than_its_size(mesosctl, agents):
    report(agents, live(used_bytes=64 * 2**20), live(number=2, used_bytes=2**30))
    done = mesosctl("volume list")
    assert ["!" in row for row in done.out.splitlines()] == [False, False, True]
    assert "larger than its size" in done.err
    listed = json.loads(mesosctl("volume list -o json").out)["volumes"]
    assert [volume["over_size"] for volume in listed] == [False, True]


@pytest.mark.parametrize(
    ("option", "exit_code", "problem"),
    [
        ("--volume logs", 4, "/db has no volume logs"),
        ("", 4, "/db has 2 volumes"),
        ("--volume data", 2, ""),
        ("--volume /var/log", 2, ""),
    ],
)
def test_an_import_checks_the_name_before_it_creates_volumes(
    mesosctl, agents, marathon, monkeypatch, option, exit_code, problem
):
    volumes = [{"containerPath": name, "mode": "RW", "persistent": {"size": 64}} for name in ("data", "var-log")]
    definition = {"id": "/db", "cmd": "true", "container": {"type": "MESOS", "volumes": volumes}}
    monkeypatch.setattr(volume_transfer, "_fetch_resident_definition", lambda *_: definition)
    other = live(app="/other")
    report(agents, other)
    marathon.append(instance(other))
    Path("db.tar").write_bytes(plain_tar())

    assert problem in mesosctl(f"volume import db db.tar {option} -n", exit_code).err
