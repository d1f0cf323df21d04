"""Credentials, logins and access control lists for the servers."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import aiohttp

from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.http.authentication import basic_header
from mesosctl.runtime.http.server import create_application, serve
from mesosctl.runtime.master import endpoints
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.security import build_authentication, load_logins
from mesosctl.runtime.master.server import STREAM_ID_HEADER, Server
from mesosctl.runtime.protocol.basics import Credential
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.shared.acls import OBJECT_KEYS, Acls, parse_acls
from mesosctl.shared.logins import LoginEntry, format_logins
from tests.helpers.runtime.master_cluster import MASTER

SECRETS = {"ops": "s3cret", "app": "ap:p"}
OPS, APP = (basic_header(Credential(principal=name, secret=SECRETS[name])) for name in ("ops", "app"))


async def asked(folder: Path, flags: tuple[str, ...], *requests: tuple[str, str, str | None, object]) -> list[Any]:
    """The answers (status, challenge, body; of streams only the status) of a master to requests: method, path,
    `Authorization`, JSON."""
    file = folder / "credentials"
    file.write_text("".join(f"{name} {secret}\n" for name, secret in SECRETS.items()))
    loaded, _ = load(MasterFlags, [f"--credentials={file}", *flags], {})
    server = Server(MasterOptions(info=MasterInfo(id=MASTER, ip=16777343, port=5050)))
    server.master.start()
    app = create_application("/master", [*server.routes(), *endpoints.build_routes(server, loaded.format_values())])
    app.middlewares.append(build_authentication(loaded, load_logins(loaded)).middleware())
    runner = await serve(app, "127.0.0.1", 0)
    url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    answers: list[Any] = []
    async with aiohttp.ClientSession() as session:
        stream = ""
        for method, path, header, body in requests:
            headers = {"Authorization": header} if header else {}
            if stream and path.endswith("scheduler"):
                headers[STREAM_ID_HEADER] = stream
            if body is not None:
                headers["Content-Type"] = "application/json"
            answer = await session.request(
                method,
                url + path,
                headers=headers,
                data=body if body is None or isinstance(body, bytes) else json.dumps(body),
                allow_redirects=False,
            )
            if answer.status == 200 and answer.headers.get(STREAM_ID_HEADER):
                stream = answer.headers[STREAM_ID_HEADER]
                answers.append(200)  # and is read no further
            else:
                text = await answer.text()
                short = text if answer.status >= 400 else ""
                answers.append((answer.status, answer.headers.get("WWW-Authenticate"), short))
    await runner.cleanup()
    return answers


ANY, NONE = {"type": "ANY"}, {"type": "NONE"}


def some(*values: str) -> dict[str, Any]:
    return {"values": list(values)}


def acls(permissive: bool = True, /, **rules: Any) -> Acls:
    """By action, pairs of whom and what a rule is about."""
    given: dict[str, Any] = {"permissive": permissive}
    for action, pairs in rules.items():
        given[action] = [{"principals": who, OBJECT_KEYS[action]: what} for who, what in pairs]
    return parse_acls(json.dumps(given))


def write(path: Path, *entries: LoginEntry) -> str:
    path.with_suffix(".new").write_text(format_logins(entries))
    return str(path.with_suffix(".new").replace(path))
