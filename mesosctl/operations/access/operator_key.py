"""Takes this machine's operator key off the hosts of a cluster that should have none, without locking anybody out.

The operator key is the permanent SSH key that mesosctl logs in with, and `tasks/ssh/policy.py` decides whether a
cluster has one. The key is removed only after every host has accepted a login without it. The keys of other operators
stay, because a login from this machine proves nothing about theirs. Their own next `bootstrap` removes them.
"""

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.state import ClusterState
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.parts import key_files
from mesosctl.resources.types import Resource
from mesosctl.support.text import host_list
from mesosctl.tasks.ssh import keys, policy
from mesosctl.transport import LoginMethod
lazy from mesosctl.transport import ssh

_METHODS_WITHOUT_OPERATOR_KEY = (LoginMethod.PASSWORD, LoginMethod.CERTIFICATE, LoginMethod.KERBEROS)
"""The logins that cannot have used the operator key. A second factor or a control connection may have."""
_PASSWORD_OUTLIVES_LOGIN = (
    ". Ending that login does not end all access: the cluster's `operator` password on this machine can still run "
    "tasks as root through Marathon. `mesosctl explain docs/users.md` has the steps to remove a person"
)
_HOST_LIST_WIDTH = 60


def find_locked_out_hosts(context: ClusterReader) -> frozenset[str]:
    """Return the selected hosts on which no login without this machine's operator key could be proven.

    If the command's own login is no proof, a new login is tried. A failure for any reason counts. Hosts that the
    command could not reach at all are left out, because nothing will be removed from them.
    """
    if not ClusterState(context.cluster.state_dir).operator_key.exists():
        return frozenset()

    reached = context.reached_hosts
    unproven = [
        host for host in reached if context.facts[host.name].ssh.login_method not in _METHODS_WITHOUT_OPERATOR_KEY
    ]
    if not unproven:
        return frozenset()

    report = context.on(*unproven).log_in(ssh.TransportWithoutClusterKey(context.cluster))
    if report.interrupted:
        raise KeyboardInterrupt
    return frozenset(report.failures)


def add_key_removal(context: ClusterReader, steps: Sequence[Step]) -> Sequence[Step]:
    """Return the steps of `bootstrap`, changed to remove this machine's operator key if that is wanted and safe.

    Prints a warning if the key should be removed but has to stay.
    """
    cluster = context.cluster
    changes_keys = cluster.ssh_keys.manages_authorized_keys and any(map(_installs_keys, steps))
    if not changes_keys or policy.uses_operator_key(cluster):
        return steps

    reached = (host for host in cluster.hosts if host.name in context.facts)
    if not any(keys.has_own_operator_key(cluster, host, context.facts[host.name]) for host in reached):
        return steps

    if cluster.ssh_keys.operator_key is None:
        context.events.warn(
            "warning: the servers remember `ssh_keys.operator_key: false`, although the inventory does not say so. To "
            "keep your operator key, set it to true"
        )
    if obstacle := _explain_why_key_stays(context):
        context.events.warn(f"warning: this cluster should have no operator key, but yours stays, because {obstacle}")
        return steps
    return [_with_key_removal(step) if _installs_keys(step) else step for step in steps]


def announce_missing_key(context: ClusterReader) -> None:
    """Tell the operator why a new cluster gets no operator key, if the inventory has not asked for that."""
    cluster = context.cluster
    is_chosen_now = cluster.ssh_keys.operator_key is None and policy.is_new_cluster(cluster, context.facts)
    if not is_chosen_now or policy.uses_operator_key(cluster):
        return

    context.events.warn(
        f"note: you logged in with {policy.describe_site_login(context.facts)}, so this cluster gets no operator key, "
        "and mesosctl will keep using your own login. To get a key, set `ssh_keys.operator_key: true`"
        + (_PASSWORD_OUTLIVES_LOGIN if cluster.vault else "")
    )
    if cluster.ssh_keys.manages_authorized_keys and not cluster.hardening.restrict_node_key:
        context.events.warn(
            "warning: the nodes' key, of which this machine keeps a copy, will still give root on every host. To limit "
            "it to starting and stopping Mesos, set `hardening.restrict_node_key: true`"
        )


def _explain_why_key_stays(context: ClusterReader) -> str:
    """Return why removing the key could lock somebody out, or "" if it is safe."""
    if key_files.is_borrowed(context.cluster):
        return "it came with an import, and the machine that exported it may need it. Run bootstrap there"

    # Hosts may share a home directory. Removing the key from one host then removes it from the others too.
    if not context.selects_all_hosts:
        return "--limit leaves out some hosts. Run bootstrap on all hosts"
    if unreached := [host.name for host in context.cluster.hosts if host.name not in context.facts]:
        return f"{host_list(unreached, _HOST_LIST_WIDTH)} did not answer. Run bootstrap again when all hosts are up"

    if locked_out := find_locked_out_hosts(context):
        names = host_list(sorted(locked_out), _HOST_LIST_WIDTH)
        return f"no other login to {names} works. Set up your own login there, and run bootstrap again"
    return ""


def _installs_keys(step: Step) -> bool:
    return "ssh_keys" in step.stage.components


def _with_key_removal(step: Step) -> Step:
    def compute_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        removals = {item.id: item for item in keys.build_own_key_removal(cluster, host, facts)}
        return [removals.get(item.id, item) for item in step.resources(cluster, host, facts)]

    return replace(step, resources=compute_resources)
