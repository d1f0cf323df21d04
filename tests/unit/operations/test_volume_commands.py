"""What `mesosctl volume` decides, and what other commands list before they delete, for given reports of agents."""

import dataclasses
import json
import subprocess
from pathlib import Path

import pytest

from mesosctl.cli.output.tasks_and_volumes import describe_trash_fate, format_released_volumes
from mesosctl.clients.trash import DeletedEntry, Holdings, Trash
from mesosctl.clients.volumes import Task
from mesosctl.errors import ExitCode
from mesosctl.facts.mesos import MesosFacts
from mesosctl.operations.backup.trees import RestoreLosses
from mesosctl.operations.recovery.orphaned_workloads import Losses
from mesosctl.operations.recovery.restore import RestorePlan
from mesosctl.operations.storage import kept_volumes
from mesosctl.operations.storage.fill_cost import Fill, FillCost, estimate
from mesosctl.resources.program import read_compact_script
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl
from tests.unit.operations.sample_volumes import UUID, agents, live, report, trashed

__all__ = ["agents", "hosts", "master", "mesosctl"]  # fixtures

pytestmark = pytest.mark.usefixtures("hosts")


def changes(agents):
    """Return what the agents were told to do, as (method, trash entry) or (method, trash entry, target's id)."""
    requested = []
    for method, arguments, _ in agents.method_calls:
        if method != "holdings":
            trashed_volume, *targets = arguments
            target_ids = [target if isinstance(target, str) else target.id for target in targets]
            requested.append((method, trashed_volume.entry, *target_ids))
    return requested


def unwrap(text):
    return " ".join(text.split())


@pytest.mark.parametrize(
    ("words", "volumes", "change"),
    [
        ("/db", [], ("claim", "e1", "db#data#")),
        ("e1 --to shop/db", [live()], ("claim", "e1", "shop_db#data#")),
        ("db --next", [live(host="a2")], ("claim", "e1", "db#data#")),
        ("db", [live(name="logs"), live(), live(number=2, host="a2")], ("restore", "e1", live().id)),
        ("db --replace", [live(empty=False)], ("restore", "e1", live().id)),
        ("e1 --to /copy", [live(), live("/copy", "files")], ("restore", "e1", live("/copy", "files").id)),
        (f"e1 --to {live(number=2).id}", [live(), live(number=2)], ("restore", "e1", live(number=2).id)),
    ],
)
def test_a_restore_finds_its_volume(mesosctl, agents, words, volumes, change):
    report(agents, trashed(), *volumes)
    mesosctl(f"volume restore {words} -n", ExitCode.CHANGES_PENDING)
    assert not changes(agents)
    mesosctl(f"volume restore {words} -y")
    assert changes(agents) == [change]


@pytest.mark.parametrize(
    ("words", "volumes", "advice"),
    [
        ("db", [live(empty=False)], "--replace"),
        ("db --replace", [live(used_by=("db.1",))], "app scale /db 0"),
        ("db", [live(host="a2")], "`mesosctl volume restore e1`, and apply its file"),
        ("db", [live(disk="/disks/b")], "on another disk"),
        ("db", [live(), live(number=2)], f"--to '{live(number=2).id}'"),
        ("db", [trashed("e2")], "e2 (data on a1)"),
        (f"e1 --to {live().id}", [], "no agent has a volume"),
    ],
)
def test_a_restore_that_is_unsafe_or_ambiguous_is_refused(mesosctl, agents, words, volumes, advice):
    report(agents, trashed(), *volumes)
    assert advice in mesosctl(f"volume restore {words} -y", ExitCode.REFUSED).err
    assert not changes(agents)


@pytest.mark.parametrize(("room", "is_promised"), [(None, True), (2**20, True), (0, False)])
def test_no_plan_promises_the_trash_of_a_disk_that_is_too_full(mesosctl, agents, room, is_promised):
    volume = live(empty=False, trash_room=room)
    report(agents, trashed(trash_room=room), volume)
    losses = Losses(volumes=(volume,), trash={"a1": "7days"}, too_full=() if volume.trash_keeps() else (volume.id,))
    plans = (
        mesosctl("volume restore db --replace -n", ExitCode.CHANGES_PENDING).out,
        mesosctl("volume restore db -y", ExitCode.REFUSED).err,
        *format_released_volumes(agents.holdings.return_value),
        *losses.describe_volumes(),
    )
    assert len(plans) == 4
    for plan in plans:
        assert ("go to the trash" in unwrap(plan)) == is_promised, plan
    assert ("may be deleted" in mesosctl("volume list").err) is not is_promised


