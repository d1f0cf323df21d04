"""Hosts differ: their agents' settings, zones and disks, and what is refused."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from mesosctl.facts import make_typical_facts
from mesosctl.facts.disks import DiskFacts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import load_inventory, read, read_bytes
from mesosctl.runtime.flags.kinds import DOMAIN
from mesosctl.runtime.resources import Resources
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.safety_checks import agents, disks
from mesosctl.tasks.safety_checks.docker import find_settings_refusals

HOSTS = {"masters": ["m1"], "agents": ["a1", "a2=192.0.2.22"], "secure": False}
MOUNT = {"path": "/mnt/db", "type": "mount"}
WORK_DIR = {"/var/lib/mesos/agent": DiskFacts(size=20480)}


@pytest.fixture
def inventory(tmp_path):
    def write(host_settings=None, **keys):
        path = tmp_path / "inventory.yaml"
        path.write_text(yaml.safe_dump({**HOSTS, "host_settings": host_settings or {}, **keys}, sort_keys=False))
        return path

    return write


def facts_with(flags=None, **disk):
    agent = ServiceConfiguration(runtime="bundled", started=True, flags=flags) if flags else None
    return replace(
        make_typical_facts("debian"), disks={**WORK_DIR, "/mnt/db": DiskFacts(**disk)}, mesos=MesosFacts(agent=agent)
    )


def test_a_host_overrides_its_sets_and_they_override_the_cluster(inventory):
    settings = {
        "192.0.2.22": {"flags": {"gc_delay": "1days"}},
        "big": {"hosts": "a1, a2", "flags": {"gc_delay": "2days"}, "attributes": {"size": "big"}, "work_dir": "/srv/m"},
    }
    cluster = load_inventory(inventory(settings, mesos={"agent": {"attributes": {"size": "small", "os": "linux"}}}))
    flags = [agent_flags(cluster, cluster.host(name)) for name in ("a1", "a2")]
    assert [agent["gc_delay"] for agent in flags] == ["2days", "1days"]
    assert {(agent["work_dir"], agent["attributes"]) for agent in flags} == {("/srv/m", "size:big;os:linux")}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"a3": {"zone": "a"}}, "the inventory has no host `a3`"),
        ({"big": {"hosts": ["a1", "a7"]}}, "the inventory has no host `a7`"),
        ({"x": {"hosts": ["a1"], "zone": "a"}, "y": {"hosts": ["a1"], "zone": "b"}}, "already has another `zone`"),
        ({"m1": {"disks": [MOUNT]}}, "`m1` is not an agent"),
        ({"a1": {"flags": {"authenticate_http_readwrite": False}}}, "must be the same on all agents"),
        ({"a1": {"flags": {"isolation": "cgroups/cpus"}}}, "unknown isolator"),
        ({"x": {"hosts": ["a1", "a2"], "flags": {"hostname": "a"}}}, "would have the same `hostname`"),
        ({"a1": {"zone": "a", "flags": {"domain": "file:///etc/domain"}}}, "would replace the host's zone"),
        ({"a1": {"disks": [{"path": "/srv/v", "type": "path"}]}}, "needs a `size`"),
        ({"a1": {"disks": [{**MOUNT, "size": "lots"}]}}, "a size such as 500GB"),
        ({"a1": {"disks": [{**MOUNT, "path": "/home"}]}}, "belongs to the operating system"),
        ({"a1": {"disks": [{**MOUNT, "path": "/tmp/db"}]}}, "a reboot empties"),
        ({"a1": {"disks": [MOUNT], "work_dir": "/mnt/db/mesos"}}, "overlaps with the agent's work_dir"),
        ({"a1": {"disks": [MOUNT, {**MOUNT, "path": "/mnt/db/x"}]}}, "overlaps with another disk"),
    ],
)
def test_a_setting_that_cannot_work_is_refused(inventory, settings, message):
    result = read(inventory(settings))
    assert result.cluster is None
    assert any(message in problem.message for problem in result.problems), result.problems


def test_only_apaches_masters_get_a_domain_because_the_agents_have_one(inventory):
    for distribution, expected in (("bundled", None), ("clusterd", "eu")):
        cluster = load_inventory(inventory({"a1": {"zone": "a", "region": "eu"}}, distribution=distribution))
        domain = DOMAIN.read(agent_flags(cluster, cluster.host("a1"))["domain"]).fault_domain
        assert (domain.region.name, domain.zone.name) == ("eu", "a")
        assert "domain" not in agent_flags(cluster, cluster.host("a2"))
        of_master = master_flags(cluster, cluster.host("m1")).get("domain")
        assert (of_master and DOMAIN.read(of_master).fault_domain.region.name) == expected


def test_the_runtime_reads_the_disks_beside_the_other_resources(inventory):
    resources = {"cpus": 1.5, "ports": "[1-2,4-9]", "mem(db)": 64, "colours": "{red,blue}"}
    cluster = load_inventory(inventory({"a1": {"disks": [MOUNT], "resources": resources}}))
    flag = agent_flags(cluster, cluster.host("a1"), facts_with(size=1000))["resources"]
    mount = {"source": {"type": "MOUNT", "mount": {"root": "/mnt/db"}}}
    disk = Resources.parse(json.dumps([{"name": "disk", "type": "SCALAR", "scalar": {"value": 1000}, "disk": mount}]))
    others = Resources.parse("cpus:1.5;ports:[1-2,4-9];mem(db):64;colours:{red,blue};disk:15360")
    assert Resources.parse(flag) == others + disk


def test_a_running_agent_may_gain_and_lose_a_zone_and_a_disk_without_volumes(inventory):
    plain = load_inventory(inventory({"a1": {"resources": {"cpus": 2}}}))
    grown = load_inventory(inventory({"a1": {"resources": {"cpus": 2}, "disks": [MOUNT], "zone": "a"}}))
    before, after = (agent_flags(each, each.host("a1"), facts_with(size=1000)) for each in (plain, grown))
    assert not list(agents.find_refusals(grown, {"a1": facts_with(before, size=1000)}))
    unused = facts_with(after, size=1000)
    assert not list(agents.find_refusals(plain, {"a1": unused}))
    in_use = replace(unused, mesos=replace(unused.mesos, reserved_paths=("/mnt/db",)))
    (refusal,) = agents.find_refusals(plain, {"a1": in_use})
    assert refusal.text == "the agent would lose /mnt/db, where it has persistent volumes"
    assert agent_flags(grown, grown.host("a1"), facts_with(after, size=990)) == after, "ZFS shrinks as its pool fills"


@pytest.mark.parametrize(
    ("present", "refused"),
    [
        ({"size": 500, "is_mounted": True}, []),
        ({"size": 500}, ["disk-not-mounted"]),
        ({"size": 500, "is_mounted": True, "foreign": ("ledger",)}, ["disk-foreign"]),
        ({"size": 499, "is_mounted": True}, ["disk-size"]),
    ],
)
def test_a_mount_disk_must_be_mounted_ours_and_large_enough(inventory, present, refused):
    cluster = load_inventory(inventory({"a1": {"disks": [{**MOUNT, "size": 500}]}}))
    refusals = list(disks.find_refusals(cluster, {"a1": facts_with(**present)}))
    assert [refusal.id for refusal in refusals] == refused
    assert not any(refusal.may_be_accepted for refusal in refusals)


@pytest.mark.parametrize(
    "engine",
    [{"settings": '{"debug": true,}'}, {"settings": '{"registry-mirrors": "x"}'}, {"flags": ("--registry-mirror",)}],
)
def test_mirrors_are_refused_where_docker_would_not_start_again(inventory, engine):
    cluster = load_inventory(inventory(docker={"mirrors": "https://mirror.example"}))
    facts = replace(make_typical_facts("debian"), docker_engine=DockerFacts(**engine))
    assert [refusal.id for refusal in find_settings_refusals(cluster, cluster.host("a1"), facts)] == ["docker-mirrors"]


def test_a_mirror_with_a_path_is_refused(inventory):
    (problem,) = read(inventory(docker={"mirrors": ["https://mirror.example/v2"]})).problems
    assert problem.suggestion == "https://mirror.example"


@pytest.mark.parametrize(
    ("key", "advice"), [("ssh", "only in the top-level `hosts`"), ("proxy", "belongs at the top level")]
)
def test_a_misplaced_key_is_not_suggested_in_place_of_itself(key: str, advice: str, tmp_path: Path) -> None:
    text = f"masters: [m1]\nagents: [a1]\nhost_settings:\n  a1: {{{key}: {{password: hunter2}}}}\n"
    [problem] = read_bytes(text.encode(), tmp_path / "inventory.yaml").errors
    assert advice in problem.message
    assert not problem.suggestion
    assert "hunter2" not in str(problem)
