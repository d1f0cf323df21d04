"""Secrets in definitions, in the store, and at launch."""

from __future__ import annotations

import io
from pathlib import Path
from typing import Any

import pytest

from mesosctl.apps.definitions.secret_values import read_value
from mesosctl.errors import UsageError
from mesosctl.runtime.marathon.core.effects import SecretChanged
from mesosctl.runtime.marathon.core.secrets import SealedSecret, SecretStore, UnavailableSecretError
from mesosctl.runtime.marathon.secret_keys import read_keys
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.shared.marathon_model import MAX_SECRET_BYTES, Setup, ValidationError, parse_app, parse_pod
from mesosctl.shared.marathon_model.admission import admit
from tests.helpers.runtime.marathon_core import World

KEY, OTHER_KEY = b"k" * 32, b"o" * 32
NAME = "shop/db-password"
APP = {
    "id": "/shop/web",
    "cmd": "x",
    "cpus": 0.001,
    "mem": 1,
    "portDefinitions": [],
    "secrets": {"pw": {"source": NAME}},
    "env": {"PASSWORD": {"secret": "pw"}},
}
IMAGE = {"type": "DOCKER", "docker": {"image": "i"}}


def refused(raw: dict[str, Any], *, is_on: bool = True, apache_mesos: bool = False) -> list[str]:
    is_pod, setup = "containers" in raw, Setup(secrets=is_on, apache_mesos=apache_mesos)
    try:
        admit("pod" if is_pod else "app", raw, lambda: (parse_pod if is_pod else parse_app)(raw), setup)
    except ValidationError as error:
        return [violation.path for violation in error.violations]
    return []


def store_with(value: bytes) -> tuple[SecretStore, dict[str, SealedSecret]]:
    sealed: dict[str, SealedSecret] = {}
    store = SecretStore(sealed, lambda: [KEY])
    sealed[NAME] = store.seal(NAME, value, 0, None)
    return store, sealed


@pytest.mark.parametrize("source", ["token", "/shop/DB_PASSWORD", "shop/web/app.ini"])
def test_an_app_may_use_the_secrets_along_its_own_path(source: str) -> None:
    assert refused(APP | {"secrets": {"pw": {"source": source}}}) == []


@pytest.mark.parametrize(
    "source",
    ["blog/pw", "sho/pw", "shop/db/pw", "shop/web/a/pw", "shop/../blog/pw", "shop//pw", "shop/", "", "a" * 256],
)
def test_any_other_source_is_refused(source: str) -> None:
    assert refused(APP | {"secrets": {"pw": {"source": source}}}) == ["/secrets(pw)/source"]


def test_secrets_need_a_key_and_a_declaration() -> None:
    assert refused(APP, is_on=False) == ["/secrets"]
    assert refused(APP | {"secrets": {}}) == ["/env(PASSWORD)/secret"]


@pytest.mark.parametrize("path", ["/etc/sudoers", "../x", "a/../../x", "./stdout", "stderr.1", "data/x", "a:b", "."])
def test_a_file_cannot_cover_the_host_the_output_or_a_volume(path: str) -> None:
    volumes = [{"containerPath": path, "secret": "pw"}, {"containerPath": "data", "hostPath": "/data"}]
    assert refused(APP | {"container": {"volumes": volumes}}) == ["/container/volumes(0)/containerPath"]
    mounts = [{"name": "v", "mountPath": path}, {"name": "data", "mountPath": "data"}]
    pod = {
        "id": "/shop/pod",
        "secrets": APP["secrets"],
        "volumes": [{"name": "v", "secret": "pw"}, {"name": "data"}],
        "containers": [{"name": "c", "exec": {"command": {"shell": "x"}}, "volumeMounts": mounts}],
    }
    assert refused(pod) == ["/containers(0)/volumeMounts(0)/mountPath"]


def test_an_image_takes_a_file_at_any_path() -> None:
    assert refused(APP | {"container": IMAGE | {"volumes": [{"containerPath": "/etc/a.ini", "secret": "pw"}]}}) == []


