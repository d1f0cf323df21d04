"""Assembles the HTTP routes of an agent: the executor API, the operator API, the JSON endpoints and the web UI.

As in Apache Mesos, each route is also served with the prefix `/slave(1)`; the HTTP server adds those copies.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from aiohttp import web

from mesosctl.runtime.agent import views
from mesosctl.runtime.agent.app_metrics import AppMetrics
from mesosctl.runtime.agent.authorized_view import make_authorized_view
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.executor_api import ExecutorApi
from mesosctl.runtime.agent.files import find_app_of_path, find_required_permission, list_attached_files
from mesosctl.runtime.agent.nested.containers import NestedContainers
from mesosctl.runtime.agent.operator.api import AgentOperatorApi
from mesosctl.runtime.agent.operator.context import AgentContext
from mesosctl.runtime.agent.real_use import measure_usage
from mesosctl.runtime.agent.statistics import SharedUsage, Usage
from mesosctl.runtime.agent.task_listeners import FindFirstProcess, describe_task_listeners
from mesosctl.runtime.agent.volume_api import VolumeApi
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.daemon import log_file
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.common_endpoints import add_json_aliases, common_routes, view_route
from mesosctl.runtime.http.files import Files, ReadLogPage
from mesosctl.runtime.http.log_level import LogLevel
from mesosctl.runtime.http.pieces import SharedResponses
from mesosctl.runtime.http.redaction import redact_for_caller
from mesosctl.runtime.http.system import system_metrics
from mesosctl.runtime.pages import page_routes
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.server_address import ServerAddress

if TYPE_CHECKING:
    from mesosctl.runtime.agent.nested.docker_sessions import DockerSessions


def make_routes(
    agent: Agent,
    api: ExecutorApi,
    nested: NestedContainers,
    volumes: VolumeKeeper,
    flags: AgentFlags,
    address: ServerAddress,
    clock: Clock,
    usage: Usage,
    find_first_process: FindFirstProcess,
    extra_metrics: Callable[[], dict[str, float]] = dict,
    docker_sessions: DockerSessions | None = None,
    read_log_page: ReadLogPage | None = None,
) -> list[web.RouteDef]:
    """Return all routes of the agent, and create the objects that their handlers share.

    The handlers of `/state`, `/containers` and the routes under `/monitor` are defined here. The other
    handlers come from their own modules. `usage` reads the resource usage of containers. `extra_metrics` returns the
    metrics that the `Agent` does not know, such as the containerizers' metrics.
    """
    started, running_since = clock.now(), clock.monotonic()
    shown_flags = flags.format_values()
    # Concurrent requests share one reading of the usage. Likewise, `shared_responses.get_json(KEY, BUILD)` builds only
    # one response for concurrent requests with the same key. If the response depends on the caller, the key includes
    # `permit.visibility_key`. That value is equal for callers who may see the same things.
    shared_usage, shared_responses = SharedUsage(usage, clock), SharedResponses()

    async def collect_metrics() -> dict[str, float]:
        return (
            views.collect_agent_metrics(agent, clock.monotonic() - running_since) | extra_metrics() | system_metrics()
        )

    def serve_state(request: web.Request) -> object:
        permit = permit_of(request)
        visible_flags = shown_flags if permit.allows("view_flags") else None

        def build_state() -> object:
            state = views.state_view(make_authorized_view(agent, permit), address, visible_flags, started)
            return redact_for_caller(permit, state)

        return shared_responses.get_json(("state", permit.visibility_key), build_state)

    def serve_statistics(request: web.Request) -> object:
        return shared_responses.get_json("statistics", lambda: views.statistics_view(agent, shared_usage))

    def serve_containers(request: web.Request) -> object:
        permit = permit_of(request)
        return shared_responses.get_json(
            ("containers", permit.visibility_key), lambda: views.containers_view(agent, shared_usage, permit)
        )

    def serve_usage(request: web.Request) -> object:
        with_containers = request.query.get("containers") != "false"
        return measure_usage(
            agent, nested, shared_usage, permit_of(request), flags.work_dir, containers=with_containers
        )

    def serve_listeners(request: web.Request) -> object:
        framework_id, executor_ids = request.query.get("framework_id", ""), request.query.getall("executor_id", [])
        if not framework_id or not executor_ids:
            raise Refusal(400, "Expecting the query parameters framework_id and executor_id")
        return describe_task_listeners(
            agent, nested, permit_of(request), find_first_process, framework_id, executor_ids
        )

    log_path = log_file("mesos-agent", flags.log_dir) if flags.log_dir else None
    files = Files(
        lambda: list_attached_files(agent, log_path),
        partial(find_required_permission, agent),
        partial(find_app_of_path, agent),
        read_log_page,
    )
    context = AgentContext(
        agent=agent,
        flags=shown_flags,
        metrics=collect_metrics,
        log_level=LogLevel(clock),
        files=files,
        clock=clock,
        nested=nested,
        usage=shared_usage,
        docker_sessions=docker_sessions,
    )

    return [
        web.post("/api/v1/executor", api.handle),
        *AgentOperatorApi(context).routes(),
        *VolumeApi(agent, volumes, flags.gc_disk_headroom).routes(),
        *common_routes(context, AppMetrics(agent.registry, shared_usage, find_first_process, clock).render),
        *page_routes("agent"),
        view_route("/monitor/usage", serve_usage),
        view_route("/monitor/listeners", serve_listeners),
        # `/state` and `/monitor/statistics` are also served under the names that they had before Mesos 1.8, such as
        # `/state.json`.
        *add_json_aliases(
            (
                view_route("/state", serve_state),
                view_route("/containers", serve_containers),
                view_route("/monitor/statistics", serve_statistics),
            ),
            "/state",
            "/monitor/statistics",
        ),
    ]
