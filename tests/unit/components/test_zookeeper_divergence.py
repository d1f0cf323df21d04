"""ZooKeeper 3.9.3 can lose commits: who gets the workaround, and how servers with other data are reported."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts, zookeeper
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor.causes import diagnose
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Tarball
from mesosctl.tasks.safety_checks import zookeeper_versions
from mesosctl.tasks.zookeeper import package
from tests.unit.engine.zookeeper_facts import FUNCTIONS

HOSTS = tuple(
    Host(name=f"z{n}", address=f"192.0.2.{n}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=n) for n in (1, 2, 3)
)
CLUSTER = Cluster(name="demo", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))
COMPLETE = "3.9.3 0x9 20"


def gather(*trees):
    """Return the facts of the leader z2, to which the servers give these answers. The shell expands them."""
    members = "\n".join(f"server.{number} [::{number}]:2888:3888" for number in (1, 2, 3))
    cases = "".join(f"'[::{number}]') echo follower {tree} ;; " for number, tree in enumerate(trees, 1))
    script = f"""{FUNCTIONS}
        zk_answer() {{ case $_address in {cases} *) echo silent ;; esac; }}
        sleep() {{ :; }}
        n=n nl='\n' zk_lines='{members}'
        echo n zookeeper_answer leader {trees[1]}
        zk_compare_members
    """
    answer = PrintedValues("n")
    for line in subprocess.check_output(["sh", "-c", script], text=True).splitlines():
        answer.add_line(line)
    return {"z2": replace(make_typical_facts("debian"), zookeeper=zookeeper.read(answer))}


def find_causes(*trees):
    return diagnose(CLUSTER, gather(*trees), (), ClusterStatus(hosts=()))


@pytest.mark.parametrize("nodes", [10, 30])
def test_the_minority_is_told_to_copy_the_data(nodes):
    [cause] = find_causes(f"3.9.3 0x9 {nodes}", COMPLETE, COMPLETE)
    assert (cause.id, cause.hosts) == ("zookeeper-diverged", ("z1",))
    assert "exec --limit z1 " in cause.fix


def test_without_a_majority_no_data_are_set_aside():
    [cause] = find_causes("3.9.3 0x9 10", COMPLETE)
    assert cause.hosts == ("z1", "z2")
    assert "exec" not in cause.fix


@pytest.mark.parametrize(
    "tree",
    [COMPLETE, "3.9.3 0x8 19", "3.9.3 0x9 2$_round", "3.4.13 0x9 19"],
    ids=["equal", "behind", "within a transaction", "another release"],
)
def test_a_sound_server_is_not_reported(tree):
    assert not find_causes(tree, COMPLETE, COMPLETE)


@pytest.mark.parametrize(("version", "refusals"), [("3.9.3", ["zookeeper-diverged"]), ("3.8.0", [])])
def test_a_run_is_refused_if_a_new_leader_would_overwrite_the_others(version, refusals):
    facts = gather(*(f"{version} 0x9 {nodes}" for nodes in (10, 20, 20)))
    assert [refusal.id for refusal in zookeeper_versions.find_refusals(CLUSTER, facts)] == refusals


@pytest.mark.parametrize(
    ("system", "tarball", "folder"),
    [
        ("debian:12", "", ""),
        ("ubuntu:24.04", "", ""),
        ("debian:13", "", "/usr/share/java"),
        ("debian:", "", "/usr/share/java"),
        ("ubuntu:25.04", "", "/usr/share/java"),
        ("debian:13", "apache-zookeeper-3.9.4-bin.tar.gz", ""),
        ("debian:12", "apache-zookeeper-3.9.3-bin.tar.gz", "/opt/zookeeper/lib"),
        ("debian:12", "zk.tar.gz", "/opt/zookeeper/lib"),
    ],
)
def test_the_launcher_looks_for_the_release_wherever_it_is_possible(system, tarball, folder):
    os_id, os_version = system.split(":")
    facts = replace(make_typical_facts("debian"), os_id=os_id, os_version=os_version)
    cluster = replace(CLUSTER, zookeeper=replace(CLUSTER.zookeeper, tarball=Tarball(tarball, "") if tarball else None))
    assert package.locate_faulty_jar(cluster, facts) == (folder and f"{folder}/zookeeper-3.9.3.jar")
