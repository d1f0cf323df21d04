"""Answers ACME's HTTP-01 challenges, which prove to a certificate authority that the ingress controls a host name.

Suppose that one of several ingress hosts orders a certificate for www.example.com. The ACME server then requests
http://www.example.com/.well-known/acme-challenge/TOKEN. HAProxy forwards that request to a Unix socket in its chroot,
where `ChallengeServer` listens.

DNS may send the ACME server to any ingress host, but only the host that placed the order knows the answer. So a host
that does not know the token asks the other ingress hosts, its "peers".
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import shutil
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import aiohttp
from aiohttp import web

from mesosctl.runtime.ingress.configuration import CHALLENGE_PATH, CHALLENGE_SOCKET, CHALLENGE_TOKEN
from mesosctl.runtime.ingress.settings import IngressSettings

_FROM_PEER = "from-peer"
"""The query string that marks a request from another ingress host. Such a request is not passed on again."""
_TIMEOUT = aiohttp.ClientTimeout(total=5, sock_connect=2)


class ChallengeServer:
    """A small HTTP server for ACME challenges.

    `own_answer` is a callback that takes a host name and a token. It returns the answer to the challenge if this host
    has ordered the certificate, and empty bytes otherwise.
    """

    def __init__(self, settings: Callable[[], IngressSettings], own_answer: Callable[[str, str], bytes]) -> None:
        self._settings = settings
        self._own_answer = own_answer

    @contextlib.asynccontextmanager
    async def listen(self) -> AsyncIterator[None]:
        """Serve challenges at the socket in HAProxy's chroot while the `async with` block runs."""
        settings = self._settings()
        # The folder "empty" is HAProxy's chroot.
        socket = Path(settings.run_dir, "empty", CHALLENGE_SOCKET)
        # No body is ever read, but aiohttp would still unpack a compressed one.
        server = web.Server(self._handle_challenge, access_log=None, auto_decompress=False)
        runner = web.ServerRunner(server, shutdown_timeout=1)
        await runner.setup()
        try:
            await web.UnixSite(runner, socket).start()
            shutil.chown(socket, settings.user)
            socket.parent.chmod(0o711)
            yield
        finally:
            await runner.cleanup()

    async def _handle_challenge(self, request: web.BaseRequest) -> web.Response:
        """Respond with the answer that this host or one of its peers has for a challenge, or with 404."""
        acme = self._settings().acme
        name = request.host.partition(":")[0].lower()
        token = request.path.removeprefix(CHALLENGE_PATH)

        answer = b""
        if acme and acme.allows(name) and re.fullmatch(CHALLENGE_TOKEN, token):
            answer = _keep_if_valid(self._own_answer(name, token), token)
            if not answer and _FROM_PEER not in request.query:
                answer = await _ask_peers(acme.peers, name, token)

        if not answer:
            return web.Response(status=404, text="No ingress host has this challenge.\n")
        return web.Response(body=answer, content_type="text/plain")


def _keep_if_valid(answer: bytes, token: str) -> bytes:
    """Return `answer` if it has the form of a valid answer for `token`, and empty bytes otherwise.

    A valid answer (a "key authorization") is the token, a dot, and the 43 characters of the account key's thumbprint.
    Checking the form makes sure that no other data can leave the host through a challenge.
    """
    return answer if re.fullmatch(rb"%s\.[\w-]{43}" % token.encode(), answer) else b""


async def _ask_peers(peers: tuple[str, ...], name: str, token: str) -> bytes:
    """Return the first valid answer that another ingress host has for a challenge, or empty bytes.

    All peers are asked at once, so that a peer that is down causes no delay.
    """

    async def ask(peer: str) -> bytes:
        with contextlib.suppress(aiohttp.ClientError, OSError):
            async with session.get(f"{peer}{CHALLENGE_PATH}{token}?{_FROM_PEER}", allow_redirects=False) as response:
                # A valid answer is short, so a response of unknown or large size is not read.
                if response.status == 200 and 0 < (response.content_length or 0) < 512:
                    return _keep_if_valid(await response.read(), token)
        return b""

    async with aiohttp.ClientSession(headers={"Host": name}, timeout=_TIMEOUT, auto_decompress=False) as session:
        requests = [asyncio.create_task(ask(peer)) for peer in peers]
        try:
            for finished in asyncio.as_completed(requests):
                if answer := await finished:
                    return answer
        finally:
            for pending in requests:
                pending.cancel()
            await asyncio.gather(*requests, return_exceptions=True)
    return b""
