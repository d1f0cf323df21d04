"""The types that the handlers of the agent's operator API (`POST /api/v1`) receive and return."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from aiohttp import web

from mesosctl.runtime.agent.authorized_view import make_authorized_view
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.nested import NestedContainers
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
    """What `/flags` shows."""
    metrics: Callable[[], Awaitable[Mapping[str, float]]]
    """What `/metrics/snapshot` shows."""
    log_level: LogLevel
    files: Files
    clock: Clock
    nested: NestedContainers
    usage: Usage
    """A function that reads the resource usage of executors' containers."""
    docker_sessions: DockerSessions | None = None
    """None if the Docker containerizer is not enabled."""
    permit: Permit = ANYTHING
    """What the caller may do. The default allows everything, and `copy_for_request` replaces it."""
    caller: Principal | None = None
    """The authenticated user or executor. None if the request is not authenticated."""

    @property
    def visible(self) -> Agent:
        """The part of the agent that the caller may see."""
        return make_authorized_view(self.agent, self.permit)

    def copy_for_request(self, request: web.Request) -> AgentContext:
        """Return a copy of this context with the identity and permissions of the request's caller."""
        return replace(self, permit=permit_of(request), caller=principal_of(request))


@dataclass(frozen=True)
class Exchange:
    """The HTTP request of a streaming call, whose handler writes the response itself."""

    request: web.Request
    media: AgentMedia
    """The encodings (JSON, protobuf or RecordIO) of the request and of the response."""
    rest: AsyncIterator[Call]
    """The calls that follow the first one. Empty if the request is not a stream."""


Answer = Response | int
"""What a handler returns: a response message, or the HTTP status (200, 202) of an empty response."""
Function = Callable[[AgentContext, Call], Answer | Awaitable[Answer]]
"""The handler of an ordinary call. It raises Refusal for an HTTP error.

The call has been validated, so the field with its arguments is set, unless this type of call has no arguments.
"""
Streaming = Callable[[AgentContext, Call, Exchange], Awaitable[web.StreamResponse]]
"""The handler of a call whose request or response is a stream."""
