"""How an engine is spoken to, played by a server on a Unix socket that notes what it is asked."""

from __future__ import annotations

from pathlib import Path

import pytest

from mesosctl.runtime.docker.engine import NEWEST_API_VERSION, Engine, EngineError
from tests.unit.executors.fake_engine import FakeEngine, with_engine


@pytest.mark.parametrize(
    ("newest", "spoken"),
    [("1.41", "1.41"), ("1.99", "{}.{}".format(*NEWEST_API_VERSION)), (None, "{}.{}".format(*NEWEST_API_VERSION))],
)
def test_the_newest_version_that_both_know_is_spoken(tmp_path: Path, newest: str | None, spoken: str) -> None:
    fake = FakeEngine(newest)

    async def test(engine: Engine) -> None:
        await engine.inspect("c")

    with_engine(tmp_path, fake, test)
    assert [path for path, _ in fake.asked] == [f"{spoken} containers/c/json"]


def test_an_engine_is_replaced_by_a_newer_one(tmp_path: Path) -> None:
    fake = FakeEngine("1.41")

    async def test(engine: Engine) -> None:
        await engine.inspect("c")
        fake.newest, fake.oldest = "1.50", "1.44"
        assert await engine.inspect("c")

    with_engine(tmp_path, fake, test)
    assert fake.asked[-1][0] == "1.50 containers/c/json"


@pytest.mark.parametrize(
    "answer", [b'{"errorDetail":{"message":"no such image"}}\n', b'{"error":"no such image"}\n'], ids=["new", "old"]
)
def test_a_failed_pull_says_why(tmp_path: Path, answer: bytes) -> None:
    fake = FakeEngine()
    fake.pulled = b'{"status":"Pulling from library/x","id":"latest"}\n' + answer

    async def test(engine: Engine) -> None:
        with pytest.raises(EngineError, match="no such image"):
            await engine.pull("x", None, lambda message: None)

    with_engine(tmp_path, fake, test)


@pytest.mark.parametrize("newest", ["1.43", "1.44"])
def test_the_mac_address_is_where_the_version_has_it(tmp_path: Path, newest: str) -> None:
    fake = FakeEngine(newest)
    mac = "02:42:ac:11:00:02"
    own = {"net": {"Aliases": ["a"]}}

    async def test(engine: Engine) -> None:
        request = {
            "MacAddress": mac,
            "HostConfig": {"NetworkMode": "net"},
            "NetworkingConfig": {"EndpointsConfig": own},
        }
        await engine.create("c", request)
        await engine.create("c", {"MacAddress": mac, "HostConfig": {"NetworkMode": "bridge"}})

    with_engine(tmp_path, fake, test)
    (_, one), (_, other) = fake.asked
    if newest == "1.43":
        assert one["MacAddress"] == other["MacAddress"] == mac
        return
    assert "MacAddress" not in one.keys() | other.keys()
    assert one["NetworkingConfig"]["EndpointsConfig"] == {"net": {"Aliases": ["a"], "MacAddress": mac}}
    assert other["NetworkingConfig"]["EndpointsConfig"] == {"bridge": {"MacAddress": mac}}


@pytest.mark.parametrize(("swap", "expected"), [(128, 512), (64, 256), (-1, None), (0, 512)])
def test_more_memory_needs_more_swap(tmp_path: Path, swap: int, expected: int | None) -> None:
    fake = FakeEngine()
    fake.limits["MemorySwap"] = swap

    async def test(engine: Engine) -> None:
        await engine.update("c", {"Memory": 256})

    with_engine(tmp_path, fake, test)
    assert fake.asked[-1][1].get("MemorySwap") == expected


def test_a_call_after_closing_is_an_engine_error(tmp_path: Path) -> None:
    """An agent that stops may still be cleaning up after containers."""

    async def test(engine: Engine) -> None:
        await engine.close()
        with pytest.raises(EngineError, match="the connection is closed"):
            await engine.remove("c")

    with_engine(tmp_path, FakeEngine(), test)


def test_an_error_without_a_message_is_reported_by_its_type(tmp_path, monkeypatch):
    def time_out(*_arguments, **_options):
        raise TimeoutError

    async def test(engine):
        monkeypatch.setattr("aiohttp.ClientSession.request", time_out)
        with pytest.raises(EngineError, match=r": TimeoutError$"):
            await engine.inspect("c")

    with_engine(tmp_path, FakeEngine(None), test)
