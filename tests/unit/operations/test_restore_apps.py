"""The decisions of `restore --app`. `tests/integration/volumes/test_restore_apps.py` carries them out."""

from dataclasses import replace
from functools import cache
from unittest.mock import MagicMock, Mock

import pytest
from msgspec import structs

from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Secret
from mesosctl.operations.backup import contents, saved_apps, sealed, secret_keys
from mesosctl.operations.backup.contents import Contents, SavedVolume
from mesosctl.operations.backup.saved_apps import SavedApp, SavedInstance
from mesosctl.operations.recovery.apps import comeback, refill, secrets
from mesosctl.operations.recovery.apps.operation import AppPlan, PreviousData, RestoreApps, RestoreAppsPlan
from mesosctl.operations.storage.volume_users import VolumeUsers
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import SafetyRefusal
from mesosctl.shared.marathon_model import parse_app
from mesosctl.shared.marathon_model.answers.residents import Resident, SiteVolume, VolumeSite
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS

LATEST = COMMITS["0.5.0"]
RELEASED_COST = 2**17
"""That of the recorded files. The other tests of this folder lower it."""
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
DB = {"id": "/db", "cmd": "run", "container": {"type": "MESOS", "volumes": [VOLUME]}}


@cache
def backup(name: str) -> Contents:
    path = recorded.FOLDER / LATEST / name
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sealed, "SCRYPT_COST", RELEASED_COST)
        return contents.read(sealed.read(path), Secret("test", recorded.PASSPHRASE), path)


def saved(id: str, hostname: str = "", path: str = "data") -> SavedInstance:
    volume = SavedVolume(app="/db", instance=id, path=path, id=f"db#{path}#{id}", host="h1")
    return SavedInstance(id=id, hostname=hostname, is_suspended=False, volumes=[volume])


def saved_app(*instances: SavedInstance) -> SavedApp:
    return SavedApp(spec=parse_app(DB), instances=instances, lacks_data=False)


def resident(id: str, **fields: object) -> Resident:
    site = VolumeSite("h1", "agent", (SiteVolume("data", f"db#data#{id}"),))
    return Resident(**{"id": id, "app": "/db", "incarnation": 1, "stopped": False, "site": site, **fields})


def stored(id: str) -> StoredVolume:
    return StoredVolume("h1", "/db", f"db#data#{id}", f"/volumes/{id}", "data", "marathon", 16.0)


def users_of(*residents: Resident, orphans: tuple[str, ...] = ()) -> VolumeUsers:
    return VolumeUsers([Holdings("h1", volumes=tuple(stored(own.id) for own in residents))], residents, orphans=orphans)


def targets(plan: refill.RefillPlan) -> dict[str, str | None]:
    return {item.saved.id: item.target and item.target.id for item in plan.assignments}


def refusals(plan: RestoreAppsPlan) -> list[str]:
    try:
        RestoreApps(data=Mock(), made=0, selection=["/"]).check(plan, Mock(accepted=Accepted()))
    except SafetyRefusal as refusal:
        return [problem.id for problem in refusal.refusals]
    return []


def test_a_group_selects_its_apps_and_their_secrets_open_with_the_backups_key():
    archive = backup("features.backup")
    (app,) = saved_apps.select(archive.data, (), ["shop"])
    assert not {"version", "versionInfo", "upgradeStrategy"} & app.definition.keys()
    assert list(comeback.find_secret_names(app.definition).values()) == ["shop/password"]
    assert secrets._decrypt_value(archive.data, "shop/password", secret_keys.extract_keys(archive))
    assert secrets._decrypt_value(archive.data, "shop/password", ["another key"]) is None
    with pytest.raises(RefusedError, match="no app or pod /sho,"):
        saved_apps.select(archive.data, (), ["/sho"])


def test_an_app_lacks_its_data_unless_the_backup_has_its_volumes():
    archive = backup("volumes.backup")
    apps = saved_apps.select(archive.data, archive.volumes[:1], ["/"])
    assert [(app.id, app.lacks_data, len(app.instances)) for app in apps] == [
        ("/reserved", False, 1),
        ("/switched", True, 0),
    ]


def test_data_go_to_their_own_instance_then_to_its_namesake_then_to_any():
    app = saved_app(saved("w", "db-3"), saved("x", "db-1"), saved("a", "db-0"), saved("y", "db-4"))
    users = users_of(resident("a", hostname="db-0"), resident("b", hostname="db-1"), resident("c", hostname="db-2"))
    plan = refill.plan_refill(app, DB, users, is_new=False)
    assert targets(plan) == {"a": "a", "x": "b", "w": "c", "y": None}


