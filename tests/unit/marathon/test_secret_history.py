"""Which value of a secret each task has, and which value a rollback returns to."""

from __future__ import annotations

import asyncio
import io

import msgspec
import pytest

from mesosctl.apps.definitions.secret_values import read_value, validate_secret_name
from mesosctl.errors import UsageError
from mesosctl.runtime.marathon.core.secrets import SealedSecret, SecretLaunch, SecretStore, SecretUsers, classify_users
from mesosctl.runtime.marathon.store import records
from tests.helpers.runtime.marathon_api import serving

NAME = "shop/app.ini"


class Timeline:
    """One secret and the tasks that use it. Every step takes a second."""

    def __init__(self, value: bytes) -> None:
        self.sealed: dict[str, SealedSecret] = {}
        self.store = SecretStore(self.sealed, lambda: [b"k" * 32])
        self.launches: list[SecretLaunch] = []
        self.now = 0.0
        self.set(value)

    def set(self, value: bytes) -> None:
        self.now += 1
        stored = records.encode_value(self.store.make_updated_secret(NAME, value, self.launches, self.now, None))
        self.sealed[NAME] = records.decode_value(stored, SealedSecret)

    def launch(self, id: str) -> None:
        self.now += 1
        self.launches.append(SecretLaunch(id, self.now, has_started=True))

    def restart(self, id: str) -> None:
        self.launches = [launch for launch in self.launches if launch.id != id]
        self.launch(id)

    @property
    def users(self) -> SecretUsers:
        return classify_users(self.sealed[NAME], self.launches)


def test_setting_the_same_value_again_outdates_nothing() -> None:
    secret = Timeline(b"good")
    secret.launch("/web")
    secret.set(b"good")
    assert (secret.users.outdated, secret.store.read_previous_value(NAME)) == (set(), None)


def test_a_value_that_no_app_has_moved_to_does_not_displace_the_one_that_works() -> None:
    secret = Timeline(b"good")
    secret.launch("/web")
    secret.set(b"typo")
    secret.launch("/web")
    secret.set(b"another typo")
    assert (secret.users.on_previous, secret.store.read_previous_value(NAME)) == ({"/web"}, b"good")


def test_an_app_that_is_never_restarted_does_not_hold_back_the_previous_value() -> None:
    secret = Timeline(b"first")
    secret.launch("/forgotten")
    secret.set(b"second")
    secret.launch("/web")
    secret.set(b"third")
    assert secret.users == SecretUsers(outdated={"/forgotten", "/web"}, on_previous={"/web"}, up_to_date=set())
    assert secret.store.read_previous_value(NAME) == b"second"


def test_after_a_return_to_the_previous_value_only_tasks_with_the_bad_one_are_outdated() -> None:
    secret = Timeline(b"good")
    secret.launch("/survivor")
    secret.set(b"bad")
    secret.launch("/broken")
    secret.set(b"good")
    secret.launch("/new")
    assert secret.users == SecretUsers(outdated={"/broken"}, on_previous={"/broken"}, up_to_date={"/survivor", "/new"})
    assert secret.store.read_previous_value(NAME) == b"bad"


def test_a_record_does_not_grow_with_the_number_of_changes() -> None:
    secret = Timeline(b"a")
    for value in (b"b", b"a") * 20:
        secret.restart("/web")
        secret.set(value)
    sealed = secret.sealed[NAME]
    assert (len(sealed.periods), len(sealed.previous.periods), sealed.previous.previous) == (0, 1, None)


def test_the_previous_value_is_encrypted_and_hidden_from_the_last_release() -> None:
    secret = Timeline(b"correct horse")
    secret.set(b"battery staple")
    assert b"horse" not in secret.sealed[NAME].previous.data
    released = msgspec.defstruct("Released", [("key", str), ("data", bytes), ("changed", float), ("by", str | None)])
    assert records.decode_value(records.encode_value(secret.sealed[NAME]), released).data == secret.sealed[NAME].data


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_password_is_the_same_with_a_byte_order_mark(encoding: str) -> None:
    assert read_value(io.BytesIO("pässword\r\n".encode(encoding)), raw=False) == ("pässword".encode(), ())


@pytest.mark.parametrize("given", ["pässword\r\n".encode("cp1252"), "a\nb\n".encode("utf-16"), b"\xff\0key\n"])
def test_what_is_not_utf_8_is_stored_only_on_request(given: bytes) -> None:
    with pytest.raises(UsageError, match=r"save it as UTF-8\n.* add --raw"):
        read_value(io.BytesIO(given), raw=False)
    assert read_value(io.BytesIO(given), raw=True) == (given, ())


@pytest.mark.parametrize(
    ("given", "stored", "warning"),
    [
        ("hunter2\u200b\n".encode(), "hunter2\u200b".encode(), "U+200B"),
        ("a\nhunter2\u00a0= 1\n".encode(), None, "line 2"),
        ("a\nhunter2\n".encode("utf-8-sig"), None, "byte-order mark"),
        (b"a\r\nhunter2\r\n", None, "Windows line endings"),
        (b"hunter2\n\n", None, "empty lines"),
        (b"hunter2\n  \n", None, "empty lines"),
    ],
)
def test_what_an_editor_may_have_added_is_kept_and_named(given: bytes, stored: bytes | None, warning: str) -> None:
    data, [message] = read_value(io.BytesIO(given), raw=False)
    assert (data, warning in message, "hunter2" in message) == (stored or given, True, False)
    assert read_value(io.BytesIO(given), raw=True) == (given, ())


def test_an_invisible_character_in_a_name_is_named() -> None:
    with pytest.raises(UsageError, match=r"U\+200B"):
        validate_secret_name("shop/\u200bpassword")


def test_at_the_limit_a_secret_can_be_changed_but_not_added() -> None:
    async def statuses() -> list[int]:
        async with serving("--limits", "total_secrets=1") as api:
            api.context.marathon.secrets = SecretStore(api.context.writer.archive.secrets, lambda: [b"k" * 32])
            return [(await api("PUT", f"/v2/secrets/{name}", {"value": value})).status for name, value in changes]

    changes = [("first", "a"), ("second", "a"), ("first", "b")]
    assert asyncio.run(statuses()) == [201, 422, 200]


@pytest.mark.parametrize(("query", "listed"), [("?name=two", ["two"]), ("?name=tw", []), ("", ["one", "two"])])
def test_one_secret_is_found_without_listing_the_others(query: str, listed: list[str]) -> None:
    async def list_names() -> list[str]:
        async with serving("--secret_keys", "keys") as api:
            api.context.marathon.secrets = SecretStore(api.context.writer.archive.secrets, lambda: [b"k" * 32])
            for name in ("one", "two"):
                await api("PUT", f"/v2/secrets/{name}", {"value": "a"})
            return [secret["name"] for secret in (await api("GET", f"/v2/secrets{query}")).json["secrets"]]

    assert asyncio.run(list_names()) == listed
