"""The inventory changes the servers' limits, and refuses a name with which a server would not start."""

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory, read
from mesosctl.tasks.marathon import configuration
from mesosctl.tasks.mesos.flags import master_flags

HOSTS = "masters: m1\nagents: a1\nsecure: false\n"


def test_limits_become_flags_of_the_servers(tmp_path):
    path = tmp_path / "inventory.yaml"
    path.write_text(HOSTS + "marathon: {limits: {instances: 20000, ports: 500}}\nmesos: {master: {limits: {tasks: 9}}}")
    cluster = load_inventory(path)
    assert master_flags(cluster, cluster.host("m1"))["limits"] == "tasks=9"
    resources = configuration.resources(cluster, cluster.host("m1"), make_typical_facts("debian"))
    assert any("--limits instances=20000,ports=500" in getattr(resource, "content", "") for resource in resources)


def test_an_unknown_or_fixed_limit_is_refused(tmp_path):
    path = tmp_path / "inventory.yaml"
    path.write_text(HOSTS + "marathon: {limits: {instance: 1, volume_name: 500}}")
    misspelt, fixed = (problem for problem in read(path).problems if "limit" in problem.message)
    assert misspelt.suggestion == "instances"
    assert "volume_name" in fixed.message
