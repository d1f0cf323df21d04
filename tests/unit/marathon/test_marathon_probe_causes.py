"""What Marathon says about a health check that finds nothing listening."""

import asyncio
import socket

import pytest

from mesosctl.runtime.marathon import probes
from mesosctl.runtime.marathon.core.effects import Probe, Purpose


@pytest.mark.parametrize("protocol", ["HTTP", "TCP"])
def test_a_refused_connection_is_reported_in_plain_words(protocol):
    async def cause(port):
        result = asyncio.get_running_loop().create_future()
        probe = Probe(
            Purpose.HEALTH, "a.1", 0, protocol=protocol, host="127.0.0.1", port=port, path="/", timeout=120, app_id="/a"
        )
        async with probes.Prober(1) as prober:
            prober.start(probe, lambda _, outcome: result.set_result(outcome))
            return (await result).cause

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        assert asyncio.run(cause(port)) == f"Connection refused by 127.0.0.1:{port}"
