"""What becomes of a backup of the bundled runtime in a cluster of Apache Mesos."""

from urllib.parse import quote

import pytest

from mesosctl.errors import RefusedError
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.backup import instances, trees
from mesosctl.operations.backup.contents import Data, SavedVolume, Znode
from mesosctl.operations.recovery import outgrowing
from mesosctl.runtime.marathon.core.secrets import SecretStore, UnavailableSecretError
from mesosctl.runtime.marathon.store.records import encode_value
from mesosctl.shared.marathon_model import parse_app, parse_pod
from tests.helpers.toolkit.without_defaults import with_defaults_off

INVENTORY = with_defaults_off("""\
name: new
distribution: preinstalled
hosts: {n1: {address: 192.0.2.1, roles: [zookeeper, master, marathon, agent]}}
marathon: {flags: {mesos_role: marathon, mesos_authentication_principal: marathon}}
""")
DOCKER = {"type": "DOCKER", "docker": {"image": "db"}}
SECRET = {"secrets": {"key": {"source": "key"}}, "env": {"KEY": {"secret": "key"}}}
JOB = {"id": "dump", "run": {"cpus": 1, "mem": 32, "cmd": "true"}, "schedules": [{"id": "a", "cron": "* * * * *"}]}
INSTANCE = {
    "app": ["/db", "v1"],
    "goal": "Running",
    "condition": "Running",
    "incarnation": 1,
    "agent": {"id": "old", "host": "h1"},
    "task": {"id": "db.1"},
}
RESIDENT = {**INSTANCE, "reservation": {"confirmed": True, "volumes": [{"path": "data", "id": "v"}]}}
SAVED = SavedVolume(app="/db", instance="db", path="data", id="v", host="h1")
EMPTY = Data({}, {})


@pytest.fixture
def cluster(tmp_path):
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    return load_inventory(tmp_path / "inventory.yaml")


def nodes(values):
    return {trees.REGISTRY: Znode()} | {
        f"/registry/0/{quote(key, '')}": Znode(encode_value(values[key])) for key in values
    }


def app(**fields):
    return {"app:/db": "v1", "app:/db@v1": parse_app({"id": "/db", "cmd": "true", **fields})}


def migration(cluster, values, saved=()):
    return outgrowing.adapt_backup(cluster, Data(nodes({}), nodes(values)), saved, outgrowing.OldLogins())


def test_nothing_that_acts_by_itself_arrives_active(cluster):
    values = {"job:dump": JOB, "job-state:dump": {"active": [{"id": "1"}]}, "subscribers": ["http://lb.invalid"]}
    arrived = migration(cluster, values)
    records = trees.decode_records(arrived.data)
    assert records["job:dump"]["schedules"] == [{"id": "a", "cron": "* * * * *", "enabled": False}]
    assert (arrived.unscheduled, trees.list_active_runs(arrived.data), "subscribers" in records) == (
        ["dump"],
        set(),
        False,
    )


