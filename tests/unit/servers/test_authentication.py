"""Who may speak to masters and agents: credentials, realms, basic authentication, principals of frameworks."""

from __future__ import annotations

import asyncio
import logging
from base64 import b64encode
from pathlib import Path

import pytest
from aiohttp.test_utils import make_mocked_request

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import security as agent_security
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.http.authentication import Realm, find_realm
from mesosctl.runtime.http.credentials import read_credential, read_credentials
from mesosctl.runtime.http.logins import Logins
from mesosctl.runtime.master.security import build_authentication, load_logins
from mesosctl.runtime.protocol.basics import Credential
from tests.helpers.runtime.master_cluster import INFO
from tests.unit.servers.access import APP, OPS, asked

KNOWN = Logins(None, {"ops": ("s3cret", "older"), "app": ("ap:p",)})
EVERYTHING = (
    "--authenticate_agents",
    "--authenticate_http_frameworks",
    "--http_framework_authenticators=basic",
    "--authenticate_http_readonly",
    "--authenticate_http_readwrite",
)


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


@pytest.mark.parametrize(
    ("header", "name"),
    [
        (f"Basic {encoded('ops:s3cret')}", "ops"),
        (f"basic   {encoded('ops:s3cret')} ", "ops"),
        (f"Basic {encoded('ops:older')}", "ops"),
        (f"Basic {encoded('app:ap:p')}", "app"),
        (None, None),
        ("", None),
        ("Basic", None),
        ("Basic ???", None),
        (f"Basic {encoded('ops')}", None),
        (f"Basic {encoded('ops:')}", None),
        (f"Basic {encoded('ops:s3cret ')}", None),
        (f"Basic {encoded('ops:s3cre')}", None),
        (f"Basic {encoded('nobody:s3cret')}", None),
        (f"Basic {encoded(':')}", None),
        (f"Basic {b64encode(bytes([255, 58, 255])).decode()}", None),
        (f"Bearer {encoded('ops:s3cret')}", None),
    ],
)
def test_basic(header: str | None, name: str | None) -> None:
    request = make_mocked_request("GET", "/", {"Authorization": header} if header else {})
    login = asyncio.run(KNOWN.authenticate(request))
    assert (login and login.name) == name


@pytest.mark.parametrize(
    ("path", "access"),
    [
        ("/health", None),
        ("/page/made-up-tomorrow", Realm.WRITE),
        ("/system/stats.json", Realm.READ),
        ("/page/agents/{id}/api/v1", Realm.WRITE),
        ("/version", None),
        ("/redirect", None),
        ("/", None),
        ("/page/{name}", None),
        ("/page/agents/{id}/{path}", Realm.READ),
        ("/state", Realm.READ),
        ("/state.json", Realm.READ),
        ("/files/read", Realm.READ),
        ("/metrics/snapshot", Realm.READ),
        ("/maintenance/status", Realm.READ),
        ("/maintenance/schedule", Realm.WRITE),
        ("/api/v1", Realm.WRITE),
        ("/quota/{role}", Realm.WRITE),
        ("/logging/toggle", Realm.WRITE),
        ("/api/v1/scheduler", Realm.SCHEDULER),
        ("/api/v1/executor", Realm.EXECUTOR),
        ("/internal/agent", Realm.AGENT),
        ("/made-up-tomorrow", Realm.WRITE),
    ],
)
def test_the_realms_of_paths(path: str, access: Realm | None) -> None:
    assert find_realm(path, "master") is access


