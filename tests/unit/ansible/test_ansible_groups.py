"""`mesosctl_groups` gives the cluster's groups other names."""

import pytest

from mesosctl.ansible.variables import cluster_groups
from mesosctl.errors import InventoryError

GROUPS = {"zookeeper": ["kafka1"], "monitoring": ["grafana"], "servers": ["m1"], "mesos_agent": ["a1"]}


def test_a_renamed_group_replaces_the_usual_one():
    groups = cluster_groups(GROUPS, {"zookeeper": "servers", "monitoring": ""})
    assert {name: hosts for name, hosts in groups.items() if hosts} == {"zookeeper": ["m1"], "mesos_agent": ["a1"]}


@pytest.mark.parametrize(
    ("renamed", "words"),
    [
        ({"zookeeper": "servres"}, "mesosctl_groups.zookeeper: Ansible's inventory has no group servres"),
        ({"agents": "servers"}, "mesosctl_groups.agents: unknown group"),
        ("servers", "mesosctl_groups: this is not a mapping"),
    ],
)
def test_a_mistake_takes_no_role_from_a_host(renamed, words):
    with pytest.raises(InventoryError, match=words):
        cluster_groups(GROUPS, renamed)
