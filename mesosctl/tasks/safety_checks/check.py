"""What a safety check declares, and what it gets to see."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from mesosctl import tasks
from mesosctl.facts import Facts
from mesosctl.facts.extras import Extra
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Effect


@frozen(kw_only=True)
class SurveyedRun:
    """What is known before a run. Facts are by host name, and hosts that do not answer have none."""

    cluster: Cluster
    hosts: Sequence[Host]
    """The hosts that the run writes to."""
    facts: Mapping[str, Facts]
    """Of those hosts, with the extras that the checks need."""
    servers: Mapping[str, Facts] | None = None
    """Of the cluster's other servers; None if they were not asked."""
    changes_members: bool = False
    """The run changes ZooKeeper's members one at a time, so only the first of these changes counts."""

    @property
    def all_facts(self) -> Mapping[str, Facts]:
        return {**(self.servers or {}), **self.facts}

    @property
    def ensembles(self) -> Mapping[str, Facts]:
        """The facts of the hosts and of the other members of their ensembles, whose data they may take over."""
        roles = {role for role in (Role.ZOOKEEPER, Role.MASTER) if any(host.has(role) for host in self.hosts)}
        others = {name: facts for name, facts in (self.servers or {}).items() if self.cluster.host(name).roles & roles}
        return {**others, **self.facts}


Finder = Callable[[SurveyedRun], Iterable[Problem]]
Rule = Callable[[Cluster, Mapping[str, Facts]], Iterable[Problem]]


@frozen()
class SafetyCheck:
    """A reason to refuse any run that has the `effect` on one of the components that it `protects`."""

    name: str
    find: Finder
    protects: frozenset[str]
    effect: Effect = Effect.INSTALL
    needs: Collection[Extra] = ()


def stages(*names: str) -> frozenset[str]:
    """Return the components of these stages. Some commands and all Ansible roles apply only a part of a stage."""
    return frozenset(component for name in names for component in tasks.stage(name).components)


def of_hosts(rule: Rule) -> Finder:
    """Apply a rule to the hosts that the run writes to."""
    return lambda survey: rule(survey.cluster, survey.facts)


def of_ensembles(rule: Rule) -> Finder:
    """Apply a rule to those hosts, and to the other members of their ensembles."""
    return lambda survey: rule(survey.cluster, survey.ensembles)
