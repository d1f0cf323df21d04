"""Safety checks, which refuse a run that would lose data or cannot work, before any host is changed.

A run applies *stages*, such as `packages` or `agents`. The table `CHECKS` says which stages each check protects. Every
operation that applies a stage has to pass the checks of that stage, so no operation chooses its own. A check looks at a
`SurveyedRun` (the inventory and what the hosts have reported) and yields a *refusal*, a `Problem`, for each objection.

The check in `identity` is not in the table, because it runs before everything else: nothing is even planned for hosts
that belong to another cluster.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.extras import Extra
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks import Effect
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.safety_checks import (
    agents,
    authority,
    disks,
    distribution,
    docker,
    edition,
    firewall,
    lost_hosts,
    marathon,
    mesos,
    network,
    ownership,
    packages,
    reset,
    software,
    zookeeper,
    zookeeper_members,
    zookeeper_split,
    zookeeper_state,
    zookeeper_versions,
)
from mesosctl.tasks.safety_checks.check import SafetyCheck, SurveyedRun, of_ensembles, of_hosts, stages
from mesosctl.tasks.zookeeper import members


def _members(survey: SurveyedRun) -> Iterable[Problem]:
    """Return the refusals about which servers form the ZooKeeper ensemble. The first rule that objects decides."""
    cluster, facts = survey.cluster, survey.ensembles
    if split := list(zookeeper_split.refusals(cluster, facts)):
        # The rules below would take the stray server for the ensemble, and advise joining it.
        return split
    if outvoted := list(zookeeper_members.after_reset(cluster, facts, survey.facts)):
        return outvoted

    # If the run changes the members one at a time, only its first step has to be safe now.
    changes = members.changes(cluster, facts) if survey.changes_members else ()
    return zookeeper_members.refusals(changes[0].after if changes else cluster, facts)


def _ownership(survey: SurveyedRun) -> Iterable[Problem]:
    """Return the refusals about files, directories and ports that belong to other programs."""
    return ownership.refusals(survey.facts, zookeeper.refusals(survey.cluster, survey.facts))


def _first_secrets(survey: SurveyedRun) -> Iterable[Problem]:
    """Refuse to generate a cluster's secrets if the servers were asked whether it has some, and none has answered."""
    return authority.unseen(survey.cluster, survey.all_facts) if survey.facts and survey.servers is not None else ()


def _certificates(survey: SurveyedRun) -> Iterable[Problem]:
    """Refuse a run that needs new certificates, if this machine lacks the CA's key."""
    vault = survey.cluster.vault
    if not vault or vault.signer:
        return ()
    return authority.without_key(survey.cluster, survey.facts)


def _remaining_quorum(survey: SurveyedRun) -> Iterable[Problem]:
    return reset.refusals(survey.cluster, survey.hosts, survey.facts)


def _of_component(component: Component) -> SafetyCheck:
    """Return a check that applies a component's own `refusals` to each host of the run that has answered."""

    def find(survey: SurveyedRun) -> Iterator[Problem]:
        for host in survey.hosts:
            if host.name in survey.facts:
                yield from component.refusals(survey.cluster, host, survey.facts[host.name])

    return SafetyCheck(f"host of {component.service}", find, stages(component.stage))


_SETUP = stages("packages", "configure")
_WITH_PACKAGES = stages("packages", "names", "ingress", "monitoring")
_SERVICES = stages(*(component.stage for component in COMPONENTS))

CHECKS = (
    SafetyCheck("software", of_hosts(software.refusals), _SETUP),
    SafetyCheck("Maven's settings", of_hosts(software.maven_refusals), frozenset({"proxy"})),
    SafetyCheck("addresses", lambda survey: network.of_addresses(survey.cluster, survey.facts, survey.servers), _SETUP),
    SafetyCheck("lost hosts", of_hosts(lost_hosts.refusals), frozenset({"lost_hosts"})),
    SafetyCheck("network", of_hosts(network.of_bridges), _SETUP),
    SafetyCheck("packages", of_hosts(packages.refusals), _WITH_PACKAGES, needs=[Extra.PACKAGES]),
    SafetyCheck("Docker", of_hosts(docker.refusals), stages("packages")),
    SafetyCheck("ZooKeeper's servers", of_ensembles(zookeeper.refusals), _SETUP | stages("zookeeper")),
    SafetyCheck("ZooKeeper's members", _members, stages("configure", "zookeeper")),
    SafetyCheck("state in ZooKeeper", of_ensembles(zookeeper_state.refusals), stages("configure")),
    SafetyCheck("ZooKeeper's version", of_ensembles(zookeeper_versions.refusals), _SETUP | stages("zookeeper")),
    SafetyCheck("distribution", of_ensembles(distribution.refusals), _SETUP),
    SafetyCheck("edition", lambda survey: edition.refusals(survey.cluster, survey.all_facts), _SETUP),
    SafetyCheck("masters", of_ensembles(mesos.refusals), stages("configure", "masters")),
    SafetyCheck("agents", of_ensembles(agents.refusals), stages("configure", "agents")),
    SafetyCheck("disks", of_hosts(disks.refusals), stages("configure", "agents")),
    SafetyCheck("Marathon", of_ensembles(marathon.refusals), stages("configure", "marathons")),
    *map(_of_component, COMPONENTS),
    SafetyCheck("ownership", _ownership, _SETUP | _SERVICES, needs=[Extra.OCCUPANTS]),
    SafetyCheck("first secrets", _first_secrets, stages("configure")),
    SafetyCheck("certificates", _certificates, stages("configure", "ingress", "monitoring")),
    SafetyCheck("firewalls of the servers", firewall.refusals, stages("configure")),
    SafetyCheck("ZooKeeper's data", of_hosts(zookeeper_members.before_start), stages("zookeeper"), Effect.START),
    SafetyCheck("remaining quorum", _remaining_quorum, stages("zookeeper"), Effect.REMOVE),
)


def protecting(touched: Collection[tuple[str, Effect]]) -> list[SafetyCheck]:
    """Return the checks that apply to a run. `touched` has a pair (component, effect) for everything that it does."""
    return [check for check in CHECKS if any((name, check.effect) in touched for name in check.protects)]


def of_bootstrap() -> list[SafetyCheck]:
    """Return the checks of a run through all stages."""
    return [check for check in CHECKS if check.effect is Effect.INSTALL]


def judge(checks: Iterable[SafetyCheck], survey: SurveyedRun) -> list[Problem]:
    return [problem for check in checks for problem in check.find(survey)]


def refusals(
    cluster: Cluster, facts: Mapping[str, Facts], servers: Mapping[str, Facts] | None = None, *, in_steps: bool = False
) -> list[Problem]:
    """Return the refusals that `bootstrap` would meet, for commands that only report them.

    The arguments become the fields of a `SurveyedRun`, with `in_steps` as `changes_members`. A check is skipped if the
    extra facts that it needs were not gathered. For example, `doctor` does not simulate the installation of packages.
    """
    gathered = {extra for extra in Extra if all(map(extra.is_in, facts.values()))}
    hosts = [host for host in cluster.hosts if host.name in facts]
    survey = SurveyedRun(cluster=cluster, hosts=hosts, facts=facts, servers=servers, changes_members=in_steps)
    return judge((check for check in of_bootstrap() if gathered.issuperset(check.needs)), survey)