def test_a_running_instance_gets_the_data_before_a_suspended_one():
    plan = refill.plan_refill(
        saved_app(saved("x")), DB, users_of(resident("a", suspended=True), resident("b")), is_new=False
    )
    assert (targets(plan), plan.untouched) == ({"x": "b"}, [stored("a")])


def test_only_a_single_volume_may_have_another_name():
    app = saved_app(saved("x", path="old"))
    assert refill.plan_refill(app, DB, users_of(), is_new=False).names == {"old": "data"}
    two = {**DB, "container": {"type": "MESOS", "volumes": [VOLUME, {**VOLUME, "containerPath": "log"}]}}
    with pytest.raises(RefusedError, match="has no volume old"):
        refill.plan_refill(app, two, users_of(), is_new=False)


@pytest.mark.parametrize(
    ("users", "message"),
    [
        (users_of(resident("a", held_for="backup")), "held stopped for backup"),
        (users_of(resident("a", move="reserved")), "is moving"),
        (users_of(resident("a"), orphans=("db#data#a",)), "is orphaned"),
        (VolumeUsers((), marathon_error=MesosctlError("it cannot hold")), "it cannot hold"),
    ],
)
def test_an_instance_that_cannot_be_filled_now_is_refused(users, message):
    with pytest.raises(RefusedError, match=message):
        refill.plan_refill(saved_app(saved("a")), DB, users, is_new=False)


def test_an_orphaned_volume_is_never_filled():
    users = users_of(resident("a", suspended=True), orphans=("db#data#a",))
    plan = refill.plan_refill(saved_app(saved("a")), DB, users, is_new=False)
    assert (targets(plan), plan.stranded) == ({"a": None}, list(users.residents))


def test_giving_up_the_volume_of_a_lost_host_must_be_accepted():
    users = replace(users_of(resident("a")), holdings=())
    filling = refill.plan_refill(saved_app(saved("a")), DB, users, is_new=False)
    assert (targets(filling), filling.lost, filling.replacements) == ({"a": "a"}, list(users.residents), [])
    plan = RestoreAppsPlan(apps=[AppPlan(saved=saved_app(saved("a")), definition=DB, refill=filling)])
    assert refusals(plan) == ["lost-volumes"]


def test_an_app_counts_as_unfinished_only_until_it_has_run():
    waiting, never_run = (
        comeback.make_comeback(dict(DB), (), is_never_root=True).suspended_definition,
        resident("a", stopped=True),
    )
    assert comeback.is_unfinished(waiting, [never_run])
    assert not comeback.is_unfinished(waiting, [structs.replace(never_run, incarnation=2)])
    assert not comeback.is_unfinished({**waiting, "labels": {}}, [never_run])
    assert comeback.resume_comeback(waiting, {"instances": 3}).final_definition == {**DB, "instances": 3, "labels": {}}


@pytest.mark.parametrize(
    ("room", "place", "expected"), [(1000, "", []), (10, "", ["lost-volumes"]), (10, "/volumes/previous", [])]
)
def test_replaced_data_are_kept_or_their_loss_must_be_accepted(room, place, expected):
    previous = PreviousData(volume=replace(stored("a"), trash_room=room), place=place, incoming_bytes=100)
    assert refusals(RestoreAppsPlan(previous=[previous])) == expected


@pytest.mark.parametrize(("is_sent", "released"), [(False, ["a"]), (True, [])])
def test_after_a_failure_an_app_resumes_only_if_no_volume_may_have_changed(tmp_path, monkeypatch, is_sent, released):
    def fail(context, volume, chunks, **options):
        if is_sent:
            list(chunks)
        raise MesosctlError("the disk is full")

    app, client = saved_app(saved("a")), Mock(wait=lambda *_: resident("a", stopped=True))
    monkeypatch.setattr(refill, "Residents", lambda *_: client)
    monkeypatch.setattr(refill, "await_volume", lambda *_: stored("a"))
    monkeypatch.setattr("mesosctl.operations.backup.volumes.fill_volume", fail)
    streams = Mock(read=lambda number: (chunk for chunk in [b"rows"]))
    data = refill.SavedData(app.volumes, streams, hold_reason="")
    plan = refill.plan_refill(app, DB, users_of(resident("a")), is_new=False)

    with pytest.raises(MesosctlError, match="full"):
        refill.Refill(MagicMock(**{"cluster.state_dir": tmp_path}), plan, data).run()
    assert [call.args[0] for call in client.release.call_args_list] == released
