"""An agent admits a request that the master forwards only with a fresh token for this agent, and as that user."""

import asyncio
from base64 import urlsafe_b64decode

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from mesosctl.runtime.http import delegation
from mesosctl.runtime.http.authentication import Authentication, Realm, principal_of
from mesosctl.runtime.http.logins import Logins
from mesosctl.runtime.http.server import create_application
from mesosctl.shared.logins import LoginEntry

KEY = "the key of this agent"
ADMIN = LoginEntry("ann", "admin", hashes=("the hash of her password",))
READER = LoginEntry("rob", "read")


def make_header(login=ADMIN, key=KEY):
    return delegation.delegation_header(key, login, "127.0.0.1")


def ask_agent(header, path="/change", key=KEY):
    """Return the name under which the request reached its handler, or the status with which it was refused."""

    async def name_caller(request):
        return web.Response(text=principal_of(request).name)

    async def ask():
        authentication = Authentication("agent", "/agent", set(Realm), Logins(None, {"ops": ("s3cret",)}))
        authentication.delegation_key = key
        app = create_application("/agent", [web.post(path, name_caller)])
        app.middlewares.append(authentication.middleware())

        async with TestClient(TestServer(app)) as client:
            response = await client.post(path, headers={"Authorization": header}, json={})
            return await response.text() if response.ok else response.status

    return asyncio.run(ask())


def test_a_token_has_only_the_rights_of_its_user():
    assert ask_agent(make_header(ADMIN)) == "ann"
    assert ask_agent(make_header(READER)) == 403
    assert ask_agent(make_header(ADMIN), "/api/v1/executor") == 401


def test_a_token_for_another_agent_is_refused():
    assert ask_agent(make_header(key="another key")) == 401


def test_a_server_without_a_key_accepts_no_token():
    assert ask_agent(make_header(key=""), key=None) == 401


def test_a_signature_is_valid_only_for_its_own_claims():
    claims, _ = make_header(ADMIN).split(".")
    _, signature = make_header(READER).split(".")
    assert ask_agent(f"{claims}.{signature}") == 401
    assert ask_agent(claims) == 401


def test_an_expired_token_is_refused(monkeypatch):
    monkeypatch.setattr(delegation, "VALID_SECONDS", -60)
    assert ask_agent(make_header()) == 401


def test_a_kind_of_user_from_a_later_release_is_refused():
    assert ask_agent(make_header(LoginEntry("ann", "auditor"))) == 401


@pytest.mark.parametrize("token", ["", ".", "é.é"])
def test_a_malformed_token_is_refused(token):
    assert ask_agent(f"{delegation.SCHEME} {token}") == 401


def test_the_agent_does_not_learn_the_hash_of_the_password():
    claims, _ = make_header().split()[1].split(".")
    assert ADMIN.hashes[0] not in urlsafe_b64decode(claims).decode()
