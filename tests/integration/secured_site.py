"""A real master and agent that require TLS and a login."""

import http.client
import json
from pathlib import Path
from typing import Any

from mesosctl.runtime.http.authentication import basic_header
from mesosctl.runtime.protocol.basics import Credential
from mesosctl.runtime.tls import load_client_tls
from tests.helpers.sites.authority import Authority
from tests.integration.programs import Programs

SECRET = "s3cr3t-of-"
PRINCIPALS = ("agent", "app", "ops", "guest")


class Secure(Programs):
    """Programs whose API is reached by HTTPS only, by operators who say who they are."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.variables = Authority(folder).variables()
        found = load_client_tls(self.variables)
        assert found
        self.tls = found.context
        self.credentials = self._file(
            "credentials", {"credentials": [{"principal": each, "secret": SECRET + each} for each in PRINCIPALS]}
        )

    def start(self, acls: dict[str, Any]) -> None:
        readable = ("--authenticate_http_readonly", "--authenticate_http_readwrite", "--no-jsonp")
        self.start_master(
            f"--credentials=file://{self.credentials}",
            "--authenticate_agents",
            "--authenticate_http_frameworks",
            "--http_framework_authenticators=basic",
            f"--acls=file://{self._file('acls', acls)}",
            *readable,
        )
        key = self.folder / "jwt.key"
        key.write_text("0123456789abcdef0123456789abcdef")
        key.chmod(0o600)
        self.start_agent(
            f"--credential={self._file('credential', {'principal': 'agent', 'secret': SECRET + 'agent'})}",
            f"--http_credentials={self.credentials}",
            f"--jwt_secret_key={key}",
            "--authenticate_http_executors",
            *readable,
        )

    def get(self, path: str) -> bytes | None:
        status, _, body = self.ask(self.master_port, path, "ops")
        return body if status == 200 else None

    def ask(self, port: int, path: str, principal: str | None) -> tuple[int, str | None, bytes]:
        """Status, challenge and body."""
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=60, context=self.tls)
        try:
            connection.request("GET", path, headers=headers(principal))
            answer = connection.getresponse()
            return answer.status, answer.headers["WWW-Authenticate"], answer.read()
        except OSError:
            return 0, None, b""
        finally:
            connection.close()

    def _file(self, name: str, content: object) -> Path:
        path = self.folder / name
        path.write_text(json.dumps(content))
        path.chmod(0o600)
        return path


def headers(principal: str | None) -> dict[str, str]:
    if principal is None:
        return {}
    return {"Authorization": basic_header(Credential(principal=principal, secret=SECRET + principal))}


ACLS = {
    "register_frameworks": [
        {"principals": {"values": ["app"]}, "roles": {"values": ["apps"]}},
        {"principals": {"type": "ANY"}, "roles": {"type": "NONE"}},
    ],
    "view_flags": [
        {"principals": {"values": ["ops"]}, "flags": {"type": "ANY"}},
        {"principals": {"type": "ANY"}, "flags": {"type": "NONE"}},
    ],
    "access_sandboxes": [
        {"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
        {"principals": {"type": "ANY"}, "users": {"type": "NONE"}},
    ],
}
