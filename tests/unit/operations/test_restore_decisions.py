"""What a restore or a recovery refuses, and which secrets and volumes it touches."""

import base64
import json
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from mesosctl.clients.residents import ResidentsUnsupported
from mesosctl.errors import RefusedError
from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Role, Ssh
from mesosctl.operations.backup import server_files, trees
from mesosctl.operations.backup.contents import Data, SavedVolume, Znode
from mesosctl.operations.backup.volumes import SavedData
from mesosctl.operations.recovery import orphaned_workloads, outgrowing, recover_quorum, restore
from mesosctl.operations.recovery.apps import secrets
from mesosctl.operations.recovery.apps.operation import RestoreApps
from mesosctl.operations.recovery.apps.secrets import ComparedSecret, SecretState
from mesosctl.problems.accepted import Accepted
from mesosctl.runtime.marathon.store.records import encode_value
from mesosctl.shared import secret_cipher
from mesosctl.shared.marathon_model import parse_app, parse_pod
from tests.unit.components.ensembles import member
from tests.unit.operations.stored_trees import tree

SERVERS = tuple(
    Host(name=f"h{n}", address=f"192.0.2.{n}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=n) for n in (1, 2, 3)
)
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=SERVERS)
BACKUP_KEY, CLUSTER_KEY, LOST_KEY = ("b" * 32, "c" * 32, "l" * 32)


def seal(key, value):
    data = base64.b64encode(secret_cipher.encrypt(key.encode(), "password", value)).decode()
    return json.dumps({"key": secret_cipher.fingerprint(key.encode()), "data": data}).encode()


def compare_password(monkeypatch, saved, present):
    """Return the state of a secret that has these records in the backup and in the cluster."""
    client = Mock(secrets=lambda: {"password": None} if present else {})
    session = nullcontext(Mock(get=lambda path: (present, None)))
    monkeypatch.setattr(secrets, "SecretClient", lambda _: client)
    monkeypatch.setattr("mesosctl.clients.zookeeper.open_session", lambda _: session)

    def add_secret_keys(cluster, facts, store):
        assert not store, "a plan must store nothing"
        return Mock(secret_keys=[CLUSTER_KEY])

    monkeypatch.setattr(secrets.secret_key_file, "add_secret_keys", add_secret_keys)
    backup = Data({}, tree({f"{trees.SECRET}password": saved, f"{trees.SECRET}unused": saved}))
    [secret] = secrets.compare_secrets(Mock(cluster=CLUSTER), Mock(), backup, [BACKUP_KEY], {"password", "unsaved"})
    return secret.state, secret.value


@pytest.mark.parametrize(
    ("saved_key", "present", "expected"),
    [
        (BACKUP_KEY, None, (SecretState.MISSING, b"old")),
        (CLUSTER_KEY, None, (SecretState.MISSING, b"old")),
        (BACKUP_KEY, (CLUSTER_KEY, b"old"), (SecretState.SAME, b"")),
        (BACKUP_KEY, (CLUSTER_KEY, b"new"), (SecretState.DIFFERS, b"")),
        (BACKUP_KEY, (LOST_KEY, b"old"), (SecretState.UNKNOWN, b"")),
        (LOST_KEY, (CLUSTER_KEY, b"old"), (SecretState.UNKNOWN, b"")),
    ],
)
def test_only_a_missing_secret_gets_the_backups_value(monkeypatch, saved_key, present, expected):
    assert compare_password(monkeypatch, seal(saved_key, b"old"), present and seal(*present)) == expected


@pytest.mark.parametrize("saved", [seal(LOST_KEY, b"old"), b"{}"], ids=["its key is lost", "damaged"])
def test_no_app_is_restored_without_its_secret(monkeypatch, saved):
    with pytest.raises(RefusedError, match="the secret password is missing"):
        compare_password(monkeypatch, saved, None)


def test_no_traceback_or_log_can_show_a_backups_keys_or_secrets():
    holders = (
        restore.Restore(Data({}, {}), "today", keys=[BACKUP_KEY]),
        RestoreApps(data=Data({}, {}), made=0, selection=["/"], keys=[BACKUP_KEY]),
        ComparedSecret("password", SecretState.MISSING, BACKUP_KEY.encode()),
    )
    assert BACKUP_KEY not in repr(holders)


