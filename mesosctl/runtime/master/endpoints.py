"""Builds the HTTP routes that the Mesos master serves to operators: JSON views, the operator API and the web UI.

The routes for schedulers and agents are in `server.py`.

A *view* is a function that turns the master's state into the JSON of a read-only endpoint such as `/state`. Such
endpoints are older than the operator API at `/api/v1`, and treat every HTTP method like GET.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from itertools import chain

from aiohttp import hdrs, web

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.daemon import log_file
from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.common_endpoints import add_json_aliases, common_routes, view_route
from mesosctl.runtime.http.files import Files
from mesosctl.runtime.http.log_level import LogLevel
from mesosctl.runtime.http.numbers import parse_whole_number
from mesosctl.runtime.http.pieces import LazyList, SharedResponses
from mesosctl.runtime.http.redaction import redact_for_caller
from mesosctl.runtime.http.system import system_metrics
from mesosctl.runtime.master.agent_files import agent_proxy_routes
from mesosctl.runtime.master.agent_usage import agent_usage_route
from mesosctl.runtime.master.operator import older
from mesosctl.runtime.master.operator.api import operator_api_route
from mesosctl.runtime.master.operator.context import MasterContext
from mesosctl.runtime.master.operator.subscribers import Subscribers
from mesosctl.runtime.master.records import MasterTask
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.agents import make_full_agent_view, make_recovered_agent_view
from mesosctl.runtime.master.views.frameworks import make_framework_view
from mesosctl.runtime.master.views.metrics import collect_metrics
from mesosctl.runtime.master.views.overview import make_state_view, make_summary_view
from mesosctl.runtime.master.views.roles import make_roles_view
from mesosctl.runtime.master.views.tasks import select_tasks
from mesosctl.runtime.master.views.visible import filter_state
from mesosctl.runtime.pages import page_routes
from mesosctl.runtime.tls import Client
from mesosctl.runtime.version import describe_version

LOG_PATH = "/master/log"
"""The virtual path under which `/files/` serves the master's log."""

View = Callable[[State, Mapping[str, str], Permit], object]
"""Builds an endpoint's JSON from the state, the query parameters and the user's permit."""


def build_routes(server: Server, flags: Mapping[str, str], tls: Client | None = None) -> list[web.RouteDef]:
    """Return the master's routes for operators.

    As a side effect, changes of the master's state are from now on sent to the subscribers of the operator API. `flags`
    are the master's flags as `/flags` shows them. `tls` is for connections to agents that use HTTPS.
    """
    state = server.master.state
    log_dir = flags.get("log_dir")
    log_files = {LOG_PATH: log_file("mesos-master", log_dir)} if log_dir else {}

    max_subscribers = int(flags["max_operator_event_stream_subscribers"])
    subscribers = Subscribers(state, max_subscribers)
    state.changed = subscribers.on_change

    async def metrics() -> dict[str, float]:
        extra_metrics = {
            "master/operator_event_stream_subscribers": float(len(subscribers)),
            # As in Apache Mesos, the number of masters is derived from the quorum.
            "registrar/log/ensemble_size": 2.0 * int(flags.get("quorum", "1")) - 1,
        }
        return await collect_metrics(state) | system_metrics() | extra_metrics

    context = MasterContext(
        master=server.master,
        flags=flags,
        metrics=metrics,
        subscribers=subscribers,
        log_level=LogLevel(state.clock),
        # The first function lists the files. The second returns the permission that is needed to read a file.
        files=Files(lambda: log_files, lambda path: ("access_mesos_logs", None)),
    )

    views: dict[str, View] = {
        "/state": lambda state, query, permit: make_state_view(
            state, describe_version(), flags if permit.allows("view_flags") else None
        ),
        "/state-summary": lambda state, query, permit: make_summary_view(state),
        "/slaves": _build_agents_view,
        "/frameworks": _build_frameworks_view,
        "/tasks": _build_tasks_view,
        "/roles": lambda state, query, permit: make_roles_view(state, permit),
    }

    shared = SharedResponses()
    view_routes = (view_route(path, partial(_answer_with_view, state, shared, view)) for path, view in views.items())
    return [
        # These three views are also served under their deprecated names, such as `/state.json`.
        *add_json_aliases(view_routes, "/state", "/tasks", "/roles"),
        web.route(hdrs.METH_ANY, "/redirect", partial(_redirect_to_this_master, state)),
        *common_routes(context),
        operator_api_route(context),
        # The operator endpoints that predate `/api/v1`.
        *older.build_routes(context),
        *page_routes("master"),
        agent_usage_route(server, tls),
        *agent_proxy_routes(server, tls, delegates="logins" in flags),
    ]


