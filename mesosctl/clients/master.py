"""A client of the leading Mesos master, for mesosctl's commands.

The client lists agents, tasks and frameworks. It also makes the operator API calls that take an agent out of service.

The master may be Apache Mesos, or the compatible master that comes with mesosctl. Only mesosctl's master has the routes
under `/page/`. If those routes are missing, the methods that use them return empty results.
"""

import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

import msgspec

from mesosctl.errors import MesosctlError
from mesosctl.model import Host
from mesosctl.shared.host_and_port import strip_port
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.transport import TransportError
from mesosctl.transport.http.client import HttpAnswer, HttpClient

Json = dict[str, Any]
ELECTION_SECONDS = 30.0
"""How long to wait for a leader while some masters respond. ZooKeeper notices a lost leader after ten seconds."""
NOT_LEADING = (307, 503)
"""The HTTP statuses of a master that is not leading.

Such a master responds with 307 if it knows the leader. It responds with 503 if it knows no leader, or is still
starting.
"""
SCALARS = ("cpus", "mem", "disk", "gpus")
_ENDED_STATES = {f"TASK_{name}" for name in ("FINISHED", "FAILED", "KILLED", "ERROR", "LOST", "DROPPED", "GONE")}
_MAX_AGENT_IDS_IN_URL = 50
"""A request for resource usage lists at most this many agents. If more are needed, it asks for all agents."""
_MISSING_PASSWORDS_ADVICE = (
    "does this machine have the cluster's passwords? mesosctl state import or recover secrets brings them"
)


@dataclass(frozen=True, slots=True)
class Agent:
    """An agent as the leading master reports it."""

    id: str
    hostname: str
    endpoint: str
    """Its address and port, as `ip:port`."""
    deactivated: bool
    state: str
    """The drain state: `DRAINING`, `DRAINED`, or "" if no drain was requested."""
    attributes: Mapping[str, str] = field(default_factory=dict)
    """Its attributes, including `@region` and `@zone` if it has a fault domain."""
    total: Mapping[str, float] = field(default_factory=dict)
    """The agent's scalar resources, by the names in `SCALARS`."""
    free: Mapping[str, float] = field(default_factory=dict)
    """The part of `total` that no task uses."""
    connected: bool = True
    held: Sequence[Json] = field(default=(), compare=False, repr=False)
    """The JSON of each resource that is not available to new tasks.

    Such a resource is in use, or is reserved dynamically, or is a persistent volume. Each resource's `role` is set to
    the role of its static reservation, or to `*` if it has no static reservation.
    """
    ports: tuple[range, ...] | None = None
    """The host ports that the agent has for tasks, or None if they are unknown."""
    taken_ports: frozenset[int] = frozenset()
    """The `ports` that are in use, or are reserved for an instance with volumes."""
    master_region: str | None = None
    """The leading master's region: "" if it has none, and None if it is unknown."""
    unclaimed: Mapping[str, float] = field(default_factory=dict, compare=False)
    """The scalar resources that are certainly not used, reserved, or on offer to a framework."""
    reserved: Mapping[str, Mapping[str, float]] = field(default_factory=dict, compare=False)
    """The scalar resources that are reserved for each role, whether or not they are in use."""

    def value_of(self, name: str) -> str | None:
        """Return this agent's value of a field in a Marathon constraint, or None if the agent has no such value.

        The field `name` is either `hostname` or an attribute, such as `rack`.
        """
        return self.hostname if name in ("hostname", "@hostname") else self.attributes.get(name)


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentRoster:
    """All agents that the master knows."""

    registered: Sequence[Agent]
    recovering: Sequence[Agent]
    """The agents that have not registered again since the current master became the leader."""
    unreachable: Sequence[Agent]


