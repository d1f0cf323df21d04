"""Finds the apps, pods and jobs that an operation would deprive of something they use.

These functions run before the operation makes its first change. `find_withdrawals` compares what the hosts provide now
with what they will provide afterwards: secrets, DNS names, agents, and the ingress. Each thing that is taken away is a
`Withdrawal`. `find_losses` then pairs each withdrawal with its "dependents": the apps, pods and jobs that use the
thing.

The present state comes from the hosts' facts. The future state comes from an `Impact`, in which the operation describes
its own effects.

Running tasks and persistent volumes are not covered here. An operation that destroys them lists the affected apps
itself, in `Impact.interrupted`.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import msgspec

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.base import Impact
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.dependents import downloads
from mesosctl.operations.dependents.listing import Json, Listing
from mesosctl.operations.hooks import CONFIGURE
from mesosctl.problems import Problem
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlState
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.ingress import name_certificates
from mesosctl.tasks.ingress.component import COMPONENT as INGRESS
from mesosctl.tasks.marathon import secret_keys
from mesosctl.tasks.mesos import offered, task_user
from mesosctl.tasks.mesos.flags import agent_flags, limit_flags
from mesosctl.tasks.mesos.service import AGENT
from mesosctl.tasks.names.component import COMPONENT as NAMES
from mesosctl.tasks.sections.ingress import Ingress
lazy from mesosctl.clients.master import parse_agent
lazy from mesosctl.clients.placement import satisfies_constraints
lazy from mesosctl.clients.requirements import read_constraints
lazy from mesosctl.operations.dependents.uses import Uses

# The ids with which the operator accepts each kind of loss: `--accept lost-secrets`.
LOST_SECRETS = "lost-secrets"
LOST_NAMES = "lost-names"
LOST_URLS = "lost-urls"
LOST_HOST = "lost-host"
LOST_OWNER = "lost-owner"
LOST_AUTHORITY = "lost-authority"

_MAX_LISTED_DEPENDENTS = 20
"""How many dependents a message lists by name."""


class Dependent(NamedTuple):
    """An app, a pod or a job."""

    id: str
    name: str
    """The name in messages. A job's name is "job ID", because the id alone does not show that it is a job."""
    definition: Json
    urls: Sequence[AppUrl] = ()
    """The app's URLs that the ingress serves now."""

    def uses(self) -> Uses:
        """Parse the definition, and return an object that tells whether the definition uses DNS names or the
        ingress.
        """
        return Uses(self.id, self.definition)


@frozen(kw_only=True)
class Withdrawal:
    """The removal of something that apps may use, such as secrets or DNS names."""

    id: str
    """The id that the operator passes to `--accept` to allow the withdrawal."""
    what: str
    """The beginning of the message. A colon and the names of the affected dependents follow it."""
    fix: str
    concerns: Callable[[Dependent], bool]
    """The function that returns whether a dependent uses what is withdrawn."""
    describe: Callable[[Dependent], str] = lambda dependent: dependent.name
    is_announced: bool = False
    """True if the withdrawal is the purpose of the operation, so that it needs no `--accept`."""
    is_certain: bool = True
    """False if the facts alone cannot show whether anything is taken away, because that depends on the apps'
    definitions.
    """
    excuses_apps: bool = True
    """False if the affected apps must still work after the operation."""


class Loss(NamedTuple):
    """A withdrawal, and the apps, pods and jobs that it affects."""

    withdrawal: Withdrawal
    dependents: Sequence[Dependent]

    def __str__(self) -> str:
        names = list(map(self.withdrawal.describe, self.dependents))
        more = f" and {len(names) - _MAX_LISTED_DEPENDENTS} more" if len(names) > _MAX_LISTED_DEPENDENTS else ""
        return f"{self.withdrawal.what}: {', '.join(names[:_MAX_LISTED_DEPENDENTS])}{more}"

    def to_refusal(self) -> Problem:
        """Return the problem that stops the operation until the operator accepts this loss."""
        apps = tuple(dependent.id for dependent in self.dependents)
        return Problem(self.withdrawal.id, (), str(self), self.withdrawal.fix, apps=apps, may_be_accepted=True)


def uses_names(dependent: Dependent) -> bool:
    return dependent.uses().needs_names()


