"""What `restore --app` stops, fills, creates and refuses, on a fake Marathon with fake agents."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest
from msgspec import structs

from mesosctl.clients.residents import ResidentCrashing, ResidentTimeout
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.backup import saved_apps, volumes
from mesosctl.operations.backup.contents import Data, SavedVolume
from mesosctl.operations.backup.saved_apps import SavedApp, SavedInstance
from mesosctl.operations.recovery.apps import comeback, operation, refill, secrets
from mesosctl.operations.recovery.apps.comeback import Obstacle
from mesosctl.operations.recovery.apps.secrets import ComparedSecret, SecretState
from mesosctl.operations.storage.volume_users import VolumeUsers
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import SafetyRefusal
from mesosctl.shared.marathon_model import parse_app
from mesosctl.shared.marathon_model.answers.residents import (
    LOST_VOLUME_HOLD,
    LostVolume,
    Resident,
    SiteVolume,
    VolumeSite,
)
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding, Verdict

VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
DB = {"id": "/db", "cmd": "run", "instances": 2, "container": {"type": "MESOS", "volumes": [VOLUME]}}
BACKED_UP_AT = 1000.0
SIZE = 100
HOSTS = tuple(Host(name=f"h{n}", address=f"192.0.2.{n}", roles=frozenset({Role.AGENT})) for n in (1, 2))


def make_site(volume_id, host="h1"):
    return VolumeSite(host, "agent", (SiteVolume("data", volume_id),))


def make_stored(volume_id, host="h1", **fields):
    return StoredVolume(host, "/db", volume_id, f"/volumes/{volume_id}", "data", "marathon", 16.0, **fields)


class FakeCluster:
    """Marathon, its API for instances with volumes, and the agents. `steps` lists what has been done to them.

    The backup has the app /db with the instances a and b. The cluster is empty until `deploy` is called.
    """

    def __init__(self, state_dir):
        self.context = MagicMock(accepted=Accepted(), facts={})
        self.context.cluster = Cluster(name="c", path=Path("i"), state_dir=state_dir, hosts=HOSTS)
        self.apps, self.instances, self.steps = {}, {}, []
        self.volumes, self.trash, self.losses, self.orphans = [], [], [], []
        self.silent_hosts, self.verdict, self.has_room = set(), Verdict(), True
        self.back_up(DB)

    def back_up(self, definition, ids=("a", "b")):
        instances = []
        for number, id in enumerate(ids):
            volume = SavedVolume(app="/db", instance=id, path="data", id=f"saved-{id}", host="h1")
            instances.append(SavedInstance(id=id, hostname=f"db-{number}", is_suspended=False, volumes=[volume]))
        self.saved = SavedApp(spec=parse_app(definition), instances=instances, lacks_data=not ids)

    def select_apps(self, data, saved_volumes, selection):
        return [self.saved if saved_volumes else replace(self.saved, instances=[], lacks_data=True)]

    def deploy(self, **fields):
        """Run the instances a and b, with `fields` as the state of b."""
        self.apps["/db"] = DB
        for number, id in enumerate(("a", "b")):
            site, hostname = make_site(f"volume-{id}"), f"db-{number}"
            self.instances[id] = Resident(id=id, app="/db", incarnation=3, stopped=False, site=site, hostname=hostname)
            self.volumes.append(make_stored(f"volume-{id}"))
        self.change("b", **fields)

    def change(self, id, **fields):
        self.instances[id] = structs.replace(self.instances[id], **fields)

    def plan(self, *, replaces=False):
        streams = Mock(read=lambda index: (chunk for chunk in [self.saved.volumes[index].id]), size=lambda index: SIZE)
        self.operation = operation.RestoreApps(
            data=Data({}, {}),
            made=BACKED_UP_AT,
            selection=["/db"],
            replaced=["/db"] if replaces else [],
            saved=volumes.SavedData(self.saved.volumes, streams, hold_reason=""),
        )
        return self.operation.plan(self.context)

    def restore(self, *, replaces=False):
        plan = self.plan(replaces=replaces)
        self.operation.apply(plan, self.context)
        return plan

    def list_refusals(self, plan):
        try:
            self.operation.check(plan, self.context)
        except SafetyRefusal as refusal:
            return [(problem.id, problem.may_be_accepted) for problem in refusal.refusals]
        return []

    # The agents

    def take_snapshot(self, *_):
        holdings = [Holdings("h1", volumes=tuple(self.volumes), trash=tuple(self.trash)), Holdings("h2")]
        error = MesosctlError("no answer")
        holdings = [Holdings(one.host, error=error) if one.host in self.silent_hosts else one for one in holdings]
        return VolumeUsers(holdings, list(self.instances.values()), orphans=self.orphans)

    def fill_volume(self, context, volume, chunks, **_):
        self.steps.append(f"fill {volume.id} from {''.join(chunks)}")

    # Marathon's releases

    def make_release(self, definitions, rolls_back, **_):
        assert not rolls_back

        def apply(*_):
            for definition in definitions:
                self.apps[definition.body["id"]] = definition.body
                self.steps.append(f"deploy {definition.body['id']} with {definition.body['instances']}")

        return Mock(plan=lambda _: Mock(verdict=self.verdict, refusal=None), apply=apply)

    # Marathon's instances

    def list_lost(self):
        return self.losses

    def add(self, app, reason, seconds):
        assert seconds is None, "a hold that expires would start the instance with half of its data"
        id = f"new{len(self.instances)}"
        self.instances[id] = Resident(id=id, app=app, incarnation=1, stopped=True, suspended=True)
        self.hold(id, reason)
        return self.instances[id]

    def hold(self, id, reason, incarnation=None, **_):
        site = self.instances[id].site or (make_site(f"fresh-{id}", "h2") if self.has_room else None)
        self.change(id, held_for=reason, stopped=True, site=site)
        self.steps.append(f"hold {id}" + (f" unless started since {incarnation}" if incarnation else ""))

    def release(self, id, reason):
        assert self.instances[id].held_for == reason
        self.change(id, held_for="")
        self.steps.append(f"release {id}")

    def start_over(self, id, host, reason):
        self.change(id, site=None, held_for=reason)
        self.steps.append(f"give up the volume of {id}")

    def give_up(self, id, host):
        del self.instances[id]
        self.steps.append(f"remove {id}")

    def rename(self, id, hostname):
        self.steps.append(f"rename {id} to {hostname}")

    def note_filled(self, id):
        pass

    def wait(self, id, condition, state):
        if not condition(self.instances[id]):
            raise ResidentTimeout(f"it is not {state}")
        return self.instances[id]

    def wait_ready(self, id):
        self.steps.append(f"await {id}")


@pytest.fixture
def cluster(monkeypatch, tmp_path):
    cluster = FakeCluster(tmp_path)
    connection = Mock(list_ids=lambda: list(cluster.apps))
    connection.marathon.group = lambda _: {"id": "/", "groups": [], "apps": list(cluster.apps.values())}
    monkeypatch.setattr(operation.ClusterConnection, "open_through_ssh", lambda _: connection)
    monkeypatch.setattr(saved_apps, "select", cluster.select_apps)
    monkeypatch.setattr(operation, "measure_holdings", lambda _: ())
    monkeypatch.setattr(VolumeUsers, "ask", cluster.take_snapshot)
    monkeypatch.setattr(comeback, "ApplyApps", cluster.make_release)
    monkeypatch.setattr(refill, "await_volume", lambda context, id, host: make_stored(id))
    monkeypatch.setattr(volumes, "fill_volume", cluster.fill_volume)
    for module in (operation, refill):
        monkeypatch.setattr(module, "Residents", lambda *_: cluster)
    return cluster


def test_a_missing_app_starts_only_after_all_its_volumes_are_filled(cluster):
    plan = cluster.restore()
    assert (plan.pending, cluster.list_refusals(plan), plan.previous) == (True, [], [])
    assert cluster.steps == [
        *("deploy /db with 0", "hold new0", "hold new1"),
        *("fill fresh-new0 from saved-b", "rename new0 to db-1", "fill fresh-new1 from saved-a", "rename new1 to db-0"),
        *("release new0", "release new1", "deploy /db with 2"),
    ]


def test_an_interrupted_restore_continues_with_the_instances_that_it_has_added(cluster):
    cluster.has_room = False
    with pytest.raises(MesosctlError, match="no agent can take the volumes") as raised:
        cluster.restore()
    assert "not finished" in raised.value.fix

    cluster.has_room, cluster.steps = True, []
    cluster.restore()
    assert cluster.steps[:3] == ["hold new0", "hold new1", "fill fresh-new0 from saved-b"]
    assert cluster.apps["/db"]["instances"] == 2


def test_an_app_that_exists_keeps_its_data(cluster):
    cluster.deploy()
    assert (cluster.restore().pending, cluster.steps) == (False, [])


def test_all_instances_are_stopped_before_any_volume_is_replaced(cluster):
    cluster.deploy(suspended=True)
    plan = cluster.restore(replaces=True)
    assert cluster.steps == [
        *("hold a", "hold b", "fill volume-a from saved-a", "fill volume-b from saved-b"),
        *("release a", "release b", "await a"),
    ]
    assert (plan.pending, [previous.volume.id for previous in plan.previous]) == (True, ["volume-a", "volume-b"])
    assert list(cluster.operation.impact(plan, cluster.context).interrupted) == ["/db"]


def test_an_app_that_crashes_on_the_restored_data_fails_the_restore(cluster):
    cluster.deploy()
    cluster.wait_ready = Mock(side_effect=ResidentCrashing("it has crashed 3 times"))
    with pytest.raises(MesosctlError, match="has the backup's data, but does not work"):
        cluster.restore(replaces=True)


def test_nothing_is_filled_if_the_volumes_have_changed_since_the_plan(cluster):
    cluster.deploy()
    plan = cluster.plan(replaces=True)
    cluster.change("b", site=make_site("other"))
    with pytest.raises(MesosctlError, match="have just changed"):
        cluster.operation.apply(plan, cluster.context)
    assert cluster.steps == ["hold a", "hold b", "release a", "release b"]


def test_an_app_that_somebody_has_deployed_since_the_plan_is_not_replaced(cluster):
    plan = cluster.plan()
    cluster.deploy()
    with pytest.raises(RefusedError, match="created meanwhile"):
        cluster.operation.apply(plan, cluster.context)
    assert cluster.steps == []


def test_only_the_instance_that_has_lost_its_volume_is_filled_unasked(cluster):
    cluster.deploy(held_for=LOST_VOLUME_HOLD, stopped=True, site=None)
    cluster.restore()
    assert cluster.steps == ["hold b unless started since 3", "fill fresh-b from saved-b", "release b", "await b"]


def test_an_interrupted_replacement_continues_only_on_request(cluster):
    cluster.deploy(held_for=refill.HOLD, stopped=True)
    with pytest.raises(RefusedError, match="was interrupted"):
        cluster.plan()
    cluster.restore(replaces=True)
    assert [instance.held_for for instance in cluster.instances.values()] == ["", ""]


def test_a_backup_without_the_data_replaces_nothing_and_starts_no_empty_app(cluster):
    cluster.back_up(DB, ids=())
    with pytest.raises(RefusedError, match="lacks the data of /db"):
        cluster.plan(replaces=True)
    assert cluster.restore().apps[0].obstacle is Obstacle.NO_DATA
    assert set(cluster.steps) == {"deploy /db with 0"}


def test_an_app_that_no_agent_may_run_is_left_unfinished(cluster):
    cluster.back_up(DB | {"constraints": [["hostname", "LIKE", "gone"]]})
    with pytest.raises(MesosctlError, match="the constraints allow none"):
        cluster.restore()
    assert cluster.steps == ["deploy /db with 0"]
    assert comeback.is_unfinished(cluster.apps["/db"], [])


def test_the_volume_of_a_silent_host_is_given_up_only_on_request_and_once_its_task_is_lost(cluster):
    cluster.back_up(DB, ids=["b"])
    cluster.deploy()
    cluster.silent_hosts = {"h1"}
    with pytest.raises(RefusedError, match="no agent reports its volume"):
        cluster.plan()
    assert cluster.list_refusals(cluster.plan(replaces=True)) == [("lost-volumes", True)]
    with pytest.raises(MesosctlError, match="the master still sees a task"):
        cluster.restore(replaces=True)
    assert cluster.steps == []

    cluster.change("b", unreachable=True)
    cluster.restore(replaces=True)
    assert cluster.steps[:3] == ["give up the volume of b", "hold b", "fill fresh-b from saved-b"]


def test_no_volume_is_given_up_while_no_agent_could_take_its_place(cluster):
    cluster.deploy()
    cluster.silent_hosts = {"h1", "h2"}
    with pytest.raises(RefusedError, match="no agent that responds"):
        cluster.plan(replaces=True)


def test_an_instance_with_an_orphaned_volume_is_removed_before_its_successor_is_added(cluster):
    cluster.deploy(suspended=True, stopped=True)
    cluster.orphans = ["volume-b"]
    plan = cluster.restore(replaces=True)
    assert cluster.steps[:3] == ["remove b", "hold new1", "hold a"]
    assert [volume.id for volume in plan.newer_volumes] == ["volume-b"]


def test_the_plan_lists_unused_data_and_losses_that_are_newer_than_the_backup(cluster):
    cluster.deploy()
    cluster.volumes += [make_stored("ownerless"), make_stored("unused", empty=True)]
    ages = {"older": BACKED_UP_AT - 1, "newer": BACKED_UP_AT + 1, "unknown": None}
    cluster.trash = [make_stored(id, entry=id, since=since) for id, since in ages.items()]
    cluster.losses = [LostVolume(app="/db", at=BACKED_UP_AT + 1, message="lost", has_started=True)]
    plan = cluster.plan()
    assert [volume.id for volume in plan.newer_volumes] == ["newer", "unknown", "ownerless"]
    assert (plan.apps[0].loss, cluster.plan(replaces=True).apps[0].loss) == (cluster.losses[0], None)

    cluster.losses = [structs.replace(cluster.losses[0], at=BACKED_UP_AT - 1)]
    cluster.back_up(DB, ids=())
    plan = cluster.plan()
    assert (plan.newer_volumes[0].id, plan.apps[0].loss) == ("older", None)


@pytest.mark.parametrize(("room", "refusals"), [(3 * SIZE, []), (SIZE, [("lost-volumes", True)])])
def test_trash_that_the_data_would_push_out_needs_consent(cluster, room, refusals):
    cluster.deploy()
    cluster.trash = [make_stored("old", entry="old", trash_room=room)]
    plan = cluster.plan(replaces=True)
    assert cluster.list_refusals(plan) == refusals
    assert plan.stays_restorable(cluster.trash[0])
    assert not plan.stays_restorable(replace(cluster.trash[0], host="h2"))
    assert plan.stays_restorable(replace(cluster.trash[0], host="h2", app="/other"))


@pytest.mark.parametrize(("code", "refusals"), [(Code.SPLIT_DATA, [(Code.SPLIT_DATA, True)]), ("other", [])])
def test_of_marathons_warnings_only_split_data_stop_the_restore(cluster, code, refusals):
    cluster.verdict = Verdict(mistakes=(Finding(id="/db", code=code, field="/", message="a warning"),))
    assert cluster.list_refusals(cluster.plan()) == refusals


@pytest.mark.parametrize(("code", "advice"), [(Code.LOCKED, "once it has ended"), (Code.INVALID, "a corrected")])
def test_a_definition_that_marathon_would_reject_is_refused_before_any_change(cluster, code, advice):
    cluster.verdict = Verdict(refusals=(Finding(id="/db", code=code, field="/", message="no"),))
    with pytest.raises(RefusedError) as raised:
        cluster.plan()
    assert advice in raised.value.fix


def test_replacing_data_that_the_trash_could_not_keep_needs_consent(cluster):
    cluster.deploy()
    cluster.volumes[0] = replace(cluster.volumes[0], trash_room=SIZE)
    assert cluster.list_refusals(cluster.plan(replaces=True)) == [("lost-volumes", True)]


def test_a_missing_secret_alone_is_restored_but_never_over_a_new_one(cluster, monkeypatch):
    compared = [ComparedSecret(name, SecretState.MISSING, b"old") for name in ("lost", "set meanwhile")]
    client = Mock(secrets=lambda: {"set meanwhile": None})
    monkeypatch.setattr(secrets, "compare_secrets", lambda *_: [*compared, ComparedSecret("new", SecretState.DIFFERS)])
    monkeypatch.setattr(secrets, "SecretClient", lambda _: client)
    cluster.deploy()
    assert cluster.restore().pending
    client.set.assert_called_once_with("lost", b"old")


@pytest.mark.parametrize(("requires_ports", "ports"), [(False, [0, 10001]), (True, [10000, 10001])])
def test_a_service_port_that_another_app_has_taken_is_given_up_unless_it_is_required(requires_ports, ports):
    saved = {"id": "/db", "portDefinitions": [{"port": 10000}, {"port": 10001}], "requirePorts": requires_ports}
    other = {"id": "/new", "container": {"portMappings": [{"servicePort": 10000}]}}
    returning = comeback.make_comeback(saved, [other], is_never_root=False)
    assert [entry["port"] for entry in returning.definition["portDefinitions"]] == ports
