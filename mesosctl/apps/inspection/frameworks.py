"""Describes the frameworks that share a cluster, for `mesosctl framework`. Only Apache Mesos' own API is used."""

import shlex
from collections.abc import Iterable, Mapping, Sequence

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import SCALARS, Framework, RoleLimit, includes_any
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.support.frozen import frozen
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.support.text import list_some
lazy from mesosctl.apps.inspection.connection import ClusterConnection
lazy from mesosctl.clients import endpoints
lazy from mesosctl.model.state import ClusterState
lazy from mesosctl.tasks.common import zookeeper_url

_UNITS = {"cpus": "CPUs", "mem": "MB", "disk": "MB of disk", "gpus": "GPUs"}


@frozen(kw_only=True)
class FrameworkOverview:
    """One framework, as a row of `mesosctl framework list`."""

    name: str
    id: str | None
    state: str
    """`connected`, `inactive` or `disconnected`. It is `unregistered` if only the inventory has the framework."""
    principal: str | None
    roles: Sequence[str]
    tasks: int
    used: Mapping[str, float]
    offered: Mapping[str, float]
    """The resources in the offers that it has not answered yet."""
    limits: Sequence[RoleLimit]
    """The limits of its roles, which it shares with the other frameworks in those roles."""


def list_frameworks(connection: ClusterConnection) -> list[FrameworkOverview]:
    """Return the registered frameworks, and the declared ones that are not registered, sorted by name."""
    frameworks, limits = connection.mesos.list_frameworks(), connection.mesos.list_role_limits()
    declared = connection.cluster.frameworks if connection.cluster else {}
    for name in declared.keys() - {framework.principal for framework in frameworks}:
        frameworks.append(Framework(id="", name=name, principal=name, roles=(declared[name].role,)))

    rows = [
        FrameworkOverview(
            name=framework.name,
            id=framework.id or None,
            state=_describe_state(framework),
            principal=framework.principal,
            roles=framework.roles,
            tasks=len(framework.tasks),
            used=sum_amounts([framework.used]),
            offered=sum_offers(framework),
            limits=[limit for limit in limits if includes_any(limit.role, framework.roles)],
        )
        for framework in frameworks
    ]
    return sorted(rows, key=lambda row: (row.name, row.id or ""))


def _describe_state(framework: Framework) -> str:
    if not framework.id:
        return "unregistered"
    if not framework.connected:
        return "disconnected"
    return "connected" if framework.active else "inactive"


def build_variables(connection: ClusterConnection, name: str) -> dict[str, str]:
    """Return the environment with which the scheduler of a declared framework connects. Raises MesosctlError."""
    cluster = connection.require_inventory()
    if name not in cluster.frameworks:
        fix = "add it to `frameworks` there, and run: mesosctl bootstrap"
        if cluster.frameworks:
            fix = f"it has {list_some(sorted(cluster.frameworks), 'frameworks')}. For another, {fix}"
        raise UsageError(f"the inventory declares no framework {name}", where=str(cluster.path), fix=fix)

    # Generated secrets derive from this machine's copy of the cluster's secrets. Connecting to a master renews that
    # copy if it is outdated, and fails if it is missing.
    endpoints.require_vault(cluster)
    connection.mesos.leader().close()
    cluster = connection.require_inventory()

    framework = cluster.frameworks[name]
    return {
        "MESOS_MASTER": zookeeper_url(cluster, cluster.mesos.zk_path, login=False),
        "MESOS_MASTER_URLS": ",".join(endpoints.list_master_urls(cluster)),
        "MESOS_PRINCIPAL": name,
        "MESOS_SECRET": cluster.get_framework_secret(name).reveal(),
        "MESOS_ROLE": framework.role,
        "MESOS_USER": framework.users[0],
        "MESOS_CA_FILE": str(ClusterState(cluster.state_dir).authorities.absolute()),
    }


def select_marathons(apis: ClusterApis, frameworks: Sequence[Framework]) -> list[Framework]:
    """Return the registrations of the cluster's Marathon, including those from before it lost its state.

    Any framework can call itself "marathon", so the name alone decides only if Marathon cannot be asked.
    """
    try:
        marathon_id = apis.marathon.framework_id()
    except MesosctlError as error:
        raise_if_refused(error)
        marathon_id = None

    if current := next((framework for framework in frameworks if framework.id == marathon_id), None):
        return [other for other in frameworks if (other.name, other.principal) == (current.name, current.principal)]
    flags = apis.cluster.marathon.flags if apis.cluster else {}
    return [framework for framework in frameworks if framework.name == flags.get("framework_name", "marathon")]


def select_named(frameworks: Iterable[Framework], reference: str) -> list[Framework]:
    """Return the frameworks that have this id, name or principal."""
    frameworks = list(frameworks)
    by_id = [framework for framework in frameworks if framework.id == reference]
    return by_id or [framework for framework in frameworks if reference in (framework.name, framework.principal)]


def choose_reference(framework: Framework, frameworks: Sequence[Framework]) -> str:
    """Return the argument that selects only this framework in a command: its name if possible, and else its id."""
    is_plain = shlex.quote(framework.name) == framework.name and not framework.name.startswith("-")
    return framework.name if is_plain and select_named(frameworks, framework.name) == [framework] else framework.id


def sum_amounts(parts: Iterable[Mapping[str, float]]) -> dict[str, float]:
    """Add up scalar resources, to the three decimal places that Mesos counts."""
    parts = list(parts)
    return {name: round(sum(part.get(name, 0) for part in parts), 3) for name in SCALARS}


def sum_offers(framework: Framework) -> dict[str, float]:
    return sum_amounts(offer.resources for offer in framework.offers)


def describe_amounts(amounts: Mapping[str, float]) -> str:
    """Return a text such as `2.5 CPUs, 512 MB`."""
    parts = (f"{amount:.10g} {_UNITS.get(name, name)}" for name, amount in sorted(amounts.items(), key=_rank))
    return ", ".join("1 CPU" if part == "1 CPUs" else part for part in parts)


def _rank(item: tuple[str, float]) -> int:
    return SCALARS.index(item[0]) if item[0] in SCALARS else len(SCALARS)


def describe_use(amounts: Mapping[str, float]) -> str:
    """Return the CPUs and the memory among these amounts as text."""
    return describe_amounts({name: amounts[name] for name in ("cpus", "mem")})