@pytest.mark.parametrize(("room", "has_caveat"), [(None, False), (2**20, False), (0, True)])
def test_every_plan_has_a_caveat_for_the_trash_of_a_filling_disk(mesosctl, agents, room, has_caveat):
    disk = {"trash_room": 2**30, "room_until_filling": room, "trash_limit": 0.85}
    volume = live(empty=False, **disk)
    report(agents, trashed(**disk), volume)
    losses = Losses(volumes=(volume,), trash={"a1": "7days"}, trash_caveats={volume.id: volume.trash_caveat()})
    restore = RestorePlan(resumed=False, others=[], lost=RestoreLosses((), ()), cost=FillCost(replaced=[volume]))
    plans = (
        mesosctl("volume restore db --replace -n", ExitCode.CHANGES_PENDING).out,
        mesosctl("volume restore db -y", ExitCode.REFUSED).err,
        mesosctl("volume restore e1 --to other -n", ExitCode.CHANGES_PENDING).out,
        *format_released_volumes(agents.holdings.return_value),
        *losses.describe_volumes(),
        restore.trash_caveat("/db"),
    )
    assert len(plans) == 6
    for plan in plans:
        assert ("unless its disk gets 85% full" in unwrap(plan)) == has_caveat, plan


def test_imported_data_may_make_a_disk_a_filling_one():
    volume = live(trash_room=2**30, room_until_filling=1000, trash_limit=0.9)
    assert describe_trash_fate(volume, incoming_bytes=999) == "will go to the trash"
    assert describe_trash_fate(volume, incoming_bytes=1000) == "will go to the trash, unless its disk gets 90% full"


def test_the_list_reports_entries_that_were_deleted_early(mesosctl, agents):
    deleted = DeletedEntry("a1", "/db", id=live().id, entry="e1", deleted=0.0)
    agents.holdings.return_value = [Holdings("a1", deleted_early=(deleted,))]

    assert "/db: trashed volume e1 on a1 was deleted early" in mesosctl("volume list").err
    assert "deleted early" not in mesosctl("volume list other").err
    assert json.loads(mesosctl("volume list -o json").out)["deleted_early"] == [
        {"host": "a1", "app": "/db", "id": live().id, "entry": "e1", "deleted": "1970-01-01T00:00:00+00:00"}
    ]


@pytest.mark.parametrize(
    ("incoming", "fate"),
    [(1000, "will go to the trash"), (2**21, "may be deleted at once"), (None, "take more than 1.0 MB")],
)
def test_imported_data_count_against_the_room_for_the_trash(incoming, fate):
    assert fate in describe_trash_fate(live(trash_room=2**20), incoming_bytes=incoming)


@pytest.mark.parametrize(("saved_bytes", "is_kept"), [(400, True), (600, False)])
def test_all_volumes_that_a_restore_fills_count_against_the_room_for_the_trash(saved_bytes, is_kept):
    volumes = tuple(live(app, trash_room=1000) for app in ("/db", "/other"))
    fills = [Fill(size=saved_bytes, volume_id=volume.id) for volume in volumes]
    cost = estimate(fills, [Holdings("a1", volumes=volumes)])
    plan = RestorePlan(resumed=False, others=[], lost=RestoreLosses((), ()), cost=cost)
    assert plan.trash_keeps_replaced("/db") is is_kept


def test_a_purge_takes_only_what_it_names(mesosctl, agents):
    report(agents, live(), trashed(), trashed("e2"), trashed("e3", app="/other"))
    mesosctl("volume purge -y", ExitCode.USAGE)
    mesosctl("volume purge e3 nothing -y", ExitCode.FAILED)
    mesosctl("volume purge db e1 -y")
    assert changes(agents) == [("purge", "e1"), ("purge", "e2")]


def test_a_purge_deletes_nothing_if_one_entry_has_a_mount(mesosctl, agents):
    report(agents, trashed(), trashed("e2", mounts=("/trash/e2/my archive",)))
    for option in ("-n", "-y"):
        assert "umount '/trash/e2/my archive'" in mesosctl(f"volume purge --all {option}", ExitCode.REFUSED).err
    assert changes(agents) == []


def test_a_silent_agent_is_not_taken_for_an_empty_one(mesosctl, agents):
    report(agents, trashed(), silent=True)
    document = json.loads(mesosctl("volume list -o json", ExitCode.FAILED).out)
    assert len(document["volumes"]) == 1
    assert document["silent_agents"] == [{"host": "a2", "error": "no answer"}]

    for words in ("purge --all", "purge db", "restore db"):
        mesosctl(f"volume {words} -y", ExitCode.FAILED)
    mesosctl("volume purge e1 -y")
    assert changes(agents) == [("purge", "e1")]