def has_urls(dependent: Dependent) -> bool:
    """Whether the dependent uses the ingress.

    The labels are checked too, because Apache's Marathon does not report URLs.
    """
    return bool(dependent.urls) or dependent.uses().has_ingress_labels()


_NO_NAMES = Withdrawal(
    id=LOST_NAMES,
    what="service discovery (`names`) will be turned off, but these apps use a VIP or one of its DNS names",
    fix="keep `names` in the inventory, or change these definitions first",
    concerns=uses_names,
)
_NO_INGRESS = Withdrawal(
    id=LOST_URLS,
    what="no host will be an ingress, so these apps will lose their URLs",
    fix="keep the role ingress, or give it to another host",
    concerns=has_urls,
)


def find_withdrawals(context: ClusterReader, impact: Impact) -> list[Withdrawal]:
    """Return everything that the plan takes away, judging by the facts that were gathered from the hosts.

    Marathon is not asked, so some of these withdrawals may affect nobody.
    """
    selected_facts = [context.facts[host.name] for host in context.reached_hosts]
    withdrawals = [
        *_find_announced_withdrawals(impact.desired_cluster or context.cluster, impact),
        *_find_leaving_agents_withdrawal(context, impact),
        *_find_ca_withdrawal(context.cluster, impact),
    ]

    # The new configuration can take away more. An operation may run only some stages of the setup, and a stage that is
    # skipped takes nothing away.
    if cluster := impact.desired_cluster:
        if impact.includes(CONFIGURE):
            withdrawals += [
                *_find_secrets_withdrawal(cluster, selected_facts),
                *_find_account_withdrawal(cluster, selected_facts),
                *_find_limits_withdrawal(cluster, selected_facts),
                *_find_former_agents_withdrawal(context, cluster),
            ]
            withdrawals += _find_relabelled_agents_withdrawal(context, cluster)
        if impact.includes("proxy") or impact.includes("prepare"):
            withdrawals += _find_download_withdrawal(context, cluster)
        if impact.includes(NAMES.stage):
            withdrawals += _find_names_withdrawal(cluster, selected_facts)
        if impact.includes(INGRESS.stage):
            withdrawals += _find_ingress_withdrawal(cluster, selected_facts)

    return withdrawals


def find_losses(withdrawals: Sequence[Withdrawal], listing: Listing) -> list[Loss]:
    """Return a `Loss` for each withdrawal that affects at least one app, pod or job of the listing."""
    dependents = list(_list_dependents(listing)) if withdrawals else []
    candidates = (Loss(withdrawal, list(filter(withdrawal.concerns, dependents))) for withdrawal in withdrawals)
    return [loss for loss in candidates if loss.dependents]


def _list_dependents(listing: Listing) -> Iterator[Dependent]:
    for app in listing.apps:
        # Read the raw JSON. Decoding the whole app would import all of Marathon's model, and slow down even a run that
        # changes nothing.
        urls = msgspec.convert((app.get("diagnosis") or {}).get("urls", ()), list[AppUrl])
        yield Dependent(app["id"], app["id"], app, [url for url in urls if url.state == UrlState.SERVED])
    for pod in listing.pods:
        yield Dependent(pod["id"], pod["id"], pod["spec"])
    for job in listing.jobs:
        yield Dependent(job["id"], f"job {job['id']}", job["run"])


def _find_secrets_withdrawal(cluster: Cluster, host_facts: Sequence[Facts]) -> Iterator[Withdrawal]:
    """Yield a withdrawal if Marathon supports secrets now, and will not with this cluster's settings."""
    has_secrets = any(facts.mesos.marathon and "secret_keys" in facts.mesos.marathon.flags for facts in host_facts)
    if not has_secrets:
        return

    future_flags = {**secret_keys.build_flags(cluster), **cluster.marathon.flags}
    if "secret_keys" not in future_flags:
        yield Withdrawal(
            id=LOST_SECRETS,
            what="secrets will be turned off, so these apps or jobs cannot start new tasks",
            fix="keep `secrets: true` under `marathon`, or remove the secrets from these definitions first",
            concerns=lambda dependent: bool(dependent.definition.get("secrets")),
        )


class _Accounts(NamedTuple):
    """The Unix accounts that Marathon uses for commands and pods that have no `user`."""

    shared: str
    """The default account."""
    by_group: bool
    """Whether each group of apps has its own account, which the group's apps use instead of the default account."""

    @classmethod
    def from_flags(cls, flags: Mapping[str, str]) -> _Accounts:
        return cls(task_user.read_default_account(flags), "group_users" in flags)


