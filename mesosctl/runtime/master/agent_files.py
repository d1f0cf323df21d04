"""A proxy in the Mesos master for requests to agents: their state, their sandbox files, and their operator API.

With this proxy, a browser or a laptop only needs to reach the masters. If the master requires passwords (`--logins`),
it never forwards a user's password. It *delegates* instead: it sends the agent a signed token that names the user, and
is valid only on that agent. The agent then decides what the user may do.
"""

from __future__ import annotations

import aiohttp
from aiohttp import hdrs, web
from yarl import URL

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.delegation import delegation_header
from mesosctl.runtime.http.logins import login_of
from mesosctl.runtime.http.request_bodies import read_body
from mesosctl.runtime.master.records import RegisteredAgent
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.tls import Client
from mesosctl.runtime.tls_choice import TlsChoice

_PROXIED_GET_PATHS = ("state", "files/browse", "files/read", "files/download", "monitor/listeners")
_STREAM_HEADERS = ("Message-Content-Type", "Message-Accept")
_FORWARDED_REQUEST_HEADERS = (hdrs.ACCEPT, hdrs.ACCEPT_ENCODING, hdrs.CONTENT_TYPE, hdrs.RANGE, *_STREAM_HEADERS)
_FORWARDED_RESPONSE_HEADERS = (
    hdrs.CONTENT_TYPE,
    hdrs.CONTENT_ENCODING,
    hdrs.CONTENT_LENGTH,
    hdrs.CONTENT_DISPOSITION,
    hdrs.CONTENT_RANGE,
    hdrs.WWW_AUTHENTICATE,
    *_STREAM_HEADERS,
)
_NO_SCRIPT_HEADERS = {
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "sandbox allow-downloads; default-src 'none'",
}
"""Response headers that keep an agent's response from running scripts in the browser.

Such a script would run on the master's site, where the browser is logged in.
"""
_PIECE_BYTES = 2**16
_TIMEOUT = aiohttp.ClientTimeout(total=None, sock_connect=5, sock_read=30)
_CALL_TIMEOUT = aiohttp.ClientTimeout(total=None, sock_connect=5)
"""The timeout for calls to an agent's operator API, which has no limit on reading.

Such a call may wait for a container to exit, or follow the output of a container that prints nothing.
"""


def agent_proxy_routes(server: Server, tls: Client | None, *, delegates: bool) -> list[web.RouteDef]:
    """Return the proxy's routes under `/page/agents/AGENT_ID/`, and the route that lists unreachable agents.

    `tls` has the master's settings for outgoing TLS connections. With `delegates`, agents get tokens instead of
    passwords.
    """
    state = server.master.state

    async def handle_proxy_request(request: web.Request) -> web.StreamResponse:
        # Mark the request as changing nothing, so that the master's audit log records it only if it is refused. Any
        # real change is recorded in the agent's audit log.
        amend_audit_entry(request, is_change=False)
        agent = state.agents.get(request.match_info["id"])
        if agent is None:
            raise Refusal(404, f"No agent {request.match_info['id']} is registered")

        headers: dict[str, str] = {
            name: request.headers[name] for name in _FORWARDED_REQUEST_HEADERS if name in request.headers
        }
        # Each connection of an agent to the master has its own key, and `agent.stream` is the id of that connection.
        login = login_of(request)
        key = server.delegation_keys.get(agent.stream or "")
        if delegates and login and key:
            headers[hdrs.AUTHORIZATION] = delegation_header(key, login, request.remote)
        elif not delegates and hdrs.AUTHORIZATION in request.headers:
            headers[hdrs.AUTHORIZATION] = request.headers[hdrs.AUTHORIZATION]
        return await _forward_request(request, agent, headers, TlsChoice(tls), delegates=delegates)

    async def list_unreachable_agents(request: web.Request) -> web.Response:
        return web.json_response(
            [
                {"id": record.agent.id, "hostname": record.agent.info.hostname, "since": record.since.nanoseconds / 1e9}
                for record in state.unreachable.values()
            ]
        )

    return [
        web.get("/page/agents/unreachable", list_unreachable_agents),
        *(web.get(f"/page/agents/{{id}}/{{path:{path}}}", handle_proxy_request) for path in _PROXIED_GET_PATHS),
        web.post("/page/agents/{id}/api/v1", handle_proxy_request),
    ]