DELETING = [
    "reset --data --yes-really demo",
    "remove a1 --delete-volumes -y",
    "replace a1 a2=192.0.2.9 --delete-volumes -n",
]


@pytest.mark.parametrize("line", DELETING)
def test_what_the_agent_reports_is_listed_before_it_is_deleted(mesosctl, hosts, agents, line):
    hosts["a1"].facts = dataclasses.replace(hosts["a1"].facts, running=frozenset({"mesos-agent"}))
    tasks = (Task("a1", "/unknown", "unknown.1", "marathon", "f"),)
    report(agents, live(), trashed(), live("/big", path="/disks/b"), tasks=tasks)
    screen = mesosctl(line, ExitCode.CHANGES_PENDING if line.endswith("-n") else ExitCode.OK).out
    assert "/unknown: 1 task on a1 will be killed" in screen
    assert f"/db: volume data on a1 will be deleted\n    {live().path}" in screen
    assert "/db: trashed volume e1 on a1 will be deleted" in screen
    assert "/big: volume data on a1 will stay on its disk" in screen


@pytest.mark.parametrize("line", ["remove a1 -y", "replace a1 a2=192.0.2.9 -n"])
def test_a_volume_that_does_not_move_stays_on_the_host_that_leaves(mesosctl, hosts, agents, line):
    hosts["a1"].facts = dataclasses.replace(hosts["a1"].facts, running=frozenset({"mesos-agent"}))
    report(agents, live(), trashed(), live("/big", path="/disks/b"))
    screen = mesosctl(line, ExitCode.CHANGES_PENDING if line.endswith("-n") else ExitCode.OK).out
    kept = f"/var/lib/mesos/agent/.mesosctl-kept-volumes/r/{live().id}"
    assert f"/db: volume data on a1 will stay on that host, in:\n    {kept}" in screen
    assert "/big: volume data on a1 will stay on that host, in:\n    /disks/b" in screen
    assert "volume data on a1 will be deleted" not in screen
    assert (f"/db: its data were left on a1, in {kept}" in screen) == line.endswith("-y")


def test_keeping_a_volume_overwrites_nothing_that_was_kept_before(tmp_path):
    guard = read_compact_script("resources/trees.sh")
    source = tmp_path / "volumes/roles/r/it's $mine"
    volume = dataclasses.replace(live(), path=str(source))
    (kept,) = kept_volumes.choose_kept([Holdings("a1", volumes=(volume,), work_dir=str(tmp_path))], moved=())
    (command,) = kept_volumes.build_step([kept]).resources(None, None, None)
    for rows in ("first", "second"):
        source.mkdir(parents=True)
        (source / "rows").write_text(rows)
        subprocess.run(["sh", "-c", f"{guard}{command.check} && {command.revert} && ! {command.check}"], check=True)

    folder = tmp_path / kept_volumes.FOLDER
    assert sorted(path.read_text() for path in folder.glob("r/*/rows")) == ["first", "second"]
    assert Path(kept.path, "rows").read_text() == "second"
    assert folder.stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize(("options", "deletes"), [("--data", True), ("", False)])
def test_the_work_dir_of_a_stopped_agent_is_listed(mesosctl, hosts, agents, options, deletes):
    on_disk = MesosFacts(tasks=(f"db.{UUID}",), volume_paths=(live().path,), trash_paths=(trashed().path,))
    hosts["a1"].facts = dataclasses.replace(hosts["a1"].facts, mesos=on_disk)
    screen = mesosctl(f"reset {options} --yes-really demo").out
    assert "/db: 1 task on a1 will be killed" in screen
    assert (live().path in screen) == deletes
    assert (trashed().path in screen) == deletes
    assert not agents.method_calls


def test_an_agent_without_a_trash_still_reports_its_volumes():
    disk = {"name": "disk", "scalar": {"value": 64}, "disk": {"persistence": {"id": live().id}}}
    state = {"reserved_resources_full": {"r": [disk]}}
    with serving(lambda _, path, __: (200, state) if path == "/state" else (404, b"")) as agent:
        trash = Trash(cluster(), lambda url: HttpClient(agent.url))
        [below], [beside] = trash.holdings_below(["/"]), trash.holdings_below(["/d"])
    assert [volume.path for volume in below.volumes] == [live().path]
    assert below.retention == 0
    assert below.error is None
    assert not beside.volumes