def test_a_plain_app_and_a_plain_pod_arrive_as_they_are(cluster):
    container = {"name": "a", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": "true"}}}
    values = app() | {"pod:/p": "v1", "pod:/p@v1": parse_pod({"id": "/p", "containers": [container]})}
    arrived = migration(cluster, values)
    assert arrived.data == Data({}, nodes(values))
    assert [refusal.id for refusal in arrived.find_refusals()] == ["gained-rights"]


@pytest.mark.parametrize(
    ("fields", "said", "suspended"),
    [
        ({"container": DOCKER, **SECRET}, "secret", True),
        ({"container": {**DOCKER, "type": "MESOS"}}, "use the type DOCKER", True),
        ({"constraints": [["hostname", "IS", "h1"]]}, "none of this cluster's agents", True),
        ({"env": {"DB": "db.marathon.mesos"}}, "will not resolve", False),
        ({"labels": {"HAPROXY_GROUP": "external"}}, "role ingress", False),
    ],
)
def test_what_will_not_work_is_listed(cluster, fields, said, suspended):
    arrived = migration(cluster, app(**fields) | {"instance:db": INSTANCE})
    assert any(said in difference.what and difference.names == ["/db"] for difference in arrived.lost_features)
    assert (
        trees.decode_records(arrived.data)["app:/db@v1"]["instances"]
        == trees.count_running_tasks(arrived.data)["/db"]
        == (not suspended)
    )


def test_a_command_that_loses_the_proxy_is_listed(tmp_path):
    (tmp_path / "inventory.yaml").write_text(f"{INVENTORY}proxy: http://proxy.invalid:8080/\n")
    cluster = load_inventory(tmp_path / "inventory.yaml")
    assert "proxy's variables" in str(migration(cluster, app()).lost_features[0])
    assert not migration(cluster, app(container=DOCKER)).lost_features


def test_a_container_that_loses_its_user_is_listed(cluster):
    assert "may be root" in str(migration(cluster, app(container=DOCKER, user="nobody")).gained_rights[0])


def test_an_app_that_arrives_stopped_still_gets_its_data(cluster):
    arrived = migration(cluster, app(container=DOCKER, **SECRET) | {"instance:db": RESIDENT}, [SAVED])
    fitted = instances.fit_instances(arrived.data, EMPTY, trees.NOT_ASKED, instances.Filling(reason="it", saved={"db"}))
    instance = trees.decode_records(fitted)["instance:db"]
    assert (instance["goal"], instance["hold"], "task" in instance) == ("Stopped", {"reason": "it"}, False)


def test_scaling_it_up_starts_no_task_with_an_empty_secret():
    store = SecretStore(keys=lambda: [b"k" * 32], apache_mesos=True)
    store.sealed = {"key": store.seal("key", b"value", 0, None)}
    assert store.resolve(app(**SECRET)["app:/db@v1"])
    with pytest.raises(UnavailableSecretError, match="would be empty"):
        store.resolve(app(container=DOCKER, **SECRET)["app:/db@v1"])


def test_what_stays_behind_is_listed(cluster):
    backup = Data(nodes({"quotas/dev": {}}), nodes(app() | {"instance:db": RESIDENT}), others={"/kafka": Znode()})
    arrived = outgrowing.adapt_backup(
        cluster, backup, (), outgrowing.OldLogins(users=["ann"], registries=["docker.io"])
    )
    names = [name for difference in arrived.lost_features for name in difference.names]
    assert names == ["/db", "ann", "docker.io", "quota of dev", "kafka"]
    assert not arrived.data.mesos | arrived.data.others


def test_the_cluster_must_be_empty(cluster):
    outgrowing.require_empty(cluster, EMPTY)
    with pytest.raises(RefusedError, match="this one has /db, job dump"):
        outgrowing.require_empty(cluster, Data({}, nodes(app() | {"job:dump": JOB})))


def test_a_running_task_stays_although_apaches_masters_list_no_agents():
    assert trees.can_stay(INSTANCE, set(), trees.OnAgents(tasks=frozenset({"db.1"})))
    assert not trees.can_stay(INSTANCE, set(), trees.OnAgents(tasks=frozenset({"db.2"})))


def test_a_risk_is_listed_but_need_not_be_accepted(cluster):
    arrived = migration(cluster, app(container=DOCKER))
    assert [(risk.names, "`exec`" in risk.what) for risk in arrived.risks] == [(["/db"], True)]
    assert [refusal.id for refusal in arrived.find_refusals()] == ["gained-rights"]


def test_each_obstacle_is_listed_once(cluster):
    arrived = migration(cluster, app(container=DOCKER, user="1001", **SECRET))
    assert len([difference for difference in arrived.lost_features if "would be empty" in difference.what]) == 1
    assert any("name of an account" in difference.what for difference in arrived.lost_features)


def test_the_instances_of_pods_count_among_the_tasks():
    assert trees.count_running_tasks(
        Data({}, nodes({"instance:p": INSTANCE | {"app": ["/p", "v1"], "pod": True}}))
    ) == {"/p": 1}
