"""Refuses changes that `mesosctl bootstrap` can make safely, but the Ansible roles cannot.

Two changes need restarts in a special order, which only `bootstrap` implements. The first is adding or removing several
ZooKeeper servers. The second is changing Marathon's principal (the name under which Marathon logs in to the masters) on
Apache Mesos. Turning on ZooKeeper's TLS also takes several restarts. That change is allowed, because each playbook run
makes only one of the restarts.

A third check concerns *lost* hosts, which were removed from the cluster by force. The cluster blocks such a host as
long as the setting `lost_hosts` lists it. mesosctl's commands update that setting in an inventory file, but they cannot
edit Ansible's variables. Without the check, a playbook that takes its settings from Ansible's variables would unblock
the host.
"""

from collections.abc import Iterator
from dataclasses import replace

from mesosctl.ansible import variables
from mesosctl.inventory.exported import format_lost_hosts_setting
from mesosctl.model import Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.tasks.marathon import principal
from mesosctl.tasks.mesos.service import MASTER
from mesosctl.tasks.safety_checks import zookeeper_members
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.safety_checks.lost_hosts import LOST_HOSTS

NEEDS_BOOTSTRAP = "needs-bootstrap"
_USE_BOOTSTRAP_ADVICE = (
    "make this change with `mesosctl bootstrap`. The playbook mesosctl.cluster.inventory writes an inventory for it"
)


def find_refusals(context: ClusterReader, survey: SurveyedRun) -> Iterator[Problem]:
    """Yield a refusal (a problem that stops the playbook) for each pending change that a playbook must not make.

    Both arguments hold the cluster and the facts that were gathered from its hosts. `survey` is the form that safety
    checks use. `context` also tells which hosts `--limit` has selected.
    """
    yield from _check_zookeeper_members(survey)
    yield from _check_marathon_principal(context)
    yield from _check_lost_hosts(survey)


def _check_zookeeper_members(survey: SurveyedRun) -> Iterator[Problem]:
    """Yield a refusal if several servers would join or leave the ZooKeeper ensemble.

    `bootstrap` adds and removes ZooKeeper servers one at a time, so its own safety checks examine only the first
    addition or removal. `survey.changes_members` is set in that case. The Ansible roles would change all servers at
    once, so this function checks the whole change.
    """
    if survey.changes_members:
        for problem in zookeeper_members.find_refusals(survey.cluster, survey.ensembles):
            yield replace(problem, fix=f"{_USE_BOOTSTRAP_ADVICE}. Or change one server in each run")


def _check_marathon_principal(context: ClusterReader) -> Iterator[Problem]:
    """Yield a refusal if Marathon's principal would change, and the running masters do not support such a change."""
    cluster, facts = context.cluster, context.facts
    marathon_hosts = tuple(host.name for host in context.limit.hosts if host.has(Role.MARATHON))
    is_master_running = any(MASTER in host_facts.running for host_facts in facts.values())
    if cluster.can(Capability.CHANGE_PRINCIPAL) or not (marathon_hosts and is_master_running):
        return

    if principal.find_former_principal(cluster, facts) is not None:
        what = "Marathon would get another principal, and Apache's masters would refuse it until all agents restart"
        yield Problem(NEEDS_BOOTSTRAP, marathon_hosts, what, _USE_BOOTSTRAP_ADVICE, may_be_accepted=True)


def _check_lost_hosts(survey: SurveyedRun) -> Iterator[Problem]:
    """Yield a refusal if the cluster blocks lost hosts that Ansible's variables do not list."""
    cluster = survey.cluster
    is_from_ansible_variables = cluster.path.name == variables.SETTINGS
    if not is_from_ansible_variables:
        # The playbook reads mesosctl's inventory file, in which mesosctl's commands keep `lost_hosts` up to date.
        return

    blocked = {address for facts in survey.facts.values() for address in facts.record.lost_hosts}
    if forgotten := sorted(blocked - set(cluster.lost_hosts)):
        what = f"the cluster blocks {', '.join(forgotten)} as permanently lost, and this playbook would lift that block"
        setting = format_lost_hosts_setting((*cluster.lost_hosts, *forgotten))
        fix = f"set {setting}, and keep lost hosts out of the groups. Lift the block only after a reinstall or a reset"
        yield Problem(LOST_HOSTS, (), what, fix, may_be_accepted=True)
