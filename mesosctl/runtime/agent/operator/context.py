"""The types that the handlers of the agent's operator API (`POST /api/v1`) receive and return."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from aiohttp import web

from mesosctl.runtime.agent.authorized_view import make_authorized_view
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.nested.containers import NestedContainers
from mesosctl.runtime.agent.statistics import Usage
from mesosctl.runtime.authorization import ANYTHING, Permit
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.http.authentication import Principal, permit_of, principal_of
from mesosctl.runtime.http.files import Files
from mesosctl.runtime.http.log_level import LogLevel
from mesosctl.runtime.protocol.agent import Call, Response
from mesosctl.runtime.protocol.negotiation import AgentMedia

if TYPE_CHECKING:
    from mesosctl.runtime.agent.nested.docker_sessions import DockerSessions


@dataclass(frozen=True)
class AgentContext:
    """The parts of the agent that a handler works with, and the caller's identity and permissions."""

    agent: Agent
    flags: Mapping[str, str]
    """The agent's command-line flags, as `/flags` shows them."""
    metrics: Callable[[], Awaitable[Mapping[str, float]]]
    """A function that returns the agent's metrics, as `/metrics/snapshot` shows them."""
    log_level: LogLevel
    files: Files
    clock: Clock
    nested: NestedContainers
    """The nested and standalone containers that clients have launched through this API."""
    usage: Usage
    """A function that reads the resource usage of executors' containers."""
    docker_sessions: DockerSessions | None = None
    """The extra commands that clients run in Docker containers. None if the Docker containerizer is not enabled."""
    permit: Permit = ANYTHING
    """What the caller may do. By default everything is allowed; `copy_for_request` sets the real permissions."""
    caller: Principal | None = None
    """The authenticated user or executor. None if the request is not authenticated."""

    @property
    def visible_agent(self) -> Agent:
        """A view of the agent that contains only the frameworks, executors and tasks that the caller may see."""
        return make_authorized_view(self.agent, self.permit)

    def copy_for_request(self, request: web.Request) -> AgentContext:
        """Return a copy of this context with the identity and permissions of the request's caller."""
        return replace(self, permit=permit_of(request), caller=principal_of(request))


@dataclass(frozen=True)
class StreamingRequest:
    """The HTTP request of a streaming call, whose handler writes the response itself."""

    request: web.Request
    media: AgentMedia
    """The encodings (JSON, protobuf or RecordIO) of the request and of the response."""
    rest: AsyncIterator[Call]
    """The further `Call` messages of a streamed request, after the first. Empty if the request is not a stream."""


Answer = Response | int
"""What a handler returns: a response message, or the HTTP status (200, 202) of an empty response."""
CallHandler = Callable[[AgentContext, Call], Answer | Awaitable[Answer]]
"""The handler of an ordinary call. It raises Refusal to answer with an HTTP error.

The handler gets a validated call. For example, in a call of the type KILL_CONTAINER, the field `kill_container` is
certain to be set.
"""
StreamingCallHandler = Callable[[AgentContext, Call, StreamingRequest], Awaitable[web.StreamResponse]]
"""The handler of a call whose request or response is a stream."""
