"""`mesosctl drain` and `undrain` as an operator types them, with a real Marathon, a master and three agents."""

import json
import os
import signal
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext
from unittest.mock import Mock

import pytest

from mesosctl.clients import workloads
from mesosctl.clients.apis import ClusterApis
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.operations.patch.batches import Occupancy
from mesosctl.operations.patch.spreading import plan_spreading, spread_apps
from tests.helpers import forked
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.integration.marathon import Marathon
from tests.integration.marathon_site import Site
from tests.integration.programs import Scheduler

A1 = "127.0.1.1"


class Operator:
    def __init__(self, site, marathon):
        self.site, self.marathon = site, marathon
        self.inventory = site.folder / "inventory.yaml"
        self.write("zookeeper", "master", "marathon")

    def write(self, *roles):
        hosts = {f"a{number}": {"address": self.site.host(number), "roles": ["agent"]} for number in (1, 2, 3)}
        document = {
            "name": "drained",
            # The agents listen on the master's address, so their own hosts must match first.
            "hosts": {**hosts, "m": {"address": "127.0.0.1", "roles": list(roles)}},
            "mesos": {"master": {"port": self.site.masters[0]}},
            "marathon": {"port": self.marathon.port},
        }
        self.inventory.write_text(format_open_inventory(document))

    def __call__(self, line, code=ExitCode.OK):
        """The document that a command prints."""
        words = [*line.split(), "-i", str(self.inventory), "-o", "json"]
        environment = {**os.environ, "MESOSCTL_STATE": str(self.site.folder / "control-machine")}
        done = forked.mesosctl(words, self.site.folder, environment, timeout=120)
        assert done.returncode == code, done.stderr
        return json.loads(done.stdout)

    def only_on_a1(self, *definitions):
        """Run apps and pods while the other agents get no tasks."""
        self("drain a2 -y")
        self("drain a3 -y")
        for definition in definitions:
            self.marathon.change("POST", "/v2/pods" if "containers" in definition else "/v2/apps", definition)
        self.marathon.until_deployed()
        self("undrain a2")
        self("undrain a3")

    def running(self):
        """The host of each running task, by id."""
        state = self.site.state()
        hosts = {each["id"]: each["hostname"] for each in state["slaves"]}
        tasks = [task for framework in state["frameworks"] for task in framework["tasks"]]
        return {task["id"]: hosts[task["slave_id"]] for task in tasks if task["state"] == "TASK_RUNNING"}

    def counts(self):
        return Counter(id.partition(".")[0] for id in self.running())

    def instances(self):
        return {app["id"]: app["instances"] for app in self.marathon.get("/v2/apps").json["apps"]}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    site = Site(tmp_path_factory.mktemp("drain"))
    try:
        site.start_master()
        for number, rack in ((1, "a"), (2, "a"), (3, "b")):
            site.start_agent(number, f"--attributes=rack:{rack}")
        marathon = Marathon(site.folder, site.master, f"file://{site.folder / 'state'}")
        marathon.start("--disable_ha")
        try:
            marathon.until(lambda: marathon.get("/v2/info").json["frameworkId"])
            yield site, marathon
        finally:
            marathon.kill(signal.SIGTERM)
    finally:
        site.stop()


@pytest.fixture
def operator(cluster):
    made = Operator(*cluster)
    yield made
    made.marathon.request("DELETE", "/v2/groups?force=true")
    made.marathon.until_deployed()
    made("undrain a1")


def sleeper(id, **fields):
    return {"id": id, "cmd": "sleep 1000", "cpus": 0.01, "mem": 16, **fields}


def test_replacements_start_first_and_the_rest_is_listed(operator):
    container = {"name": "c", "resources": {"cpus": 0.01, "mem": 16}, "exec": {"command": {"shell": "sleep 1000"}}}
    single = {
        "labels": {"MARATHON_SINGLE_INSTANCE_APP": "true"},
        "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
    }
    operator.only_on_a1(
        sleeper("web", instances=2),
        sleeper("single", **single),
        sleeper("rack", constraints=[["rack", "UNIQUE"], ["rack", "IS", "a"]]),
        {"id": "/pod", "scaling": {"kind": "fixed", "instances": 2}, "containers": [container]},
    )
    before = operator.running()
    plan = operator("drain a1 -n", ExitCode.CHANGES_PENDING)["apps"]
    assert {app["id"]: app["replaced"] for app in plan} == {"/web": 2, "/pod": 2, "/single": 0, "/rack": 0}
    assert operator.running() == before

    operator("drain a1 -y")
    wanted = {"web": 2, "pod": 2, "single": 1, "rack": 1}
    operator.marathon.until(lambda: operator.counts() == wanted)
    assert A1 not in operator.running().values()
    assert operator.instances() == {"/web": 2, "/single": 1, "/rack": 1}
    assert operator.marathon.get("/v2/pods/pod").json["scaling"]["instances"] == 2
    [framework] = operator.site.state()["frameworks"]
    for name in ("web", "pod"):
        tasks = [task for task in framework["tasks"] + framework["completed_tasks"] if task["id"].startswith(name)]
        times = {task["id"]: {each["state"]: each["timestamp"] for each in task["statuses"]} for task in tasks}
        started = [times[id]["TASK_RUNNING"] for id in operator.running() if id in times]
        assert max(started) < min(times[id]["TASK_KILLED"] for id in before if id in times)


