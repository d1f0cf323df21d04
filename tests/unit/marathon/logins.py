"""Marathon's API with a login of each kind."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, cast

import pytest

from mesosctl.shared.logins import LoginEntry, format_logins, hash_password
from tests.helpers.runtime.marathon_api import Answer, Api, serving

KINDS = ("admin", "deploy", "read", "metrics", "framework", "agent", "ingress", "names")
SECRET = "hunter2"
BRIDGE = [{"mode": "container/bridge"}]
CONFINED = [{"key": "security-opt", "value": "no-new-privileges"}]
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 1}}
Run = Callable[[Callable[[Api], Awaitable[None]]], None]


def header(name: str) -> str:
    return "Basic " + b64encode(f"{name}:{name}-password".encode()).decode()


async def ask(api: Api, name: str, method: str, path: str, body: object = None, **headers: str) -> Answer:
    return await api(method, path, body, Authorization=header(name), **headers)


def app(id: str, **fields: object) -> dict[str, Any]:
    return {"id": id, "cmd": "sleep 9", "cpus": 0.1, "mem": 16, **fields}


def pod(id: str, volumes: object = (), **fields: object) -> dict[str, Any]:
    container = {"name": "a", "resources": {"cpus": 0.1, "mem": 16}, "exec": {"command": {"shell": "true"}}}
    return {"id": id, "containers": [container | fields], "volumes": list(cast("Any", volumes))}


def docker(volumes: object = (), networks: object = BRIDGE, **fields: object) -> dict[str, Any]:
    container = {"type": "DOCKER", "docker": {"image": "nginx", **fields}, "volumes": list(cast("Any", volumes))}
    return {"id": "/shop/a", "container": container, "networks": networks}


@pytest.fixture
def flags(tmp_path: Path) -> tuple[str, ...]:
    def entry(kind: Any) -> LoginEntry:
        hashed = hash_password(f"{kind}-password", b"salt", generated=True)
        return LoginEntry(kind, kind, ("/shop", "/teams/a") if kind == "deploy" else (), hashes=(hashed,))

    (tmp_path / "logins").write_text(format_logins(map(entry, KINDS)))
    return "--logins", str(tmp_path / "logins"), "--task_user", "tasks", "--http_credentials", "old:old-password"


@pytest.fixture
def run(flags: tuple[str, ...]) -> Run:
    """Runs a test with an app and a pod of another team, which have secrets."""

    async def inside(test: Callable[[Api], Awaitable[None]]) -> None:
        async with serving(*flags, master=f"zk://mesos:{SECRET}@127.0.0.1:1/mesos") as api:
            fetch = [{"uri": f"https://me:{SECRET}@example.com/a"}]
            for path, body in (
                ("/v2/apps", app("/bank/web", env={"PASSWORD": SECRET}, fetch=fetch)),
                ("/v2/pods", pod("/bank/pod", environment={"PASSWORD": SECRET}, artifacts=fetch)),
            ):
                assert (await ask(api, "old", "POST", path, body)).status == 201
            await api.settle()
            await test(api)

    return lambda test: asyncio.run(inside(test))
