"""The baseline, which lists what a cluster could do before a change, and its copies on the servers.

Without the copies, the run after a failed or interrupted change would take the damage for the cluster's usual state.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import NamedTuple

import msgspec

from mesosctl.engine.probe import ask_without_failing
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.dependents.listing import WorkingApp
from mesosctl.tasks.record.revision import BASELINE
from mesosctl.templates.filters import sh


class Kind(StrEnum):
    """The kinds of abilities. A service needs the earlier ones for the later ones."""

    RUNS = "runs"
    """The service's process runs, and does not keep exiting."""
    SERVES = "serves"
    """The service answers, and knows its leader if it has one."""
    CONNECTS = "connects"
    """An agent is registered, Marathon is subscribed, or the ingress or the names follow Marathon."""
    OFFERS = "offers"
    """The master offers an agent's free resources, or Marathon accepts the resources of some agent."""
    OFFERS_DOCKER = "offers-docker"
    """The agent's offers do not say that it cannot reach Docker."""
    LAUNCHES = "launches"
    """A new task starts."""
    KEEPS_TASKS = "keeps-tasks"
    """The agent's tasks survive its restart. The plan promises this, so no baseline has to list it."""


class Ability(NamedTuple):
    role: Role
    kind: Kind
    host: str = ""
    """The host's name, or "" for an ability of the whole cluster."""


OFFER_KINDS = (Kind.OFFERS, Kind.OFFERS_DOCKER)
LAUNCHING = Ability(Role.AGENT, Kind.LAUNCHES)

Faults = dict[Ability, str]
"""For each missing ability, a phrase that says what is wrong. It follows the service's name in a message."""


class UrlRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A client's request to one ingress host, either for a host name or at a service port."""

    app: str
    version: str
    ingress: str
    scheme: str
    name: str
    service_port: int
    path: str

    def __str__(self) -> str:
        url = f"{self.scheme}://{self.name}{self.path}" if self.name else f"port {self.service_port}"
        return f"{url} of {self.app} on {self.ingress}"


class Baseline(msgspec.Struct, kw_only=True):
    """What worked before a change, and how far the change has come. It has no secrets, and no setting's value."""

    id: str
    """The id of the run that began the change."""
    revision: int = 0
    keepers: set[str] = set()
    """The servers that have been given a copy."""
    has_failed: bool = True
    """Whether the last check found a fault. If not, the change is merely unchecked."""
    abilities: set[Ability] = set()
    apps: dict[str, WorkingApp] = {}
    urls: set[UrlRequest] = set()
    """The requests that the ingress let through."""
    app_agent: str = ""
    """The agent on which Marathon started the test app, or "" if it did not."""
    launches: dict[str, bool] = {}
    """For the few agents that got a test task before the change, whether it started."""
    unchecked_agents: dict[str, list[str]] = {}
    """The agents that were restarted and have not passed their check, each with tasks that it had to keep."""
    changed_files: dict[str, set[str]] = {}
    """The services' files that have changed, each with the names of its changed settings."""
    changed_hosts: set[str] = set()


def find_stored(cluster: Cluster, facts: Mapping[str, Facts]) -> Baseline | None:
    """Return the baseline of an earlier change that has not passed its check, without removed hosts and roles."""
    copies: dict[str, Baseline] = {}
    for name, host_facts in facts.items():
        with suppress(msgspec.DecodeError):
            copies[name] = msgspec.json.decode(host_facts.record.baseline, type=Baseline)

    installed = {name for name, host_facts in facts.items() if not host_facts.is_new_host}

    def is_current(copy: Baseline) -> bool:
        # A server that was down when the check passed still has its copy, but the other keepers do not.
        return all(name in copies and copies[name].id == copy.id for name in copy.keepers & installed)

    baseline = max(filter(is_current, copies.values()), key=lambda copy: copy.revision, default=None)
    if not baseline:
        return None

    members = [host for host in cluster.hosts if host.name in installed or host.name not in facts]
    services = {(role, name) for host in members for role in host.roles for name in (host.name, "")}
    baseline.abilities = {ability for ability in baseline.abilities if (ability.role, ability.host) in services}
    baseline.unchecked_agents = {
        name: tasks for name, tasks in baseline.unchecked_agents.items() if (Role.AGENT, name) in services
    }
    baseline.changed_hosts &= {host.name for host in members}
    return baseline


def store(run: Run, baseline: Baseline, servers: Sequence[Host]) -> None:
    """Write the next revision of the baseline to the servers. Its `keepers` are then those that have it."""
    baseline.revision += 1
    baseline.keepers = {host.name for host in servers}

    text = sh(msgspec.json.encode(baseline).decode())
    script = f"if printf '%s\\n' {text} >{BASELINE}.new && mv {BASELINE}.new {BASELINE}; then tell stored yes; fi\n"
    answers, _ = ask_without_failing(run, servers, lambda host: script)

    # A keeper without a copy would make the other copies look outdated.
    succeeded = [host for host in servers if host.name in answers and answers[host.name].first("stored")]
    if len(succeeded) < len(servers):
        store(run, baseline, succeeded)


def delete(run: Run, servers: Sequence[Host]) -> None:
    ask_without_failing(run, servers, lambda host: f"rm -f {BASELINE}\n")