def _answer_with_view(state: State, shared: SharedResponses, view: View, request: web.Request) -> object:
    """Answer a request with a view of the part of the state that the user may see.

    Concurrent requests share one response if they have the same view and query, and their users may see the same
    things. `permit.visibility_key` is equal for such users.
    """
    permit = permit_of(request)
    key = view, permit.visibility_key, tuple(sorted(request.query.items()))

    def build_content() -> object:
        visible_state = filter_state(state, permit)
        return redact_for_caller(permit, view(visible_state, request.query, permit))

    return shared.get_json(key, build_content)


async def _redirect_to_this_master(state: State, request: web.Request) -> web.StreamResponse:
    """Answer `/redirect` with the address of the leading master, which is this master.

    Only the leader runs this function. On any other master, `leadership.py` answers the request first.
    """
    info = state.options.info
    return empty_response(307, {hdrs.LOCATION: f"//{format_host_and_port(info.hostname or '', info.port)}"})


def _build_agents_view(state: State, query: Mapping[str, str], permit: Permit) -> object:
    """Return the JSON of `/slaves`: the registered agents, and the agents that are expected back after a failover."""
    requested_id = query.get("slave_id")
    agents = [agent for agent in state.agents.values() if requested_id in (None, agent.id)]
    recovered = [
        make_recovered_agent_view(agent) for agent in state.recovered.values() if requested_id in (None, agent.id)
    ]
    return {"slaves": LazyList(make_full_agent_view, agents), "recovered_slaves": recovered}


def _build_frameworks_view(state: State, query: Mapping[str, str], permit: Permit) -> object:
    """Return the JSON of `/frameworks`: the current and the completed frameworks."""
    requested_id = query.get("framework_id")
    current = [framework for framework in state.frameworks.values() if requested_id in (None, framework.id)]
    completed = [framework for framework in state.completed.values() if requested_id in (None, framework.id)]
    return {
        "frameworks": [make_framework_view(framework) for framework in current],
        "completed_frameworks": [make_framework_view(framework) for framework in completed],
        "unregistered_frameworks": [],
    }


async def _build_tasks_view(state: State, query: Mapping[str, str], permit: Permit) -> object:
    """Return the JSON of `/tasks`: one page of the current and completed tasks that match the query."""
    completed_tasks = chain.from_iterable(
        framework.completed for framework in (*state.frameworks.values(), *state.completed.values())
    )
    tasks = await select_tasks(
        chain(state.tasks(), completed_tasks),
        limit=_read_query_number(query, "limit", 100),
        offset=_read_query_number(query, "offset", 0),
        ascending=query.get("order") == "asc",
        framework_id=query.get("framework_id"),
        task_id=query.get("task_id"),
        matches=_make_search_filter(state, query["search"].lower()) if query.get("search") else None,
    )
    return {"tasks": tasks}


def _make_search_filter(state: State, text: str) -> Callable[[MasterTask], bool]:
    """Return a function that checks whether a task's id, name, state, host or framework name contains `text`.

    `text` must be in lower case. The master's web UI uses this search.
    """
    hosts = {agent.id: agent.info.hostname for agent in state.agents.values()}
    frameworks = {
        framework.id: framework.info.name for framework in (*state.completed.values(), *state.frameworks.values())
    }

    def matches(task: MasterTask) -> bool:
        parts = (task.id, task.info.name, task.state.value, hosts.get(task.agent_id), frameworks.get(task.framework_id))
        return text in " ".join(filter(None, parts)).lower()

    return matches


def _read_query_number(query: Mapping[str, str], name: str, default: int) -> int:
    """Return a numeric query parameter. As in Apache Mesos, a missing or invalid value gives `default`."""
    with suppress(ValueError):
        return parse_whole_number(query.get(name, ""))
    return default
