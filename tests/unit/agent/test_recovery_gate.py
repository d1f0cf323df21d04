"""What an agent answers, and logs, while it recovers."""

from __future__ import annotations

import asyncio

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from mesosctl.runtime.agent.recovery.gate import RecoveryGate
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.protocol.errors import Refusal


@pytest.mark.parametrize(("has_recovered", "lines"), [(False, 0), (True, 1)])
def test_executors_that_come_too_early_leave_no_audit_line(caplog, has_recovered: bool, lines: int) -> None:
    async def failing(request: web.Request) -> web.StreamResponse:
        raise Refusal(400, "malformed")

    async def knock() -> None:
        gate, app = RecoveryGate("/slave(1)"), web.Application()
        if has_recovered:
            gate.open()
        app.router.add_post("/api/v1/executor", failing)
        match = await app.router.resolve(make_mocked_request("POST", "/api/v1/executor"))
        request = make_mocked_request("POST", "/api/v1/executor")
        request._match_info = match
        await AuditLog("agent").middleware()(request, lambda request: gate.middleware()(request, failing))

    with pytest.raises(Refusal):
        asyncio.run(knock())
    assert sum('"result": "failed"' in message for message in caplog.messages) == lines
