"""The client of the steps that hold and move instances with volumes."""

import asyncio
from contextlib import closing

from aiohttp import web

from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.residents import Residents
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.fake_server import play, served


def test_a_step_succeeds_if_it_ends_the_instance_and_so_has_no_answer():
    asked = []

    async def no_content(request):
        asked.append(await request.json())
        return web.Response(status=204)

    async def scenario():
        async with served("/{path:.*}/give-up", no_content) as port:
            with closing(MarathonClient([HttpClient(f"http://127.0.0.1:{port}")])) as marathon:
                await asyncio.to_thread(Residents(marathon).give_up, "pinned.1", "h3")

    play(scenario)
    assert asked == [{"host": "h3"}]
