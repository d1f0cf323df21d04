"""Explains why a test that the user added with `mesosctl verify --suite` applies to no host of the cluster.

`verify` lists such a test as not checked, with this reason. A test selects its hosts with the decorator `@check` (see
`checks.py`), and with the variable `testinfra_hosts` of its module.
"""

import pytest

from mesosctl.model import Cluster
from mesosctl.verify.fixtures import find_module_hosts, get_scope


def explain_unmatched(item: pytest.Function, cluster: Cluster) -> str:
    """Return why a test applies to no host of the cluster, or "" if it applies to some.

    The options `--limit` and `--role` are ignored here.
    """
    scope = get_scope(item)
    if scope.role and not cluster.with_role(scope.role):
        return f"no host has the role {scope.role}"
    if scope.when and not scope.when(cluster):
        return "the condition `when` of its @check is false for this cluster"

    if scope.once:
        return ""
    if "node" not in item.fixturenames:
        return "its @check needs once=True, because the test takes neither `host` nor `node`"

    hosts = find_module_hosts(cluster, item)
    if not hosts:
        return "testinfra_hosts is empty"
    if scope.role and not any(host.has(scope.role) for host in hosts):
        return f"no host in testinfra_hosts has the role {scope.role}"
    return ""
