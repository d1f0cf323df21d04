"""Finds the credentials (the "login") with which the agent pulls a Docker image from its registry.

The agent looks in the same places as Apache Mesos, in this order:

1. The task's image definition, which can contain credentials if the container has the type MESOS.
2. The files `.docker/config.json` and `.dockercfg`, if the task has fetched them into its sandbox.
3. The agent's flag `--docker_config`.

A Docker configuration can name helper programs (`docker-credential-…`) in `credHelpers` or `credsStore`. The agent runs
such a helper only if `--docker_config` names it. Helpers run as root, so a task must not be able to choose them.
"""

from __future__ import annotations

import base64
import binascii
import json
import os
import re
import subprocess
from collections.abc import Mapping
from typing import Any

from mesosctl.runtime.protocol.resources import Image
from mesosctl.runtime.sandbox_files import open_in_sandbox
from mesosctl.runtime.secret_values import secret_data

Json = dict[str, Any]
_HELPER_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")
_HELPER_SECONDS = 30.0
_NO_LOGIN = "credentials not found"
"""What a helper prints if it has no login for a registry. That is no error, since the image may be public."""
_TOKEN_USER_NAME = "<token>"
"""The user name by which a helper says that its secret is an identity token."""
_HELPER_KEYS = {"credHelpers", "credsStore"}
"""The keys with which a `config.json` names credential helpers.

The code uses these keys to recognize the file's format. A file that has neither these keys nor `auths` is in the older
format `.dockercfg`, which has the logins at its top level.
"""
_LARGEST_CONFIG_BYTES = 2**20
DOCKER_HUB = "https://index.docker.io/v1/"


def find_login(
    image: str, sandbox: str, agent_config: str | None, mesos_image: Image.Docker | None = None
) -> Mapping[str, str] | None:
    """Return the login for an image's registry, as an AuthConfig of Docker's API, or None if there is none.

    `agent_config` is the content of `--docker_config`. `mesos_image` is the image definition, if the container has the
    type MESOS.

    This may block, so do not call it in an event loop. Raises ValueError for an invalid configuration, and OSError if a
    helper fails.
    """
    if login := find_task_login(image, sandbox, mesos_image):
        return login
    if not agent_config:
        return None
    parsed, registry = _parse_config(agent_config), registry_of(image)
    return _ask_credential_helper(parsed, registry) or _find_stored_login(parsed, registry)


def find_task_login(image: str, sandbox: str, mesos_image: Image.Docker | None) -> Mapping[str, str] | None:
    """Return the login that the task itself provides for an image's registry, or None. Raises ValueError."""
    registry = registry_of(image)
    if mesos_image and mesos_image.credential:
        return {
            "username": mesos_image.credential.principal,
            "password": mesos_image.credential.secret or "",
            "serveraddress": registry,
        }

    inline_config = (
        secret_data(mesos_image.config, f"The image '{image}'").decode(errors="replace")
        if mesos_image and mesos_image.config
        else None
    )
    for config in (
        inline_config,
        _read_sandbox_file(sandbox, ".docker/config.json"),
        _read_sandbox_file(sandbox, ".dockercfg"),
    ):
        if config and (login := _find_stored_login(_parse_config(config), registry)):
            return login
    return None


def registry_of(image: str) -> str:
    """Return the host and port of an image's registry, or `DOCKER_HUB` if the image's name includes no host."""
    first, slash, _ = image.partition("/")
    is_host_name = "." in first or ":" in first or first == "localhost"  # otherwise it is a user of Docker Hub
    return first if slash and is_host_name else DOCKER_HUB


def _read_sandbox_file(sandbox: str, path: str) -> str | None:
    try:
        file = open_in_sandbox(sandbox, path, os.O_RDONLY)
    except OSError:
        return None
    with os.fdopen(file, "rb") as config:
        return config.read(_LARGEST_CONFIG_BYTES).decode()


def _parse_config(config: str) -> Json:
    try:
        parsed = json.loads(config)
    except ValueError as error:
        raise ValueError(f"The Docker configuration is not valid JSON: {error}") from None
    if not isinstance(parsed, dict):
        raise ValueError("The Docker configuration is not a JSON object")
    return parsed


def _ask_credential_helper(config: Json, registry: str) -> Mapping[str, str] | None:
    """Run the credential helper that a configuration names for a registry, and return the login that it prints.

    The helper's name is the registry's entry in `credHelpers`, or else the value of `credsStore`. Returns None if no
    helper is named, or if the helper has no login for the registry. Raises OSError if the helper fails, and ValueError
    if the helper's name or output is invalid.
    """
    helpers = config.get("credHelpers") or {}
    helper = next((helpers[name] for name in helpers if _refers_to_registry(name, registry)), config.get("credsStore"))
    if not helper:
        return None
    if not isinstance(helper, str) or not _HELPER_NAME.fullmatch(helper):
        raise ValueError(f"The Docker configuration has an invalid credential helper name: {helper!r}")

    program = f"docker-credential-{helper}"
    try:
        result = subprocess.run(
            [program, "get"], input=registry, capture_output=True, text=True, timeout=_HELPER_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        raise OSError(f"{program} did not respond within {_HELPER_SECONDS:g} s") from None

    if result.returncode != 0:
        problem = (result.stdout or result.stderr).strip()
        if _NO_LOGIN in problem:
            return None
        raise OSError(f"{program} has no login for {registry}: {problem or f'status {result.returncode}'}")

    try:
        credentials = json.loads(result.stdout)
        user, secret = credentials["Username"], credentials["Secret"]
    except (ValueError, KeyError, TypeError):
        raise ValueError(
            f"{program} is not a working credential helper: it must print a Username and a Secret"
        ) from None
    if user == _TOKEN_USER_NAME:
        return {"identitytoken": secret, "serveraddress": registry}
    return {"username": user, "password": secret, "serveraddress": registry}


def _find_stored_login(config: Json, registry: str) -> Mapping[str, str] | None:
    """Return the login for a registry that is written in the configuration itself, or None."""
    if "auths" in config:
        logins = config["auths"]
    elif config.keys() & _HELPER_KEYS:  # a `config.json` that only names helpers
        return None
    else:  # the format of `.dockercfg`
        logins = config

    for name, entry in logins.items():
        if _refers_to_registry(name, registry) and entry:
            return _make_auth_config(entry, name)
    return None


def _refers_to_registry(name: str, registry: str) -> bool:
    """Check whether a key of a configuration, which may be a URL, refers to this registry."""
    host = name.removeprefix("https://").removeprefix("http://").partition("/")[0]
    return registry in (name, host) or (registry == DOCKER_HUB and host in ("index.docker.io", "docker.io"))


def _make_auth_config(entry: Json, server: str) -> Mapping[str, str]:
    """Convert one login of a configuration into an AuthConfig. Raises ValueError if its `auth` is not valid base64."""
    if token := entry.get("identitytoken"):
        return {"identitytoken": token, "serveraddress": server}
    if "auth" not in entry:
        return {"username": entry.get("username", ""), "password": entry.get("password", ""), "serveraddress": server}
    try:
        user, _, password = base64.b64decode(entry["auth"], validate=True).decode().partition(":")
    except (binascii.Error, UnicodeDecodeError):
        raise ValueError(f"The login for {server} in the Docker configuration is not valid base64") from None
    return {"username": user, "password": password, "serveraddress": server}
