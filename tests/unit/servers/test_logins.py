"""The file of logins, its hashes, and the audit lines of a server that uses them."""

from __future__ import annotations

import asyncio
import json
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from aiohttp.typedefs import Handler

from mesosctl.runtime.http import audit, logins
from mesosctl.runtime.http.logins import Logins, login_of
from mesosctl.runtime.http.server import create_application, serve
from mesosctl.shared.logins import ROUNDS, LoginEntry, hash_password, is_slow, parse_logins, verify_password
from tests.unit.servers.access import write

FAST = hash_password("pw", b"salt", generated=True)
OTHER = hash_password("new", b"salt", generated=True)


def basic(name: str, password: str) -> dict[str, str]:
    return {"Authorization": "Basic " + b64encode(f"{name}:{password}".encode()).decode()}


def audit_lines(caplog: pytest.LogCaptureFixture) -> list[dict[str, str]]:
    return [json.loads(line.removeprefix("audit ")) for line in caplog.messages if line.startswith("audit ")]


@asynccontextmanager
async def server(known: Logins) -> AsyncIterator[aiohttp.ClientSession]:
    @web.middleware
    async def authenticate(request: web.Request, handler: Handler) -> web.StreamResponse:
        return await handler(request) if await known.authenticate(request) else web.Response(status=401)

    async def kind(request: web.Request) -> web.Response:
        login = login_of(request)
        return web.Response(text=login and login.kind)

    async def stream(request: web.Request) -> web.StreamResponse:
        await web.StreamResponse().prepare(request)
        return await asyncio.Future()

    app = create_application("/master", [web.route("*", "/kind", kind), web.get("/stream", stream)])
    app.middlewares.extend([audit.AuditLog("master").middleware(), authenticate])
    runner = await serve(app, "127.0.0.1", 0)
    try:
        async with aiohttp.ClientSession(f"http://127.0.0.1:{runner.addresses[0][1]}") as session:
            yield session
    finally:
        await runner.cleanup()


async def kind_of(session: aiohttp.ClientSession, name: str, password: str) -> str:
    async with session.get("/kind", headers=basic(name, password)) as answer:
        return await answer.text()


