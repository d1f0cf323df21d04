"""The agent notices a Docker engine that is down, and does not wake one that systemd would start on demand."""

import asyncio
import socket

import pytest

from mesosctl.runtime.agent import engine_watch
from mesosctl.runtime.agent.engine_watch import EngineWatch
from mesosctl.runtime.agent.records import EngineDown
from mesosctl.runtime.docker.engine import EngineAway


class SwitchedEngine:
    def __init__(self):
        self.state, self.pings = "up", 0

    async def ping(self):
        self.pings += 1
        if self.state == "stopped":
            raise EngineAway("connection refused")
        if self.state == "frozen":
            await asyncio.Event().wait()


def test_a_stop_and_a_start_are_reported_and_a_listening_engine_is_left_alone(tmp_path, monkeypatch):
    tmp_path.joinpath("run").symlink_to(tmp_path)
    engine, listener, rounds = SwitchedEngine(), socket.socket(socket.AF_UNIX), []
    listener.bind(str(tmp_path / "docker.sock"))
    listener.listen()
    watch = EngineWatch(engine, f"unix://{tmp_path}/run/docker.sock")

    async def end_round(seconds):
        rounds.append((engine.pings, watch.is_down))
        listener.close()
        engine.state = "stopped" if len(rounds) == 1 else "up"
        if len(rounds) == 3:
            raise StopAsyncIteration

    monkeypatch.setattr(asyncio, "sleep", end_round)
    with pytest.raises(StopAsyncIteration):
        asyncio.run(watch.run())
    assert rounds == [(0, False), (1, True), (2, False)]


@pytest.mark.parametrize(("state", "reason"), [("stopped", "connection refused"), ("frozen", "has not answered")])
def test_a_launch_reports_the_engine_as_down_before_it_fails(state, reason, monkeypatch):
    monkeypatch.setattr(engine_watch, "_ANSWER_SECONDS", 0.01)
    engine, changes = SwitchedEngine(), []
    engine.state = state
    watch = EngineWatch(engine, "/unused")
    watch.on_change = lambda: changes.append(watch.is_down)

    for _ in range(2):
        with pytest.raises(EngineDown, match=reason):
            asyncio.run(watch.require_engine())
    assert changes == [True]