def test_a_value_is_stored_encrypted_and_bound_to_its_name() -> None:
    store, sealed = store_with(b"correct horse")
    values = Archive({}, 5).record([SecretChanged(NAME, sealed[NAME])])
    assert Archive(values, 5).secrets == sealed
    assert b"horse" not in sealed[NAME].data
    sealed["blog/copy"] = sealed[NAME]
    assert (store.explain_unreadable(NAME), "is damaged" in store.explain_unreadable("blog/copy")) == (None, True)


def test_any_key_of_the_file_decrypts_and_another_key_is_named() -> None:
    _, sealed = store_with(b"value")
    assert SecretStore(sealed, lambda: [OTHER_KEY, KEY]).resolve(parse_app(APP))["pw"].value.data == b"value"
    assert "a key that this Marathon lacks" in SecretStore(sealed, lambda: [OTHER_KEY]).explain_unreadable(NAME)


@pytest.mark.parametrize("content", [None, "", "short\n"])
def test_a_lost_or_damaged_key_file_is_named(tmp_path: Path, content: str | None) -> None:
    if content is not None:
        (tmp_path / "keys").write_text(content)
    with pytest.raises(UnavailableSecretError, match=str(tmp_path / "keys")):
        read_keys(str(tmp_path / "keys"))


@pytest.mark.parametrize("value", [b"a\0b", b"\xff"])
def test_a_binary_value_can_only_be_a_file(value: bytes) -> None:
    store, _ = store_with(value)
    as_file = APP | {"env": {}, "container": {"volumes": [{"containerPath": "f", "secret": "pw"}]}}
    assert [len(list(store.violations(parse_app(raw)))) for raw in (APP, as_file)] == [1, 0]


def test_an_app_waits_for_its_secret_and_asks_for_offers_once_it_is_back() -> None:
    store, sealed = store_with(b"value")
    kept = sealed.pop(NAME)
    world = World(secrets=store)
    world.put(APP)
    world.clock.advance(20)
    assert world.offer() == []
    diagnosis = world.marathon.diagnose(world.marathon.apps["/shop/web"])
    assert (diagnosis.status, diagnosis.cause, diagnosis.deploying.stuck) == ("waiting", "secret", True)
    world.clock.advance(20)
    revives = world.effects.revives
    sealed[NAME] = kept
    world.clock.advance(5)
    assert world.effects.revives > revives
    [task] = world.offer()
    [variable] = (each for each in task.command.environment.variables if each.name == "PASSWORD")
    assert (variable.value, variable.secret.value.data) == (None, b"value")


def test_the_launches_of_one_offer_fit_into_a_call_of_the_master() -> None:
    store, _ = store_with(b"x" * MAX_SECRET_BYTES)
    world = World(secrets=store)
    world.put(APP | {"instances": 100, "env": {f"V{number}": {"secret": "pw"} for number in range(8)}})
    assert len(world.offer()) == 9


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        (b"pw\n", b"pw"),
        (b"pw\r\n", b"pw"),
        (b"pw\r", b"pw"),
        (b" pw ", b" pw "),
        (b"a\nb\n", b"a\nb\n"),
        (b"a\0\n", b"a\0\n"),
    ],
)
def test_only_a_single_line_of_text_loses_its_newline(given: bytes, stored: bytes) -> None:
    assert read_value(io.BytesIO(given), raw=False) == (stored, ())
    assert read_value(io.BytesIO(given), raw=True) == (given, ())


@pytest.mark.parametrize(
    "given", [b"", b"\n", b"x" * (MAX_SECRET_BYTES + 1), b"x" * MAX_SECRET_BYTES + b"\r\nx"], ids=len
)
def test_an_empty_or_oversized_value_is_refused(given: bytes) -> None:
    with pytest.raises(UsageError):
        read_value(io.BytesIO(given), raw=False)


@pytest.mark.parametrize(
    ("fields", "paths"),
    [
        ({}, []),
        ({"executor": "/opt/executor"}, ["/env(PASSWORD)/secret"]),
        ({"container": IMAGE}, ["/env(PASSWORD)/secret"]),
        ({"container": {"volumes": [{"containerPath": "pw", "secret": "pw"}]}}, ["/container/volumes(0)/secret"]),
    ],
)
def test_secrets_that_apache_mesos_would_drop_or_show_are_refused(fields: dict[str, Any], paths: list[str]) -> None:
    assert refused(APP | fields) == []
    assert refused(APP | fields, apache_mesos=True) == paths
