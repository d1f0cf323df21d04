"""Long answers in pieces: the same bytes, with room for others between them, and one answer for all who wait."""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from mesosctl.runtime.http import answers, long_bodies, operator_calls, pieces
from mesosctl.runtime.http.pieces import LazyList, SharedResponses, json_parts, map_at_once, map_in_turns
from mesosctl.runtime.master.views import tasks
from mesosctl.runtime.master.views.overview import make_state_view
from mesosctl.runtime.protocol.codec import MediaType
from tests.bench.state import cluster
from tests.unit.master.web import Running, run


def squares(listed: Any, numbers: list[int]) -> object:
    return {"none": listed(str, []), "inside": [{"squares": listed(lambda number: {"n": number**2}, numbers)}], "x": 1}


@pytest.mark.parametrize("seconds", [0.0, 60.0])
@pytest.mark.parametrize("count", [0, 1, 25])
def test_pieces_make_the_same_bytes(count: int, seconds: float, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "PIECE_SECONDS", seconds)
    numbers = [*range(count)]
    made = asyncio.run(json_parts(squares(LazyList, numbers)))  # type: ignore[arg-type]
    assert b"".join(made) == msgspec.json.encode(squares(map_at_once, numbers))


def test_a_list_in_an_entry_of_another_is_written_in_pieces_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)

    def nested(listed: Any) -> object:
        return listed(lambda count: {"items": listed(str, range(count)), "after": count}, [0, 1000, *range(12)])

    made = asyncio.run(json_parts(nested(LazyList)))
    assert b"".join(made) == msgspec.json.encode(nested(map_at_once))
    assert max(map(len, made)) < 100


def test_others_have_their_turn_between_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    """However many long answers are made."""
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)
    seen: list[object] = []
    most = 0

    async def other() -> None:
        nonlocal most
        while len(seen) < 20:
            before = len(seen)
            await asyncio.sleep(0)
            most = max(most, len(seen) - before)

    async def scenario() -> None:
        await asyncio.gather(*(map_in_turns(seen.append, range(10)) for _ in range(2)), other())

    asyncio.run(scenario())
    assert sorted(map(str, seen)) == sorted([*map(str, range(10))] * 2)
    assert most == 1


def test_requests_during_an_answer_share_the_next_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)
    numbers = [1, 2, 3]
    views = []

    def view() -> object:
        views.append(len(numbers))
        return LazyList(int, numbers)

    async def scenario() -> None:
        shared = SharedResponses()
        first = asyncio.ensure_future(shared.get_json("k", view))
        while not views:
            await asyncio.sleep(0)
        numbers.append(4)
        others = [asyncio.ensure_future(shared.get_json("k", view)) for _ in range(3)]
        others.pop().cancel()  # one goes away
        assert b"".join((await first).json) == b"[1,2,3]"
        assert [b"".join(each.json) for each in await asyncio.gather(*others)] == [b"[1,2,3,4]"] * 2
        assert views == [3, 4]
        assert b"".join((await shared.get_json("k", view)).json) == b"[1,2,3,4]"

    asyncio.run(scenario())


def test_a_master_shows_the_same_in_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(running: Running) -> None:
        await running.register()
        async with running.subscribed() as (_, read):
            for _ in range(3):
                await read()
            for path in ("/state", "/state-summary", "/slaves", "/frameworks", "/tasks"):
                monkeypatch.setattr(pieces, "PIECE_SECONDS", 60)
                _, whole = await running.request("GET", path)
                monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)
                found = await asyncio.gather(*(running.request("GET", path) for _ in range(3)))
                assert {body for _, body in found} == {whole}

    run(scenario)


def test_long_bodies_are_sent_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    """Plain and compressed, and for HEAD only how long they are."""
    monkeypatch.setattr(answers, "_LARGE_BODY_BYTES", 0)
    monkeypatch.setattr(long_bodies, "_BLOCK_BYTES", 7)

    async def scenario(running: Running) -> None:
        await running.register()
        plain, body = await running.request("GET", "/slaves")
        assert plain.headers["Content-Length"] == str(len(body))
        assert len(msgspec.json.decode(body)["slaves"]) == 1
        packed, same = await running.request("GET", "/slaves", {"Accept-Encoding": "gzip"})
        assert (packed.headers["Content-Encoding"], same) == ("gzip", body)
        _, script = await running.request("GET", "/slaves?jsonp=show")
        assert script == b"show(%b)" % body
        head, nothing = await running.request("HEAD", "/slaves")
        assert (head.headers["Content-Length"], nothing) == (str(len(body)), b"")

    run(scenario)


def test_a_piece_has_few_entries_if_they_take_long(monkeypatch: pytest.MonkeyPatch) -> None:
    """Others have their turn after ten."""
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)
    seen: list[int] = []
    most = 0

    async def other(made: asyncio.Task[Any]) -> None:
        nonlocal most
        while not made.done():
            before = len(seen)
            await asyncio.sleep(0)
            most = max(most, len(seen) - before)

    async def scenario() -> None:
        made = asyncio.create_task(json_parts([LazyList(seen.append, range(95)), LazyList(seen.append, range(95))]))
        await other(made)

    asyncio.run(scenario())
    assert (len(seen), most) == (190, 10)


def test_a_list_is_settled_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Tasks that end and appear while the answer is made are neither missing nor there twice."""
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)
    state = cluster(2, 50).master.state
    (framework,) = state.frameworks.values()
    before = sorted(framework.tasks)

    async def scenario() -> bytes:
        made = asyncio.create_task(json_parts(make_state_view(state, {}, None)))
        for _ in range(5):
            await asyncio.sleep(0)
        for task in [*framework.tasks.values()][::2]:
            framework.complete(task)
        assert not made.done()
        return b"".join(await made)

    (shown,) = msgspec.json.decode(asyncio.run(scenario()))["frameworks"]
    assert sorted(task["id"] for task in (*shown["tasks"], *shown["completed_tasks"])) == before


def test_equal_calls_share_an_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[str] = []
    long = operator_calls.encode_message_in_parts

    async def counted(message: Any, media: MediaType) -> Any:
        made.append(message.type)
        return await long(message, media)

    monkeypatch.setattr(operator_calls, "encode_message_in_parts", counted)

    async def scenario(running: Running) -> None:
        await running.register()
        headers, body = {"Content-Type": "application/json"}, b'{"type":"GET_STATE"}'
        found = await asyncio.gather(*(running.request("POST", "/api/v1", headers, body) for _ in range(8)))
        assert len({body for _, body in found}) == 1
        assert 0 < len(made) < 8

    run(scenario)


@pytest.mark.parametrize("ascending", [True, False])
def test_a_page_of_tasks_is_a_part_of_all_in_order(ascending: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "_BATCH_SIZE", 7)
    found = list(cluster(1, 40).master.state.tasks())
    for number, task in enumerate(found):
        task.statuses = (replace(task.statuses[0], timestamp=float(number * 17 % 10)),)
    ordered = sorted(found, key=lambda task: task.statuses[0].timestamp or 0.0, reverse=not ascending)

    async def page(offset: int, limit: int) -> list[str]:
        chosen = await tasks.select_tasks(found, limit=limit, offset=offset, ascending=ascending)
        return [task["id"] for task in msgspec.json.decode(b"".join(await json_parts(chosen)))]

    for offset, limit in ((0, 100), (0, 5), (13, 9), (39, 5), (50, 5), (3, -1), (0, 0), (-5, 100), (2, -7)):
        end = None if limit == -1 else offset + limit
        assert asyncio.run(page(offset, limit)) == [task.id for task in ordered[offset:end]], (offset, limit)
