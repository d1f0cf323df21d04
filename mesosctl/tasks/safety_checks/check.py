"""The types for declaring safety checks. The table of all checks is in this package's `__init__.py`."""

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
    """What is known before a run. Facts are stored by host name, and a host that has not answered has no facts."""

    cluster: Cluster
    hosts: Sequence[Host]
    """The hosts that the run writes to."""
    facts: Mapping[str, Facts]
    """The facts of `hosts`, including the optional facts that the checks have asked for with `SafetyCheck.needs`."""
    servers: Mapping[str, Facts] | None = None
    """The facts of the servers (ZooKeeper, masters, Marathon) that are not in `hosts`. None if they were not asked."""
    changes_members: bool = False
    """Whether the run adds or removes ZooKeeper servers one at a time. If so, the checks judge only the first step."""
    installs_software: bool = True
    """Whether the run installs the programs of Mesos and Marathon. Otherwise the hosts keep their versions."""

    @property
    def all_facts(self) -> Mapping[str, Facts]:
        return {**(self.servers or {}), **self.facts}

    @property
    def ensembles(self) -> Mapping[str, Facts]:
        """The facts of `hosts`, plus the facts of their peers among the ZooKeeper servers and the masters.

        For example, if `hosts` has one ZooKeeper server, the facts of all ZooKeeper servers are included. The peers
        matter because a server may get its data from its peers.
        """
        roles = {role for role in (Role.ZOOKEEPER, Role.MASTER) if any(host.has(role) for host in self.hosts)}
        others = {name: facts for name, facts in (self.servers or {}).items() if self.cluster.host(name).roles & roles}
        return {**others, **self.facts}


Finder = Callable[[SurveyedRun], Iterable[Problem]]
"""A function that finds the refusals for a run."""
Rule = Callable[[Cluster, Mapping[str, Facts]], Iterable[Problem]]
"""A simpler form of a `Finder`, which needs only the cluster and the facts by host name."""


@frozen()
class SafetyCheck:
    """A check that protects some components.

    `effect` is an action, such as installing or removing. A run must pass the check if it performs that action on a
    component in `protects`. `find` yields the refusals. `needs` lists the optional facts that must be gathered for the
    check.
    """

    name: str
    find: Finder
    protects: frozenset[str]
    effect: Effect = Effect.INSTALL
    needs: Collection[Extra] = ()


def components_of_stages(*names: str) -> frozenset[str]:
    """Return the components of these stages, for `SafetyCheck.protects`.

    Checks protect components and not whole stages, because some commands and all Ansible roles apply only a part of a
    stage.
    """
    return frozenset(component for name in names for component in tasks.get_stage(name).components)


def apply_to_hosts(rule: Rule) -> Finder:
    """Return a finder that gives `rule` the facts of the hosts that the run writes to."""
    return lambda survey: rule(survey.cluster, survey.facts)


def apply_to_ensembles(rule: Rule) -> Finder:
    """Return a finder that gives `rule` the facts in `SurveyedRun.ensembles`."""
    return lambda survey: rule(survey.cluster, survey.ensembles)