def test_only_chosen_passwords_get_a_slow_hash(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mesosctl.shared.logins.ROUNDS", ROUNDS // 1000)
    chosen = hash_password("pw", b"salt")
    assert (is_slow(chosen), is_slow(FAST)) == (True, False)
    assert hash_password("pw", b"salt", generated=True) == FAST != hash_password("pw", b"pepper", generated=True)
    assert [verify_password("pw", each) for each in (chosen, FAST, OTHER, "pw")] == [True, True, False, False]


def test_a_group_covers_itself_and_what_is_below_it() -> None:
    login = LoginEntry("ci", "deploy", ("/shop",))
    assert [login.covers(path) for path in ("/shop", "/shop/a/b", "/shop2", "/")] == [True, True, False, False]
    assert LoginEntry("ci", "deploy", ("/",)).covers("/any")


@pytest.mark.parametrize(
    "entries",
    [
        [{"name": "a", "kind": "root"}],
        [{"name": "a:b", "kind": "read"}],
        [{"name": "a", "kind": "read"}, {"name": "a", "kind": "admin"}],
        [{"name": "a", "kind": "agent", "hosts": "h1"}],
        [{"name": "a", "kind": "deploy", "groups": [""]}],
        [{"name": "a", "kind": "read", "hashes": ["hushhush"]}],
    ],
)
def test_a_doubtful_file_is_refused_without_showing_hashes(entries: object) -> None:
    with pytest.raises(ValueError, match=r"\w") as caught:
        parse_logins(json.dumps({"logins": entries}))
    assert "hushhush" not in str(caught.value)


def test_changes_of_the_file_apply_to_the_next_request(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    file = tmp_path / "logins"
    with pytest.raises(ValueError, match="No such file"):
        Logins(str(file))

    async def scenario() -> None:
        write(file, LoginEntry("ann", "read", hashes=(FAST, OTHER)), LoginEntry("jenkins", "framework"))
        async with server(Logins(str(file), {"ops": ("a",), "jenkins": ("b",)})) as session:
            tried = [("ann", "pw"), ("ann", "new"), ("ann", ""), ("ops", "a"), ("jenkins", "b"), ("jenkins", "")]
            assert [await kind_of(session, *each) for each in tried] == ["read", "read", "", "admin", "framework", ""]
            file.write_text("{")
            assert [await kind_of(session, "ann", "pw") for _ in range(2)] == ["read"] * 2
            file.unlink()
            assert [await kind_of(session, "ann", "pw") for _ in range(2)] == ["read"] * 2
            assert caplog.text.count("Keeping the previous logins") == 2
        async with server(
            known := Logins(write(file, LoginEntry("jenkins", "framework")), {"jenkins": ("b",)})
        ) as session:
            write(file, LoginEntry("ann", "admin", hashes=(OTHER,)))
            assert [await kind_of(session, *each) for each in tried] == ["", "admin", "", "", "", ""]
            assert known.get("jenkins") is None

    asyncio.run(scenario())


def test_a_slow_hash_is_computed_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    computed: list[str] = []
    monkeypatch.setattr(logins, "is_slow", lambda hashed: True)
    monkeypatch.setattr(logins, "verify_password", lambda *given: computed.append(given[0]) or verify_password(*given))

    async def scenario() -> list[str]:
        async with server(Logins(write(tmp_path / "logins", LoginEntry("ann", "read", hashes=(FAST,))))) as session:
            return await asyncio.gather(*(kind_of(session, "ann", each) for each in ["pw", "wrong"] * 5))

    assert asyncio.run(scenario()) == ["read", ""] * 5
    assert sorted(computed) == ["pw", "wrong"]


def test_only_streams_with_a_revoked_password_are_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logins, "WATCH_SECONDS", 0.01)

    async def scenario() -> None:
        file = tmp_path / "logins"
        async with server(Logins(write(file, LoginEntry("ann", "read", hashes=(FAST, OTHER))))) as session:
            old, new = [await session.get("/stream", headers=basic("ann", each)) for each in ("pw", "new")]
            write(file, LoginEntry("ann", "read", hashes=(OTHER,)))
            with pytest.raises(aiohttp.ClientPayloadError):
                await asyncio.wait_for(old.read(), 30)
            assert await kind_of(session, "ann", "new") == "read"
            assert not new.closed

    asyncio.run(scenario())


def test_changes_and_a_bounded_number_of_refusals_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario() -> None:
        async with server(Logins(None, {"ops": ("a",)})) as session:
            await kind_of(session, "ops", "a")
            await kind_of(session, "ops", "hushhush")
            for _ in range(audit.REFUSALS_PER_CALLER + 5):
                await kind_of(session, "hushhush", "ops")
            await session.post("/kind/%1b[2J%0a?token=hushhush", headers=basic("ops", "a"))

    asyncio.run(scenario())
    wrong_password, *strangers, change = audit_lines(caplog)
    assert (wrong_password["login"], wrong_password["result"]) == ("ops", "refused")
    assert [line["login"] for line in strangers] == [None] * (audit.REFUSALS_PER_CALLER - 1)
    assert list(change.values())[1:] == ["master", "ops", "127.0.0.1", "POST", "/kind/\x1b[2J\n", "done"]
    assert "hushhush" not in caplog.text
    assert "\x1b[2J" not in "".join(caplog.messages)


def test_a_full_cache_turns_no_wrong_password_into_a_right_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logins, "is_slow", lambda hashed: True)
    monkeypatch.setattr(logins, "_MAX_CACHED_RESULTS", 4)
    passwords = ["pw", "a", "b", "c", "d", "c", "b", "a", "pw"]

    async def scenario() -> list[str]:
        async with server(Logins(write(tmp_path / "logins", LoginEntry("ann", "read", hashes=(FAST,))))) as session:
            return [password for password in passwords if await kind_of(session, "ann", password)]

    assert asyncio.run(scenario()) == ["pw", "pw"]
