"""The argument and result types of the functions that answer calls of the Mesos master's operator API.

Each such function gets a `MasterContext` and the call. A function changes durable state only through
`MasterContext.commit`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace

from mesosctl.runtime.authorization import ANYTHING, Permit
from mesosctl.runtime.http.files import Files
from mesosctl.runtime.http.log_level import LogLevel
from mesosctl.runtime.master.core import Master
from mesosctl.runtime.master.operator.subscribers import Subscribers
from mesosctl.runtime.master.registrar import RegistryChange
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.visible import filter_state
from mesosctl.runtime.protocol.master import Call, Response


@dataclass(frozen=True)
class MasterContext:
    """The master, the services that operator calls need, and the permissions of the caller."""

    master: Master
    flags: Mapping[str, str]
    """What `/flags` shows."""
    metrics: Callable[[], Awaitable[Mapping[str, float]]]
    """What `/metrics/snapshot` shows."""
    subscribers: Subscribers
    log_level: LogLevel
    files: Files
    permit: Permit = ANYTHING
    """What the caller may do."""
    changes: asyncio.Lock = field(default_factory=asyncio.Lock)
    """The lock that `commit` holds while it makes a change. The contexts of all requests share this one lock."""

    @property
    def visible_state(self) -> State:
        """The part of the state that the caller may see."""
        return filter_state(self.master.state, self.permit)

    def with_permit(self, permit: Permit) -> MasterContext:
        """Return a copy of this context for one request, with its caller's permissions."""
        return replace(self, permit=permit)

    async def commit(self, prepare_change: Callable[[], RegistryChange]) -> int:
        """Store and apply the change that `prepare_change` returns, and then return the HTTP status 200.

        Changes are made one at a time, so that `prepare_change` sees the result of all earlier changes. A change is
        completed even if its client disconnects.
        """
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        await self.changes.acquire()
        try:
            self.master.commit(prepare_change(), lambda: done.set_result(None))
        except BaseException:
            self.changes.release()
            raise

        # If the client disconnects, this coroutine is cancelled. The lock must still be held until the change is in
        # effect, so a callback releases it.
        done.add_done_callback(lambda _: self.changes.release())
        await asyncio.shield(done)
        return 200


Answer = Response | int
"""A response message, or the HTTP status (200 or 202) of an empty response."""
Function = Callable[[MasterContext, Call], Answer | Awaitable[Answer]]
"""A function that answers a call, or raises Refusal, which becomes an HTTP error.

Most types of call have their arguments in a field of the same name, such as `drain_agent` for DRAIN_AGENT. `api.py` has
already checked that this field is set. A function that makes a durable change returns the awaitable of `commit`.
"""