def _find_account_withdrawal(cluster: Cluster, host_facts: Sequence[Facts]) -> Iterator[Withdrawal]:
    """Yield a withdrawal if tasks without a `user` will run under a different Unix account.

    The change affects the tasks that write to a directory of their host, because the directory still belongs to the old
    account. Persistent volumes are not affected, because the agent gives them to the new account. Nothing is lost if
    the new account is root.
    """
    new = _Accounts.from_flags(task_user.list_declared_flags(cluster))
    present = {_Accounts.from_flags(facts.mesos.marathon.flags) for facts in host_facts if facts.mesos.marathon}
    is_unchanged = all(accounts == new for accounts in present)
    if new.shared == "root" or is_unchanged:
        return
    only_groups_change = all(accounts.shared == new.shared for accounts in present)

    def concerns(dependent: Dependent) -> bool:
        # The id of an app or a pod is a path. In the id of a job, dots separate the groups.
        separator = "/" if dependent.id.startswith("/") else "."
        is_in_group = separator in dependent.id.removeprefix("/")
        return (is_in_group or not only_groups_change) and _writes_to_host_as_default_user(dependent.definition)

    yield Withdrawal(
        id=LOST_OWNER,
        what="new tasks will run as another account, which may be unable to write to the hostPath of these apps or "
        "jobs",
        fix="set `user` in their definitions to the account that owns the files, or change the files' owner",
        concerns=concerns,
    )


def _writes_to_host_as_default_user(definition: Json) -> bool:
    """Whether the definition runs as the default account, outside Docker, and mounts a host directory writable."""
    container = definition.get("container") or {}
    if definition.get("user") or definition.get("docker") or container.get("type") == "DOCKER":
        return False
    if (containers := definition.get("containers")) and all(member.get("user") for member in containers):
        return False

    volumes = (*container.get("volumes", ()), *definition.get("volumes", ()))
    return any(
        (volume.get("hostPath") or volume.get("host") or "").startswith("/") and volume.get("mode") != "RO"
        for volume in volumes
    )


def _find_limits_withdrawal(cluster: Cluster, host_facts: Sequence[Facts]) -> Iterator[Withdrawal]:
    """Yield a warning for each of Marathon's limits that changes, about the definitions that will newly exceed it."""
    present = next((facts.mesos.marathon for facts in host_facts if facts.mesos.marathon), None)
    if not present:
        return
    old, new = (
        {name: int(value) for name, value in re.findall(r"(\w+)=(\d+)", flags.get("limits", ""))}
        for flags in (present.flags, {**limit_flags(cluster.marathon.limits), **cluster.marathon.flags})
    )

    for name in sorted({name for name, _ in old.items() ^ new.items()}):
        yield Withdrawal(
            id="lost-apps",
            what=f"Marathon's limit `{name}` will be too low for these apps or jobs, so they could neither grow nor "
            "be created again",
            fix="raise it in marathon.limits",
            concerns=partial(_will_exceed_limit, name, old, new),
            is_announced=True,
            excuses_apps=False,
        )


def _will_exceed_limit(name: str, old: Mapping[str, int], new: Mapping[str, int], dependent: Dependent) -> bool:
    uses = dependent.uses()
    return uses.exceeds_limit(name, new) and not uses.exceeds_limit(name, old)


def _find_leaving_agents_withdrawal(context: ClusterReader, impact: Impact) -> Iterator[Withdrawal]:
    """Yield a withdrawal if the purpose of the operation is to remove agents from the cluster."""
    if leaving := [host for host in context.cluster.with_role(Role.AGENT) if host.name in impact.leaving]:
        yield replace(
            _make_agents_withdrawal(context, impact.desired_cluster or context.cluster, leaving), is_announced=True
        )


def _find_former_agents_withdrawal(context: ClusterReader, cluster: Cluster) -> Iterator[Withdrawal]:
    """Yield a withdrawal if selected hosts run an agent now, but the inventory no longer gives them the agent role."""
    installed = (host for host in context.reached_hosts if AGENT in context.facts[host.name].enabled)
    if former := [host for host in installed if not host.has(Role.AGENT)]:
        yield _make_agents_withdrawal(context, cluster, former)