@dataclass(frozen=True, slots=True, kw_only=True)
class MasterTask:
    """A task as the leading master reports it."""

    id: str
    name: str
    state: str
    framework: str
    """The name of the task's framework. If the framework has no name, this is its id."""
    framework_id: str
    agent_id: str
    executor_id: str
    nested_container: str | None
    """The id of the task's container, if that is nested in the executor's container, as in a pod."""
    healthy: bool | None
    started: float | None
    resources: Mapping[str, float]

    @property
    def has_ended(self) -> bool:
        return self.state in _ENDED_STATES


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldOffer:
    """An offer that its framework has not answered yet. No other framework can get these resources meanwhile."""

    agent_id: str
    resources: Mapping[str, float]
    ports: tuple[range, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Framework:
    """A registered framework as the leading master reports it."""

    id: str
    name: str
    """Its name, or its id if it has none. Several frameworks can have the same name."""
    principal: str | None = None
    roles: tuple[str, ...] = ()
    connected: bool = True
    active: bool = True
    """Whether it gets offers."""
    used: Mapping[str, float] = field(default_factory=dict)
    """The scalar resources of its tasks and executors."""
    tasks: Sequence[MasterTask] = ()
    """The tasks that have not ended, including unreachable tasks."""
    offers: Sequence[HeldOffer] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class RoleLimit:
    """The most that a role and its subroles may have together, and what counts against that now."""

    role: str
    limit: Mapping[str, float]
    consumed: Mapping[str, float]


@dataclass(frozen=True, slots=True, kw_only=True)
class LastStatus:
    """The latest status update of a task."""

    state: str
    reason: str = ""
    """Mesos' code for the cause, such as `REASON_AGENT_RESTARTED`."""
    message: str = ""
    executor_id: str = ""


class HostAmount(msgspec.Struct, frozen=True):
    """How much of a resource a host uses, and how much it has."""

    used: float | None = None
    total: float | None = None


class ContainerUse(msgspec.Struct, frozen=True):
    """The measured resource usage of one container."""

    framework_id: str
    executor_id: str
    container_id: str | None = None
    cpus: float | None = None
    mem_bytes: float | None = None
    disk_bytes: float | None = None


class AgentUse(msgspec.Struct, frozen=True):
    """The resource usage that an agent has measured on its host and in its containers."""

    cpus: HostAmount = HostAmount()
    mem_bytes: HostAmount = HostAmount()
    disk_bytes: HostAmount = HostAmount()
    containers: tuple[ContainerUse, ...] = ()


class Master:
    """A client that sends each request to whichever master leads at the time.

    All methods raise MesosctlError if no master leads, or if the leader refuses the request.
    """

    def __init__(
        self, connect: Callable[[str], HttpClient], masters: Sequence[str], login_fix: str = _MISSING_PASSWORDS_ADVICE
    ) -> None:
        """`connect` returns a new connection to a URL, and `masters` are the URLs of all masters.

        `login_fix` is the advice to give if a master refuses the credentials.
        """
        self._login_fix = login_fix
        self._connect = connect
        self._masters = list(masters)
        """The masters' URLs. The most recent leader comes first."""

    def find(self, host: Host) -> Agent | None:
        """Return the agent of a host, or None if it is not registered."""
        return find_agent_of_host(host, self.agents())

    def agent(self, host: Host) -> Agent:
        """Return the agent of a host. Raises MesosctlError if it is not registered."""
        if agent := self.find(host):
            return agent
        raise MesosctlError(f"the agent of {host.name} is not registered", fix="mesosctl status shows its state")

    def agents(self) -> list[Agent]:
        documents = self._get("/slaves").get("slaves") or ()
        # Most clusters have no regions, and are spared the second request.
        region = self._fetch_region() if any(document.get("domain") for document in documents) else None
        return [parse_agent(document, master_region=region) for document in documents]

    def _fetch_region(self) -> str | None:
        """Return the leading master's region, "" if it has none, or None if this user may not ask."""
        answer = self._send_to_leader("POST", "/api/v1", {"type": "GET_MASTER"})
        if answer.status != 200 or not isinstance(answer.json, dict):
            return None
        domain = answer.json.get("get_master", {}).get("master_info", {}).get("domain", {})
        return str(domain.get("fault_domain", {}).get("region", {}).get("name", ""))

    def roster(self) -> AgentRoster:
        document = self._get("/slaves")
        return AgentRoster(
            registered=list(map(parse_agent, document.get("slaves") or ())),
            recovering=list(map(parse_agent, document.get("recovered_slaves") or ())),
            unreachable=list(map(parse_agent, self._get_optional("/page/agents/unreachable") or ())),
        )

    def list_frameworks(self) -> list[Framework]:
        return list(map(_parse_framework, self._get("/frameworks").get("frameworks") or ()))

    def list_role_limits(self) -> list[RoleLimit]:
        """Return the limits of the roles that have any. Masters before Mesos 1.9 report none."""
        quotas = {role["name"]: role.get("quota") or {} for role in self._get("/roles").get("roles") or ()}
        return [
            RoleLimit(role=role, limit=quota["limit"], consumed=quota.get("consumed") or {})
            for role, quota in quotas.items()
            if quota.get("limit")
        ]

    def tasks(self) -> list[MasterTask]:
        """Return the tasks of all frameworks that have not ended, including unreachable tasks."""
        return [task for framework in self.list_frameworks() for task in framework.tasks]

    def find_tasks(self, id: str) -> list[MasterTask]:
        """Return the running and the ended tasks with this id, the newest first. Each framework chooses its own ids."""
        tasks = self._get(f"/tasks?{urlencode({'task_id': id})}").get("tasks") or ()
        return [_parse_task(task, task["framework_id"]) for task in tasks if task["id"] == id]

    def fetch_last_statuses(self) -> dict[str, LastStatus]:
        """Return the last status of each task that the master knows, by task id. Unlike `tasks`, it has the reason."""
        answer = self._call("GET_TASKS").json
        groups = answer.get("get_tasks", {}).values() if isinstance(answer, dict) else ()
        tasks = (task for group in groups for task in group)
        return {task["task_id"]["value"]: _parse_status(task["statuses"][-1]) for task in tasks if task.get("statuses")}

    def fetch_usage(self, agent_ids: Sequence[str], *, containers: bool) -> dict[str, AgentUse]:
        """Return the measured resource usage by agent id. With `containers`, include the usage of each container.

        The master collects the figures from the agents, and leaves out agents that do not answer. The result is empty
        if the master does not have this feature.
        """
        if not agent_ids:
            return {}
        ids_in_url = agent_ids if len(agent_ids) <= _MAX_AGENT_IDS_IN_URL else []
        query = urlencode({"containers": str(containers).lower(), "agent_id": ids_in_url}, doseq=True)
        answers = self._get_optional(f"/page/agents/usage?{query}") or {}

        usage_by_agent = {}
        for id, answer in answers.items():
            # Skip a malformed answer, so that the answers of the other agents can still be used.
            with suppress(msgspec.ValidationError):
                usage_by_agent[id] = msgspec.convert(answer, AgentUse)
        return usage_by_agent

    def has_logins(self) -> bool:
        """Check whether the master was started with the flag `logins`, which gives it a file of user accounts.

        Such a master authenticates users itself before it forwards their requests to an agent. If an ACL hides the
        master's flags, the result is False.
        """
        return "logins" in (self._get_optional("/flags") or {}).get("flags", {})

    def forwards_to_agents(self) -> bool:
        """Check whether the master can forward requests to agents.

        Every master that has the `/page/` routes can forward, so this method tries one of those routes.
        """
        return self._get_optional("/page/agents/unreachable") is not None

    def url_of(self, agent: Agent) -> str:
        scheme, _, _ = self._masters[0].partition("://")  # agents use TLS if the masters do
        return f"{scheme}://{agent.endpoint}"

    def agent_url(self, id: str) -> str:
        """Return the URL of the agent with this id. Raises MesosctlError if it is not registered."""
        for agent in self.agents():
            if agent.id == id:
                return self.url_of(agent)
        raise MesosctlError(f"the agent {id} is not registered", fix="mesosctl nodes shows its state")

    def frameworks(self, agent: Agent) -> dict[str, str]:
        """Return the names of the frameworks that have tasks on an agent, by framework id.

        This asks the master, because the agent of a host that needs repair may not respond.
        """
        return self.frameworks_by_agent().get(agent.id, {})

    def frameworks_by_agent(self) -> dict[str, dict[str, str]]:
        """Return the frameworks that have tasks on each agent, as `{agent id: {framework id: framework name}}`."""
        by_agent: dict[str, dict[str, str]] = {}
        for framework in self._get("/frameworks").get("frameworks") or ():
            for task in framework.get("tasks") or ():
                names = by_agent.setdefault(task.get("slave_id"), {})
                names[framework["id"]] = framework.get("name") or framework["id"]
        return by_agent

    def list_unauthenticated_frameworks(self) -> list[str]:
        """Return the names of the active frameworks that have no principal."""
        frameworks = self.list_frameworks()
        return sorted(framework.name for framework in frameworks if framework.active and not framework.principal)

    def deactivate(self, agent: Agent) -> None:
        self._call_for_agent("DEACTIVATE_AGENT", agent)

    def reactivate(self, agent: Agent) -> None:
        self._call_for_agent("REACTIVATE_AGENT", agent)

    def drain(self, agent: Agent) -> None:
        """Kill the agent's remaining tasks, each with its own grace period, and stop offering its resources."""
        self._call_for_agent("DRAIN_AGENT", agent)

    def mark_gone(self, host: Host) -> bool:
        """Declare that the agent of a host will never come back, so that frameworks replace its tasks at once.

        Returns False if the master knows no agent of that host.
        """
        roster = self.roster()
        agents = [
            agent
            for agent in (*roster.registered, *roster.recovering, *roster.unreachable)
            if is_agent_of_host(agent, host)
        ]
        for agent in agents:
            self._call_for_agent("MARK_AGENT_GONE", agent)
        return bool(agents)

    def tear_down(self, framework_id: str) -> None:
        """Remove a framework and kill all its tasks. Its reservations and volumes are kept."""
        self._call("TEARDOWN", teardown={"framework_id": {"value": framework_id}})

    def _call_for_agent(self, kind: str, agent: Agent) -> None:
        self._call(kind, **{kind.lower(): {"agent_id": {"value": agent.id}}})

    def _call(self, kind: str, **fields: object) -> HttpAnswer:
        """Make a call of the operator API."""
        answer = self._send_to_leader("POST", "/api/v1", {"type": kind, **fields})
        return _require_success(answer, kind, self._login_fix)

    def _get(self, path: str) -> Json:
        document = _require_success(self._send_to_leader("GET", path), path, self._login_fix).json
        return document if isinstance(document, dict) else {}

    def _get_optional(self, path: str) -> Any:
        """Return the JSON of a route, or None if this master lacks the route or hides it from this user."""
        answer = self._send_to_leader("GET", path)
        return answer.json if answer.status == 200 else None

    def leader(self) -> HttpClient:
        """Find the leader, and return a new connection to it.

        Only the known masters are tried. Redirects are not followed, because they could send the credentials anywhere.
        """
        # The response does not matter. Sending any request moves the leader to the front of `_masters`, and this
        # request is cheap.
        self._send_to_leader("GET", "/slaves?slave_id=none")
        return self._connect(self._masters[0])

    def _send_to_leader(self, method: str, path: str, body: object = None) -> HttpAnswer:
        """Send a request to each master in turn, and return the leader's response.

        While some masters respond but none leads, keep trying for `ELECTION_SECONDS`. Because of these retries, a call
        may arrive twice. That does no harm, because all of this client's calls are idempotent.
        """
        deadline = time.monotonic() + ELECTION_SECONDS
        while True:
            failures = []
            for url in self._masters:
                server = self._connect(url)
                try:
                    answer = server.request(method, path, body)
                except TransportError as error:
                    failures.append(error)
                    continue
                finally:
                    server.close()

                if answer.status not in NOT_LEADING:
                    # Move this master to the front, so that it is tried first from now on. `url.__ne__` is False for
                    # this URL and True for all others, and False sorts first.
                    self._masters.sort(key=url.__ne__)
                    return answer

            if failures and len(failures) == len(self._masters):
                for failure in failures:
                    raise_if_refused(failure)
                fix = "if only SSH reaches the hosts, add --via-ssh; otherwise mesosctl doctor says why"
                if failures[0].cause == "certificate":
                    fix = "check that the CA file (--ca-file, MESOSCTL_CA_FILE) has the cluster's current ca.pem too"
                raise MesosctlError(f"no master responds: {failures[0].where}: {failures[0].what}", fix=fix)
            if not self._masters or time.monotonic() > deadline:
                raise MesosctlError("no master leads", fix="mesosctl doctor says why")
            time.sleep(0.5)


def _require_success(answer: HttpAnswer, request: str, fix: str) -> HttpAnswer:
    """Return the response, or raise MesosctlError if its status is 300 or higher. `fix` is the advice for a 401."""
    if answer.status < 300:
        return answer
    reason = answer.body.decode(errors="replace").strip() or f"status {answer.status}"
    raise MesosctlError(f"the master refuses {request}: {reason}", fix=fix if answer.status == 401 else None)


def includes_any(role: str, roles: Sequence[str]) -> bool:
    """Return whether one of `roles` is `role` or a subrole of it, and so shares its limit and its reservations."""
    return any(f"{other}/".startswith(f"{role}/") for other in roles)


def find_agent_of_host(host: Host, agents: Sequence[Agent]) -> Agent | None:
    """Return the agent that runs on a host, or None."""
    # After a host's agent has got a new id, the master lists both the old and the new agent for a while. Prefer the
    # connected agent.
    return max(
        (agent for agent in agents if is_agent_of_host(agent, host)), key=lambda agent: agent.connected, default=None
    )


def is_agent_of_host(agent: Agent, host: Host) -> bool:
    address = strip_port(agent.endpoint)
    return host.address == address or agent.hostname in host.aliases


def parse_agent(document: Json, *, master_region: str | None = None) -> Agent:
    """Convert an agent's JSON from the master's `/slaves` to an `Agent`."""
    attributes = {
        name: value if isinstance(value, str) else f"{value:.15g}"
        for name, value in (document.get("attributes") or {}).items()
    }
    domain = (document.get("domain") or {}).get("fault_domain") or {}
    total, used = document.get("resources") or {}, document.get("used_resources") or {}
    unreserved, offered = document.get("unreserved_resources") or {}, document.get("offered_resources") or {}
    held = _list_held_resources(document)

    return Agent(
        id=str(document.get("id", "")),
        hostname=str(document.get("hostname", "")),
        endpoint=str(document.get("pid", "")).rpartition("@")[2],
        deactivated=bool(document.get("deactivated")),
        state=str((document.get("drain_info") or {}).get("state", "")),
        attributes=attributes | {f"@{part}": domain[part]["name"] for part in ("region", "zone") if part in domain},
        total={name: total.get(name, 0) for name in SCALARS},
        free={name: total.get(name, 0) - used.get(name, 0) for name in SCALARS},
        connected=bool(document.get("active", True)),
        held=held,
        ports=_parse_port_ranges(total.get("ports", "")) if total else None,
        taken_ports=_collect_ports(held),
        master_region=master_region,
        reserved={role: _pick_scalars(part) for role, part in (document.get("reserved_resources") or {}).items()},
        unclaimed={name: unreserved.get(name, 0) - used.get(name, 0) - offered.get(name, 0) for name in SCALARS},
    )


def _parse_port_ranges(text: str) -> tuple[range, ...]:
    """Parse ranges in Mesos' notation, such as `[80-80, 31000-32000]`."""
    return tuple(range(int(first), int(last) + 1) for first, last in re.findall(r"(\d+)-(\d+)", text))


def _collect_ports(resources: Sequence[Json]) -> frozenset[int]:
    ports: set[int] = set()
    for resource in resources:
        if resource.get("name") == "ports":
            for bounds in resource.get("ranges", {}).get("range", ()):
                ports.update(range(int(bounds["begin"]), int(bounds["end"]) + 1))
    return frozenset(ports)


def _list_held_resources(document: Json) -> list[Json]:
    """Return the JSON of an agent's resources that are in use, or that stay taken even without a task."""
    reserved_by_role = document.get("reserved_resources_full") or {}
    reserved = [resource for resources in reserved_by_role.values() for resource in resources]
    lasting = [resource for resource in reserved if _outlasts_tasks(resource)]
    # Leave out the used resources that are already in `lasting`, so that they are not counted twice.
    used = [resource for resource in document.get("used_resources_full") or () if not _outlasts_tasks(resource)]
    return [{**resource, "role": _static_role(resource)} for resource in (*lasting, *used)]


def _outlasts_tasks(resource: Json) -> bool:
    """Check whether a resource is reserved dynamically or is a persistent volume, and so stays taken without a task."""
    is_dynamic = any(reservation.get("type") == "DYNAMIC" for reservation in resource.get("reservations", ()))
    return is_dynamic or "persistence" in resource.get("disk", ())


def _static_role(resource: Json) -> str:
    """Return the role of a resource's static reservation, or `*` if it has none."""
    reservations = resource.get("reservations", ())
    return next((reservation["role"] for reservation in reservations if reservation.get("type") == "STATIC"), "*")


def _parse_status(status: Json) -> LastStatus:
    return LastStatus(
        state=status["state"],
        reason=status.get("reason", ""),
        message=status.get("message", ""),
        executor_id=status.get("executor_id", {}).get("value", ""),
    )


def _parse_framework(document: Json) -> Framework:
    """Convert a framework's JSON from the master's `/frameworks` to a `Framework`."""
    name = document.get("name") or document["id"]
    tasks = (_parse_task(task, name) for key in ("tasks", "unreachable_tasks") for task in document.get(key) or ())
    return Framework(
        id=document["id"],
        name=name,
        principal=document.get("principal") or None,
        roles=tuple(document.get("roles", [document.get("role", "*")])),
        connected=bool(document.get("connected")),
        active=bool(document.get("active")),
        used=_pick_scalars(document.get("used_resources")),
        tasks=[task for task in tasks if not task.has_ended],
        offers=[
            HeldOffer(
                agent_id=offer["slave_id"],
                resources=_pick_scalars(offer["resources"]),
                ports=_parse_port_ranges(offer["resources"].get("ports", "")),
            )
            for offer in document.get("offers") or ()
        ],
    )


def _pick_scalars(resources: Json | None) -> dict[str, float]:
    return {name: (resources or {}).get(name, 0) for name in SCALARS}


def _parse_task(task: Json, framework_name: str) -> MasterTask:
    """Convert a task's JSON from the master's `/frameworks` or `/tasks` to a `MasterTask`."""
    statuses = task.get("statuses") or [{}]
    containers = ((status.get("container_status") or {}).get("container_id") or {} for status in statuses)

    return MasterTask(
        id=task["id"],
        name=task.get("name", ""),
        state=task["state"],
        framework=framework_name,
        framework_id=task["framework_id"],
        agent_id=task["slave_id"],
        executor_id=task.get("executor_id") or task["id"],
        nested_container=next((container["value"] for container in containers if container.get("parent")), None),
        healthy=statuses[-1].get("healthy"),
        started=statuses[0].get("timestamp"),
        resources=_pick_scalars(task.get("resources")),
    )
