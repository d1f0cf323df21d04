"""Which login an image's registry gets."""

from __future__ import annotations

import base64
import json
import os
from pathlib import Path

import pytest

from mesosctl.runtime.agent.containerizer.login import DOCKER_HUB, find_login, registry_of

HUB = {"auth": base64.b64encode(b"hub:secret").decode()}
OWN = {"auth": base64.b64encode(b"me:pass:word").decode()}


@pytest.mark.parametrize(
    ("image", "registry"),
    [
        ("nginx", DOCKER_HUB),
        ("library/nginx:1", DOCKER_HUB),
        ("registry.corp/a/b", "registry.corp"),
        ("localhost/a", "localhost"),
        ("host:5000/a:1", "host:5000"),
    ],
)
def test_the_registry_is_read_from_the_image_name(image: str, registry: str) -> None:
    assert registry_of(image) == registry


def test_the_sandbox_comes_before_the_agent(tmp_path: Path) -> None:
    agent = json.dumps({"auths": {DOCKER_HUB: HUB, "https://registry.corp": OWN}})
    own = {"username": "me", "password": "pass:word", "serveraddress": "https://registry.corp"}
    assert find_login("registry.corp/a", str(tmp_path), agent) == own
    assert find_login("nginx", str(tmp_path), agent) == {
        "username": "hub",
        "password": "secret",
        "serveraddress": DOCKER_HUB,
    }
    assert find_login("other.corp/a", str(tmp_path), agent) is None
    tmp_path.joinpath(".dockercfg").write_text(json.dumps({"registry.corp": {"auth": HUB["auth"]}}))
    found = find_login("registry.corp/a", str(tmp_path), agent)
    assert found is not None
    assert found["username"] == "hub"


HELPER = """#!/bin/sh
read registry
case $registry in
  token.corp) echo '{"ServerURL": "token.corp", "Username": "<token>", "Secret": "t"}' ;;
  *.corp) echo "{\\"Username\\": \\"me\\", \\"Secret\\": \\"$registry\\"}" ;;
  localhost:1) echo "the keychain is locked"; exit 1 ;;
  *) echo "credentials not found in native keychain"; exit 1 ;;
esac
"""


@pytest.fixture
def helper(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A program `docker-credential-test` on the agent's PATH."""
    directory = tmp_path / "bin"
    directory.mkdir()
    (directory / "docker-credential-test").write_text(HELPER)
    (directory / "docker-credential-test").chmod(0o755)
    monkeypatch.setenv("PATH", f"{directory}:{os.environ['PATH']}")


@pytest.mark.usefixtures("helper")
@pytest.mark.parametrize(
    ("config", "image", "expected"),
    [
        ({"credsStore": "test"}, "a.corp/x", {"username": "me", "password": "a.corp", "serveraddress": "a.corp"}),
        (
            {"credHelpers": {"token.corp": "test"}},
            "token.corp/x",
            {"identitytoken": "t", "serveraddress": "token.corp"},
        ),
        ({"credHelpers": {"a.corp": "test"}}, "b.corp/x", None),
        ({"credsStore": "test", "auths": {"https://index.docker.io/v1/": {}}}, "nginx", None),
        ({"auths": {"a.corp": {"identitytoken": "i"}}}, "a.corp/x", {"identitytoken": "i", "serveraddress": "a.corp"}),
    ],
)
def test_programs_and_tokens(tmp_path: Path, config: object, image: str, expected: object) -> None:
    assert find_login(image, str(tmp_path), json.dumps(config)) == expected


@pytest.mark.usefixtures("helper")
def test_programs_that_cannot_tell(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="the keychain is locked"):
        find_login("localhost:1/x", str(tmp_path), json.dumps({"credHelpers": {"localhost:1": "test"}}))
    with pytest.raises(OSError, match="docker-credential-missing"):
        find_login("a.corp/x", str(tmp_path), json.dumps({"credsStore": "missing"}))
    with pytest.raises(ValueError, match="invalid credential helper name"):
        find_login("a.corp/x", str(tmp_path), json.dumps({"credsStore": "../x"}))


@pytest.mark.usefixtures("helper")
def test_tasks_choose_no_programs(tmp_path: Path) -> None:
    tmp_path.joinpath(".dockercfg").write_text(json.dumps({"credsStore": "test"}))
    assert find_login("a.corp/x", str(tmp_path), None) is None


def test_rejects_invalid_logins(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="not valid base64"):
        find_login("a.corp/x", str(tmp_path), json.dumps({"auths": {"a.corp": {"auth": "?"}}}))
    with pytest.raises(ValueError, match="Docker configuration"):
        find_login("a.corp/x", str(tmp_path), "{")
    with pytest.raises(ValueError, match="Docker configuration"):
        find_login("a.corp/x", str(tmp_path), "[]")