def test_apps_on_one_host_are_spread_again_without_touching_the_instances_that_stay(operator):
    container = {"name": "c", "resources": {"cpus": 0.01, "mem": 16}, "exec": {"command": {"shell": "sleep 1000"}}}
    pod = {"id": "/pod", "scaling": {"kind": "fixed", "instances": 2}, "containers": [container]}
    operator.only_on_a1(sleeper("web", instances=3), pod)
    before = operator.running()

    # `patch` would need SSH, so only its last step is called. No host is selected, so none gets a marker file.
    cluster = resolve_cluster(load_inventory(operator.inventory, state_dir=operator.site.folder / "spreading"))
    with closing(ClusterApis(cluster)) as apis:
        context = Mock(cluster=cluster, apis=lambda: nullcontext(apis), limit=Mock(hosts=()))
        occupancy = Occupancy(apis.master().agents(), workloads.read_states(apis.marathon))
        [plan] = plan_spreading(occupancy, ["/web", "/pod"])
        spread_apps(context, plan, timeout=120)
        assert not any(agent.deactivated for agent in apis.master().agents())

    operator.marathon.until_deployed()
    operator.marathon.until(lambda: operator.counts() == {"web": 3, "pod": 2})
    staying = {id: host for id, host in operator.running().items() if host == A1}
    assert sorted(id.partition(".")[0] for id in staying) == ["pod", "web"]
    assert staying.items() <= before.items()


def test_a_drain_without_room_kills_nothing_and_can_be_continued(operator):
    unique = sleeper("unique", constraints=[["hostname", "UNIQUE"], ["rack", "IS", "a"]])
    operator.only_on_a1(sleeper("big", cpus=3), unique)
    operator.marathon.change("POST", "/v2/apps", sleeper("filler", cpus=3, instances=2))
    operator.marathon.until_deployed()
    before = operator.running()

    for give_up in (True, False):
        failed = operator("drain a1 -y --timeout 1", ExitCode.FAILED)
        assert failed["apps"][0]["waits"] == "no other agent has enough free CPUs"
        assert "/big has no replacement" in failed["error"]["message"]
        assert before.items() <= operator.running().items()
        assert operator.instances() == {"/big": 2, "/filler": 2, "/unique": 2}
        if give_up:
            operator("undrain a1")
            operator.marathon.until_deployed()
            assert operator.instances() == {"/big": 1, "/filler": 2, "/unique": 1}

    operator.marathon.change("DELETE", "/v2/apps/filler")
    assert not any(app["killed"] for app in operator("drain a1 -y")["apps"])
    assert operator.instances() == {"/big": 1, "/unique": 1}
    assert A1 not in operator.running().values()


def start_app_whose_replacement_hangs(operator):
    """Run /web on a1. Return its task's id, and the missing file without which later tasks do not listen."""
    marathon, may_listen = operator.marathon, operator.site.folder / "may-listen"
    may_listen.touch()
    serve = f"until [ -e {may_listen} ]; do sleep 0.1; done; exec {sys.executable} -S -m http.server $PORT0"
    operator.only_on_a1(sleeper("web", cmd=serve, mem=64))
    marathon.until(lambda: marathon.get("/v2/overview/ports?id=/web").json["ports"][0]["state"] == "open")
    (old,) = operator.running()
    may_listen.unlink()
    return old, may_listen


