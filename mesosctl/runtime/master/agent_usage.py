"""Serves the Mesos master's `/page/agents/usage`, which reports the current resource usage of all agents.

The master requests `/monitor/usage` from the agents in parallel and combines their answers, so that a client only needs
to reach the master. The caller's password is never forwarded. Each agent gets a token that only allows reading.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

import aiohttp
import msgspec
from aiohttp import hdrs, web
from yarl import URL

from mesosctl.runtime.http.delegation import delegation_header
from mesosctl.runtime.http.logins import login_of
from mesosctl.runtime.master.agent_files import ask_agent
from mesosctl.runtime.master.records import RegisteredAgent
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.tls import Client
from mesosctl.runtime.tls_choice import TlsChoice

_TIMEOUT_SECONDS = 5.0
"""How long an agent may take to answer. This includes one second that the agent spends measuring."""
_MAX_PARALLEL_REQUESTS = 256
_MAX_RESPONSE_BYTES = 2**22


def agent_usage_route(server: Server, tls: Client | None) -> web.RouteDef:
    """Return the route `/page/agents/usage`.

    Its response maps each agent's id to the agent's usage, or to null if the agent did not answer. The query parameter
    `agent_id` selects agents. `containers=false` asks only for the usage of each host as a whole, without the usage of
    each container.
    """
    request_slots = asyncio.Semaphore(_MAX_PARALLEL_REQUESTS)

    async def fetch_usage(request: web.Request, agent: RegisteredAgent) -> object:
        """Return an agent's usage as raw JSON, or None if it gives no valid answer in time."""
        headers: dict[str, str] = {}
        # Each connection of an agent to the master has its own key, and `agent.stream` is the id of that connection.
        login = login_of(request)
        key = server.delegation_keys.get(agent.stream or "")
        if login and key:
            read_only_login = msgspec.structs.replace(login, kind="read", groups=())
            headers[hdrs.AUTHORIZATION] = delegation_header(key, read_only_login, request.remote)

        # An agent's libprocess pid has the form `name@ip:port`.
        _, _, address = agent.pid.partition("@")
        url = URL(f"http://{address}/monitor/usage")
        url = url.with_query(containers=request.query.get("containers", "true"))
        with suppress(aiohttp.ClientError, OSError, msgspec.DecodeError):
            async with (
                request_slots,
                asyncio.timeout(_TIMEOUT_SECONDS),
                aiohttp.ClientSession(headers=headers) as session,
            ):
                # The argument None means that there is no request body to forward, so this sends a GET.
                answer = await ask_agent(session, url, None, agent.info.hostname, TlsChoice(tls))
                body = bytearray()
                while len(body) < _MAX_RESPONSE_BYTES and (piece := await answer.content.readany()):
                    body += piece
                return msgspec.json.decode(body, type=msgspec.Raw) if answer.status == 200 else None
        return None

    async def handle_request(request: web.Request) -> web.Response:
        selected = request.query.getall("agent_id", [])
        agents = [agent for agent in server.master.state.agents.values() if not selected or agent.id in selected]
        connected = [agent for agent in agents if agent.connected]
        answers = await asyncio.gather(*(fetch_usage(request, agent) for agent in connected))

        by_id: dict[str, object] = dict.fromkeys(agent.id for agent in agents)
        for agent, answer in zip(connected, answers, strict=True):
            by_id[agent.id] = answer
        return web.Response(body=msgspec.json.encode(by_id), content_type="application/json")

    return web.get("/page/agents/usage", handle_request)