def _find_relabelled_agents_withdrawal(context: ClusterReader, cluster: Cluster) -> Iterator[Withdrawal]:
    """Yield a withdrawal if agents get another host name, other attributes or another fault domain.

    A dependent is affected if its placement constraints match such an agent now, but will not match the agent
    afterwards. That is a refusal if no agent will match, and otherwise a warning.
    """
    changed: dict[str, tuple[Mapping[str, str], Mapping[str, str]]] = {}
    for host in context.reached_hosts:
        present = context.facts[host.name].mesos.agent
        if present and present.started and host.has(Role.AGENT):
            before, after = present.flags, agent_flags(cluster, host)
            if _describe_for_constraints(before) != _describe_for_constraints(after):
                changed[host.name] = before, after
    if not changed:
        return

    selected = {host.name for host in context.limit.hosts}

    def will_match(dependent: Dependent, host: Host) -> bool:
        if host.name not in context.facts:
            return True  # the agent keeps settings that are unknown here
        present = context.facts[host.name].mesos.agent
        flags = present.flags if present and host.name not in selected else agent_flags(cluster, host)
        return _matches_agent(dependent, flags)

    def keeps_an_agent(dependent: Dependent) -> bool:
        return any(will_match(dependent, host) for host in cluster.with_role(Role.AGENT))

    def loses_an_agent(dependent: Dependent) -> bool:
        return any(
            _matches_agent(dependent, old) and not _matches_agent(dependent, new) for old, new in changed.values()
        )

    yield Withdrawal(
        id=LOST_HOST,
        what="no agent will match the constraints of these apps or jobs any more, so they could not start again",
        fix="keep the agents' names, attributes and zones, or first let the constraints allow both values",
        concerns=lambda dependent: loses_an_agent(dependent) and not keeps_an_agent(dependent),
    )

    where = f"{'one or more of ' if len(changed) > 1 else ''}{host_list(list(changed), 60)}"
    yield Withdrawal(
        id=LOST_HOST,
        what=f"running instances will stay, but {where} will no longer match the constraints of these apps or jobs",
        fix="change these constraints too",
        concerns=lambda dependent: loses_an_agent(dependent) and keeps_an_agent(dependent),
        is_announced=True,
        is_certain=False,
    )


def _matches_agent(dependent: Dependent, flags: Mapping[str, str]) -> bool:
    """Whether the dependent's constraints allow an agent with these flags."""
    return satisfies_constraints(dependent.definition, parse_agent(_describe_for_constraints(flags)))


def _describe_for_constraints(flags: Mapping[str, str]) -> Json:
    """Return the fields that placement constraints test, for an agent with these flags.

    The format is the same as in the master's `/slaves` endpoint.
    """
    domain = None
    # The flag is not JSON if it is unset, or if it is the path of a file.
    with suppress(ValueError):
        domain = json.loads(flags.get("domain", ""))
    attributes = offered.parse_amounts(flags.get("attributes", ""))
    return {"hostname": flags.get("hostname", ""), "attributes": attributes, "domain": domain}


def _make_agents_withdrawal(context: ClusterReader, cluster: Cluster, hosts: Sequence[Host]) -> Withdrawal:
    """Return the withdrawal of the agents on `hosts`.

    A dependent is affected if its constraints allow one of these agents, but no agent that stays.
    """
    names = [host.name for host in hosts]
    # The inventory may have dropped an agent's attributes together with its role.
    installed = {name: facts.mesos.agent.flags for name, facts in context.facts.items() if facts.mesos.agent}
    gone = [{"hostname": agent_hostname(cluster, host), **installed.get(host.name, {})} for host in hosts]
    staying = [agent_flags(cluster, host) for host in cluster.with_role(Role.AGENT) if host.name not in names]

    def is_pinned(dependent: Dependent) -> bool:
        matches = partial(_matches_agent, dependent)
        return (
            bool(read_constraints(dependent.definition)) and any(map(matches, gone)) and not any(map(matches, staying))
        )

    return Withdrawal(
        id=LOST_HOST,
        what=f"{host_list(names, 60)} will run no more tasks, and the constraints of these apps or jobs allow no "
        "other agent",
        fix="keep the role agent, or change these constraints first",
        concerns=is_pinned,
    )