async def _forward_request(
    request: web.Request, agent: RegisteredAgent, headers: dict[str, str], choice: TlsChoice, *, delegates: bool
) -> web.StreamResponse:
    """Send the request to the agent with these headers, and stream its response back to the client.

    `choice` decides between TLS and plain HTTP. Raise a Refusal with status 502 if the agent cannot be reached, or
    rejects the master's token.
    """
    hostname = agent.info.hostname
    # An agent's libprocess pid has the form `name@ip:port`.
    _, _, address = agent.pid.partition("@")
    url = URL(f"http://{address}/{request.match_info.get('path', 'api/v1')}")
    is_call = request.method == hdrs.METH_POST

    async with aiohttp.ClientSession(
        headers=headers,
        timeout=_CALL_TIMEOUT if is_call else _TIMEOUT,
        auto_decompress=False,
        skip_auto_headers=[hdrs.ACCEPT_ENCODING],
    ) as session:
        try:
            answer = await ask_agent(
                session, url.with_query(request.query), request if is_call else None, hostname, choice
            )
        except (aiohttp.ClientError, OSError) as error:
            reason = f": {error}" if isinstance(error, aiohttp.ClientSSLError) else ""
            raise Refusal(502, f"{hostname} is not responding{reason}") from None

        async with answer:
            if delegates and answer.status == 401:
                causes = "it is not connected, or its clock is wrong"
                raise Refusal(502, f"{hostname} does not accept logins from the master: {causes}")

            response_headers = {
                name: answer.headers[name] for name in _FORWARDED_RESPONSE_HEADERS if name in answer.headers
            }
            response = web.StreamResponse(status=answer.status, headers=response_headers | _NO_SCRIPT_HEADERS)
            await response.prepare(request)
            try:
                async for piece in answer.content.iter_chunked(_PIECE_BYTES):
                    await response.write(piece)
                await response.write_eof()
            except (aiohttp.ClientError, OSError):
                if request.transport:
                    # Close without the last chunk, so that the client knows that the response is incomplete.
                    request.transport.close()
            return response


async def ask_agent(
    session: aiohttp.ClientSession, url: URL, call: web.Request | None, hostname: str, choice: TlsChoice
) -> aiohttp.ClientResponse:
    """Send a request to an agent and return the response.

    `call` is a client's request to the operator API, whose body is forwarded with POST. If `call` is None, a GET is
    sent. The agent may expect TLS where the master has tried plain HTTP, or the reverse. A request that fails after
    connecting is therefore repeated once, unless its body is a stream. Raise aiohttp.ClientError or OSError if the
    request fails.
    """
    is_stream = call is not None and call.content_type == MediaType.RECORDIO
    body: aiohttp.StreamReader | bytes | None = None
    if call is not None:
        body = call.content if is_stream else await read_body(call, bytes)

    while True:
        tls = await choice.choose_settings(url.host or "", url.port or 0)
        try:
            return await session.request(
                hdrs.METH_GET if call is None else hdrs.METH_POST,
                url.with_scheme("https" if tls else "http"),
                data=body,
                allow_redirects=False,
                ssl=tls.context if tls else True,
                server_hostname=tls.choose_expected_name(hostname) if tls else None,
            )
        except aiohttp.ClientConnectorError:
            raise
        except aiohttp.ClientError:
            # `record_failure` returns True at most once, to allow a second try with the other protocol.
            if is_stream or not choice.record_failure():
                raise