def test_a_pod_that_cannot_run_on_another_mesos_arrives_without_instances():
    container = {"name": "a", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": "true"}}}
    placement = {"constraints": [{"fieldName": "hostname", "operator": "LIKE", "value": "old-agent"}]}
    pod = parse_pod({"id": "/p", "containers": [container], "scheduling": {"placement": placement}})
    cluster = replace(CLUSTER, hosts=(replace(SERVERS[0], roles=frozenset({Role.ZOOKEEPER, Role.MARATHON})),))
    backup = Data(tree({}), tree({"pod:/p": b'"v1"', "pod:/p@v1": encode_value(pod)}))
    adapted = outgrowing.adapt_backup(cluster, backup, (), outgrowing.OldLogins())
    assert trees.decode_record(adapted.data, "pod:/p@v1")["scaling"]["instances"] == 0


NO_LOSS = restore.RestorePlan(resumed=False, others=[], lost=trees.RestoreLosses((), ()))
LOSSES = trees.RestoreLosses(("/new",), ("quota of dev",))
MIGRATION = outgrowing.AdaptedBackup(
    data=Data({}, {}),
    lost_features=[outgrowing.Difference("no ingress", ["/web"])],
    gained_rights=[],
    risks=[],
    suspended=[],
    unscheduled=[],
)


@pytest.mark.parametrize(
    ("changes", "ids"),
    [
        ({"lost": LOSSES}, ["lost-apps", "lost-settings"]),
        ({"lost": LOSSES, "resumed": True, "migration": MIGRATION}, ["lost-features"]),
        ({"migration": MIGRATION}, ["lost-features"]),
    ],
)
def test_each_loss_that_is_still_to_come_needs_consent(changes, ids):
    plan = replace(NO_LOSS, **changes)
    with pytest.raises(restore.RestoreRefusal) as raised:
        restore.check_lost(plan, Accepted(), "today")
    assert [(problem.id, problem.may_be_accepted) for problem in raised.value.refusals] == [(id, True) for id in ids]


@pytest.mark.parametrize("key", ["app:/db", "job:dump", f"{trees.SECRET}password"])
def test_a_backup_with_any_work_fits_only_its_own_kind_of_marathon(monkeypatch, key):
    backup = Data({}, tree({key: b'"v1"'}))
    monkeypatch.setattr(restore.runtime, "detect_marathon_kind", lambda *_: restore.MarathonKind.APACHE)
    restore.check_marathon_kind(CLUSTER, {}, Data({}, tree({})))
    with pytest.raises(RefusedError, match="the backup is from a cluster with"):
        restore.check_marathon_kind(CLUSTER, {}, backup)


def test_no_volumes_are_restored_into_a_marathon_that_would_start_their_apps_empty(monkeypatch):
    monkeypatch.setattr(restore.Residents, "list", Mock(side_effect=ResidentsUnsupported("it cannot hold instances")))
    volume = SavedVolume(app="/db", instance="db.1", path="data", id="v", host="h1")
    restore.Restore(Data({}, {}), "today")._check_can_fill(MagicMock())
    with pytest.raises(RefusedError, match="the backup has volumes, and it cannot hold"):
        restore.Restore(Data({}, {}), "today", saved=SavedData([volume], Mock(), ""))._check_can_fill(MagicMock())


RESERVATION = {"confirmed": True, "volumes": [{"path": "data", "id": "v"}]}


def store_instance(**fields):
    record = {"app": ["/db", "v1"], "goal": "Running", "incarnation": 1, "agent": {"id": "S0", "host": "h1"}, **fields}
    return tree({"instance:db.1": encode_value(record)})


def store_apps(*ids):
    nodes = {f"app:{id}@v1": encode_value(parse_app({"id": id, "cmd": "run"})) for id in ids}
    return tree(nodes | {f"app:{id}": b'"v1"' for id in ids})


@pytest.fixture
def plan_restore(monkeypatch, tmp_path):
    """Return a function that plans the restore of /db into a cluster whose Marathon has the nodes `present`."""

    def plan(present, *, is_outgrowing=False, saved=None):
        monkeypatch.setattr(restore.znodes, "open_zookeeper", MagicMock())
        monkeypatch.setattr(trees, "read_all", lambda *_: Data(tree({}), present))
        monkeypatch.setattr(orphaned_workloads, "gather_workloads", lambda _: orphaned_workloads.Workloads())
        monkeypatch.setattr(outgrowing, "is_outgrowing", lambda *_: is_outgrowing)
        monkeypatch.setattr(outgrowing, "adapt_backup", lambda cluster, data, *_: replace(MIGRATION, data=data))
        context = Mock(cluster=replace(CLUSTER, state_dir=tmp_path), facts={})
        operation = restore.Restore(Data(tree({}), store_apps("/db")), "today", saved=saved)
        return operation._build_plan(context, zookeeper_serves=True)

    return plan


def test_only_a_move_to_another_mesos_needs_an_empty_cluster_and_it_can_be_resumed(plan_restore):
    present = store_apps("/db", "/new")
    assert plan_restore(present).lost.apps == ("/new",)
    with pytest.raises(RefusedError, match="needs an empty cluster"):
        plan_restore(present, is_outgrowing=True)
    interrupted = present | {trees.REGISTRY: Znode(trees.UNFINISHED_MARK + b"[]")}
    assert plan_restore(interrupted, is_outgrowing=True).resumed


def test_an_app_that_was_deployed_while_the_operator_read_the_plan_stops_the_restore(plan_restore):
    plan = plan_restore(store_apps("/db"))
    plan_restore(store_apps("/db", "/new"))
    context = Mock(cluster=CLUSTER, facts={}, shows_preview=True, accepted=Accepted())
    with pytest.raises(restore.RestoreRefusal) as raised:
        restore.Restore(Data(tree({}), store_apps("/db")), "today").apply(plan, context)
    assert raised.value.plan.lost.apps == ("/new",)


def test_a_restore_that_was_interrupted_while_filling_fills_only_the_rest(plan_restore):
    volumes = [SavedVolume(app="/db", instance=id, path="data", id="v", host="h1") for id in ("db.0", "db.1")]
    present = store_apps("/db", "/new") | store_instance(reservation=RESERVATION, hold={"reason": "this restore"})
    plan = plan_restore(present, saved=SavedData(volumes, Mock(size=lambda _: 100), "this restore"))
    assert (plan.only_volumes_remain, plan.resumed, plan.lost.apps, plan.filled) == (True, True, (), volumes[1:])
    assert [(fill.size, fill.volume_id) for fill in plan.fills] == [(100, "v")]
    assert not plan_restore(present, saved=SavedData(volumes, Mock(), "another restore")).only_volumes_remain


@pytest.mark.parametrize(
    ("lost", "state", "may_lose"),
    [
        (["h1", "h2"], store_instance(reservation=RESERVATION), True),
        (["h2", "h3"], store_instance(reservation=RESERVATION), False),
        (["h1", "h2"], store_instance(), False),
        (["h1", "h2"], {}, False),
    ],
)
def test_instances_are_held_only_if_a_lost_host_had_volumes(monkeypatch, lost, state, may_lose):
    monkeypatch.setattr(recover_quorum.volume_moves, "list_agent_hostnames", lambda cluster, host: [host.name])
    assert recover_quorum.RecoverQuorum(CLUSTER, lost)._may_lose_volumes(CLUSTER, Data({}, state)) == may_lose


@pytest.mark.parametrize(
    ("ssh_address", "cause", "survivor", "alive"),
    [
        pytest.param(None, "timeout", "idle", [], id="switched off"),
        pytest.param(None, "refused", "idle", ["h2", "h3"], id="their sshd is stopped"),
        pytest.param("127.0.0.1", "refused", "idle", [], id="a forwarded port leads nowhere"),
        pytest.param("127.0.0.1", "authentication", "idle", ["h2", "h3"], id="a forwarded port leads to an sshd"),
        pytest.param(None, "timeout", "follower", ["h1"], id="the survivor still has a quorum"),
    ],
)
def test_no_second_ensemble_is_built_beside_servers_that_may_run(monkeypatch, ssh_address, cause, survivor, alive):
    cluster = replace(CLUSTER, hosts=tuple(replace(host, ssh=Ssh(address=ssh_address)) for host in SERVERS))
    context = MagicMock(cluster=cluster, facts={"h1": member(1, [1, 2, 3], survivor)})
    context.on.return_value.log_in.return_value.failures = dict.fromkeys(("h2", "h3"), Mock(cause=cause))
    monkeypatch.setattr(recover_quorum.probe, "ask", lambda *_: {})
    monkeypatch.setattr(recover_quorum, "raise_if_failed", Mock())
    problems = recover_quorum.RecoverQuorum(cluster, ["h2", "h3"])._find_signs_of_life(context)
    assert [name for problem in problems for name in problem.hosts] == alive
    assert not any("it can stay" in problem.fix for problem in problems), "that needs a login to the host"


@pytest.mark.parametrize(
    ("facts", "reason"), [(member(1, [1, 2, 3]), "it is torn"), (make_typical_facts("debian"), "has any data")]
)
def test_nothing_is_rebuilt_from_damaged_or_missing_data(monkeypatch, facts, reason):
    monkeypatch.setattr(server_files, "fetch", Mock(side_effect=server_files.DamagedFiles("it is torn")))
    context = MagicMock(cluster=CLUSTER, facts={"h1": facts})
    context.open_run.return_value.__enter__.return_value.hosts = SERVERS[:1]
    with pytest.raises(RefusedError, match=reason):
        recover_quorum.fetch_server_states(context)