def test_files_of_credentials(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    file = tmp_path / "credentials"
    for text in (
        '{"credentials": [{"principal": "a", "secret": "x"}, {"principal": "b", "secret": "y"},'
        '{"principal": "a", "secret": "z"}]}',
        "a x\n\n  b\ty\na z",
    ):
        file.write_text(text)
        file.chmod(0o600)
        assert read_credentials(str(file)) == {"a": ("x", "z"), "b": ("y",)}
    assert not caplog.records
    for text in ('{"principal": "a", "secret": "x"}', "a x\n"):
        file.write_text(text)
        assert read_credential(str(file)) == Credential(principal="a", secret="x")
    file.chmod(0o644)
    with caplog.at_level(logging.WARNING):
        read_credential(str(file))
    assert "too open" in caplog.text


@pytest.mark.parametrize(
    "text",
    [
        "a hushhush more",
        "hushhush",
        '{"credentials": [{"secret": "hushhush"}]}',
        '{"credentials": "hushhush"}',
        "{hushhush",
    ],
)
def test_errors_do_not_contain_secrets(text: str, tmp_path: Path) -> None:
    file = tmp_path / "credentials"
    file.write_text(text)
    for read in (read_credentials, read_credential):
        with pytest.raises(ValueError, match=str(file)) as caught:
            read(str(file))
        assert "hushhush" not in str(caught.value)
    with pytest.raises(ValueError, match="not inline") as caught:
        read_credential('{"principal": "a", "secret": "hushhush"}')
    assert "hushhush" not in str(caught.value)


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        (["--authenticate_http_readonly"], "No credentials provided .* 'mesos-master-readonly'"),
        (["--authenticate_agents"], "No credentials provided .* 'mesos-master-agent'"),
        (["--authenticate_frameworks"], "No credentials provided .* 'mesos-master-scheduler'"),
        (["--authenticate_http_frameworks"], "Missing `--http_framework_authenticators` flag"),
        (["--authenticate_http_readwrite", "--http_authenticators=org_x"], "'org_x' not found"),
        (["--credentials=/nowhere/at/all"], "Failed to read credentials file"),
    ],
)
def test_a_master_that_cannot_ask_does_not_start(given: list[str], problem: str) -> None:
    flags, _ = load(MasterFlags, given, {})
    with pytest.raises(ValueError, match=problem):
        build_authentication(flags, load_logins(flags))


def test_an_agent_shows_the_path_of_its_credential_only(tmp_path: Path) -> None:
    file = tmp_path / "credential"
    file.write_text("agent hushhush\n")
    flags, _ = load(AgentFlags, ["--master=h:5050", "--work_dir=/w", f"--credential=file://{file}"], {})
    assert flags.format_values()["credential"] == str(file)
    assert agent_security.make_master_headers(flags) == {"Authorization": f"Basic {encoded('agent:hushhush')}"}


def refused(realm: str) -> tuple[int, str, str]:
    return 401, f'Basic realm="mesos-master-{realm}"', "401 Unauthorized."


def test_a_master_that_asks_for_everything(tmp_path: Path) -> None:
    quota = {"type": "GET_QUOTA"}
    register = {"type": "Register"}
    answers = asyncio.run(
        asked(
            tmp_path,
            EVERYTHING,
            ("GET", "/health", None, None),
            ("GET", "/master/state", None, None),
            ("GET", "/state", f"Basic {encoded('ops:wrong')}", None),
            ("GET", "/state", OPS, None),
            ("POST", "/api/v1", None, quota),
            ("POST", "/api/v1", OPS, quota),
            ("POST", "/api/v1/scheduler", None, {}),
            ("POST", agent_protocol.PATH, None, register),
            ("POST", agent_protocol.PATH, APP, register),
            ("GET", "/nothing-like-it", None, None),
        )
    )
    *answers, invalid, unknown = answers
    assert invalid[:1] == (400,), "it may speak, and says nothing sensible"
    assert unknown == (404, None, "404 Not Found.")
    assert answers == [
        (200, None, ""),
        refused("readonly"),
        refused("readonly"),
        (200, None, ""),
        refused("readwrite"),
        (200, None, ""),
        refused("scheduler"),
        refused("agent"),
    ]


def test_realms_that_no_flag_names_are_open(tmp_path: Path) -> None:
    requests = ("GET", "/master/state", None, None), ("POST", "/api/v1", None, {"type": "GET_QUOTA"})
    answers = asyncio.run(asked(tmp_path, ("--authenticate_http_readonly",), *requests))
    assert answers == [refused("readonly"), (200, None, "")]


def test_frameworks_are_who_they_say(tmp_path: Path) -> None:
    def subscribe(principal: str | None) -> object:
        info = INFO | ({"principal": principal} if principal else {})
        return {"type": "SUBSCRIBE", "subscribe": {"framework_info": info}}

    answers = asyncio.run(
        asked(
            tmp_path,
            EVERYTHING,
            ("POST", "/api/v1/scheduler", APP, subscribe("ops")),
            ("POST", "/api/v1/scheduler", APP, subscribe(None)),
        )
    )
    mismatch = "Authenticated principal 'app' does not match principal 'ops' set in `FrameworkInfo`"
    assert answers == [(400, None, f"Failed to validate scheduler::Call: {mismatch}"), 200]