@pytest.mark.slow
def test_a_failed_release_does_not_let_a_stuck_drain_kill_the_instance_that_serves(operator):
    old, may_listen = start_app_whose_replacement_hangs(operator)
    operator("drain a1 -y --timeout 3", ExitCode.FAILED)
    assert "a drain is moving /web" in operator("app restart web", ExitCode.REFUSED)["error"]["message"]
    operator("app restart web --force --stable 1 --timeout 10", ExitCode.FAILED)

    failed = operator("drain a1 -y --timeout 3", ExitCode.FAILED)
    assert "the port $PORT0 refuses connections" in failed["error"]["message"]
    assert old in operator.running()

    # The rollback still waits for the replacement's port, which must not block the way out.
    operator("undrain a1")
    operator.marathon.until_deployed()
    assert list(operator.running()) == [old]

    may_listen.touch()
    operator("drain a1 -y")
    assert old not in operator.running()
    assert operator.instances() == {"/web": 1}


@pytest.mark.slow
def test_an_app_without_checks_stays_until_its_replacement_listens_also_after_a_failover(operator):
    marathon = operator.marathon
    old, may_listen = start_app_whose_replacement_hangs(operator)

    def is_waiting_for_port():
        diagnoses = marathon.get("/v2/diagnoses?id=/web").json.get("diagnoses", ())
        return any("refuses connections" in each.get("deploying", {}).get("reason", "") for each in diagnoses)

    with ThreadPoolExecutor() as pool:
        drain = pool.submit(operator, "drain a1 -y", ExitCode.FAILED)
        marathon.until(is_waiting_for_port)
        marathon.kill()
        marathon.start("--disable_ha")
        marathon.until(is_waiting_for_port)
        assert "the replacement of /web is not served" in drain.result()["error"]["message"]
    assert old in operator.running()

    may_listen.touch()
    operator("drain a1 -y")
    assert old not in operator.running()
    assert operator.instances() == {"/web": 1}


@pytest.mark.slow
def test_the_advice_for_an_app_that_waits_for_its_predecessor_ends_the_drain(operator):
    marathon = operator.marathon
    serve = f"exec flock {operator.site.folder}/lock {sys.executable} -S -m http.server $PORT0"
    operator.only_on_a1(sleeper("web", cmd=serve, mem=64))
    marathon.until(lambda: marathon.get("/v2/overview/ports?id=/web").json["ports"][0]["state"] == "open")

    advice = operator("drain a1 -y", ExitCode.FAILED)["error"]["fix"]
    operator(advice.rpartition("mesosctl ")[2])
    operator("drain a1 -y")
    marathon.until_deployed()
    assert operator.instances() == {"/web": 1}
    assert A1 not in operator.running().values()


def test_a_cluster_without_marathon(operator):
    operator.write("zookeeper", "master")
    scheduler = Scheduler(operator.site.masters[0], name="batch")
    try:
        scheduler.launch("job", "sleep 1000")
        scheduler.until("TASK_RUNNING")
        host = f"a{operator.running()['job'][-1]}"
        assert operator(f"drain {host} -n", ExitCode.CHANGES_PENDING)["frameworks"] == ["batch"]
    finally:
        scheduler.call("TEARDOWN")
        scheduler.close()


@pytest.mark.slow
def test_runs_of_jobs_get_time_to_end_and_do_not_block_the_drain(operator):
    marathon, constraints = operator.marathon, [{"attribute": "hostname", "operator": "IS", "value": A1}]
    drained = operator.site.folder / "drained"
    for id, command in (("short", f"until [ -e {drained} ]; do sleep 0.1; done"), ("long", "sleep 1000")):
        task = {"cmd": command, "cpus": 0.01, "mem": 32, "placement": {"constraints": constraints}}
        assert marathon.request("POST", "/v1/jobs", {"id": id, "run": task}).status == 201
        assert marathon.request("POST", f"/v1/jobs/{id}/runs").status == 201
    marathon.until(lambda: len(operator.running()) == 2)
    runs = [{"job": id, "id": marathon.get(f"/v1/jobs/{id}/runs").json[0]["id"]} for id in ("long", "short")]
    assert operator("drain a1 -n", ExitCode.CHANGES_PENDING)["job_runs"] == runs
    with ThreadPoolExecutor() as pool:
        drain = pool.submit(operator, "drain a1 -y --timeout 8")
        marathon.until(lambda: any(each.get("deactivated") for each in operator.site.state()["slaves"]))
        drained.touch()
        drain.result()
    jobs = marathon.get("/v1/jobs?embed=historySummary").json
    results = {
        each["id"]: (each["historySummary"]["successCount"], each["historySummary"]["failureCount"]) for each in jobs
    }
    assert results == {"short": (1, 0), "long": (0, 1)}