def _find_download_withdrawal(context: ClusterReader, cluster: Cluster) -> Iterator[Withdrawal]:
    """Yield a warning about the servers in apps' `fetch` that agents will reach another way, if their proxy changes."""
    agents = (context.facts.get(host.name) for host in context.limit.hosts if host.has(Role.AGENT))
    present = {facts.proxy_files.settings for facts in agents if facts and AGENT in facts.started}
    if not downloads.may_change_routes(cluster, present):
        return

    def list_changes(dependent: Dependent) -> list[str]:
        return sorted(set(downloads.list_route_changes(cluster, present, dependent.definition)))

    yield Withdrawal(
        id="proxy-blocked",
        what="these apps will download their files another way, and cannot start a task unless that way works",
        fix="",
        concerns=lambda dependent: bool(list_changes(dependent)),
        describe=lambda dependent: f"{dependent.name} ({', '.join(list_changes(dependent))})",
        is_announced=True,
        is_certain=False,
        excuses_apps=False,
    )


def _find_names_withdrawal(cluster: Cluster, host_facts: Sequence[Facts]) -> Iterator[Withdrawal]:
    """Yield a withdrawal if a host serves DNS names and VIPs now, and no host will afterwards."""
    if any(NAMES.service in facts.enabled for facts in host_facts) and not cluster.with_role(Role.NAMES):
        yield _NO_NAMES


def _find_ingress_withdrawal(cluster: Cluster, host_facts: Sequence[Facts]) -> Iterator[Withdrawal]:
    """Yield a withdrawal for the URLs that the ingress may stop serving, if a selected host runs an ingress now.

    All URLs are lost if no host keeps the ingress role. Otherwise, a URL is lost only if its app's group is not in
    `ingress.groups`, its port is not in `ingress.service_ports`, or its host name loses its certificate.
    """
    if not any(INGRESS.service in facts.enabled for facts in host_facts):
        return
    if not cluster.with_role(Role.INGRESS):
        yield _NO_INGRESS
        return

    settings = cluster.settings(Ingress)
    yield Withdrawal(
        id=LOST_URLS,
        what="the ingress will no longer have the group or the service port of these apps",
        fix="keep it in ingress.groups or ingress.service_ports, or change these definitions first",
        concerns=lambda dependent: bool(dependent.urls) and dependent.uses().would_lose_url(settings, dependent.urls),
        is_certain=False,
    )

    served = {pem for facts in host_facts for pem in facts.tls.ingress_certificates}

    def list_uncertified_names(dependent: Dependent) -> list[str]:
        names = {url.host_name for url in dependent.urls if url.host_name}
        return sorted(
            name
            for name in names
            if not name_certificates.may_be_certified(cluster, name)
            and any(not name_certificates.find_flaw(pem, name) for pem in served)
        )

    yield Withdrawal(
        id=LOST_URLS,
        what="HTTPS clients will reject these apps, because their host names will lose their certificates",
        fix="keep the names in ingress.domains, ingress.certificates or ingress.acme, or change these apps first",
        concerns=lambda dependent: bool(list_uncertified_names(dependent)),
        describe=lambda dependent: f"{dependent.name} ({', '.join(list_uncertified_names(dependent))})",
        is_certain=False,
    )


def _find_announced_withdrawals(cluster: Cluster, impact: Impact) -> Iterator[Withdrawal]:
    """Yield the withdrawals of DNS names and of the ingress, if the operation removes these services on purpose.

    A removal is on purpose if all hosts with that role leave the cluster.
    """
    for role, withdrawal in ((Role.NAMES, _NO_NAMES), (Role.INGRESS, _NO_INGRESS)):
        hosts = cluster.with_role(role)
        if hosts and all(host.name in impact.leaving for host in hosts):
            yield replace(withdrawal, is_announced=True)


def _find_ca_withdrawal(cluster: Cluster, impact: Impact) -> Iterator[Withdrawal]:
    """Yield a withdrawal if the operation replaces the CA that signs the certificates of the ingress's domains."""
    domains = cluster.settings(Ingress).domains
    if not (impact.replaces_ca and domains and cluster.with_role(Role.INGRESS)):
        return

    yield Withdrawal(
        id=LOST_AUTHORITY,
        what="HTTPS clients that trust only the current CA will reject the new certificates of these apps",
        fix="add --pause, which stops while both CAs are valid, so that you can give your clients the new ca.pem",
        concerns=lambda dependent: dependent.uses().has_host_name_in(domains),
    )
