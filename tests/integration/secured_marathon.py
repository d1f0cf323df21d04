"""A master, an agent and a Marathon on loopback that speak TLS only and ask for a login, as after `init`."""

import http.client
import os
import secrets
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from msgspec.structs import replace

from mesosctl.shared.logins import LoginEntry, format_logins, hash_password
from tests.helpers.logs import assert_no_traceback
from tests.integration.marathon import Answer, Marathon
from tests.integration.secured_site import ACLS, SECRET, Secure, headers

_PEOPLE = (LoginEntry("guest", "read"), LoginEntry("ci", "deploy", ("/store",)), LoginEntry("prom", "metrics"))


class _Mesos(Secure):
    def start_master(self, *flags: str) -> None:
        logins = _write_logins(self.folder / "master-logins", *_PEOPLE)
        super().start_master(*flags, "--hostname=127.0.0.1", f"--logins={logins}")


class SecuredMarathon(Marathon):
    """Requests are made as `ops`, unless they have another `Authorization`."""

    def __init__(self, programs: Secure) -> None:
        super().__init__(programs.folder, f"127.0.0.1:{programs.master_port}", f"file://{programs.folder / 'state'}")
        self.programs = programs
        self.url = f"https://{self.address}"
        self.keys = programs.folder / "secret-keys"
        self.keys.write_text(secrets.token_hex(32))

    def begin(self) -> None:
        logins = _write_logins(self.programs.folder / "marathon-logins", *_PEOPLE, LoginEntry("visitor", "read"))
        self.start(
            *("--secret_keys", str(self.keys)),
            *("--disable_ha", "--disable_http", "--https_address", "127.0.0.1", "--https_port", str(self.port)),
            *("--mesos_authentication", "--mesos_authentication_principal", "app", "--mesos_role", "apps"),
            *("--logins", str(logins)),
            MARATHON_MESOS_AUTHENTICATION_SECRET=f"{SECRET}app",
            MARATHON_HTTP_CREDENTIALS=f"ops:{SECRET}ops",
        )
        self.until(lambda: self.get("/v2/diagnoses").json.get("masterConnected"))

    def connect(self, timeout: float) -> http.client.HTTPConnection:
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=timeout, context=self.programs.tls)

    def request(self, method: str, path: str, body: object = None, **more: str) -> Answer:
        return super().request(method, path, body, **(headers("ops") | more))


def _write_logins(path: Path, *logins: LoginEntry) -> Path:
    hashed = (replace(each, hashes=(hash_password(SECRET + each.name, b"salt", generated=True),)) for each in logins)
    path.touch(0o600)
    path.write_text(format_logins(hashed))
    return path


@contextmanager
def secured_marathon(folder: Path, *, master_logins: bool = True) -> Iterator[SecuredMarathon]:
    """`ops` may do everything; `guest` may read. `ci` deploys to /store. Only Marathon knows `visitor`.

    `prom` may only fetch metrics.
    """
    folder.chmod(0o755)
    programs = _Mesos(folder) if master_logins else Secure(folder)
    marathon = SecuredMarathon(programs)
    with patch.dict(os.environ, programs.variables):
        try:
            programs.start(ACLS)
            marathon.begin()
            yield marathon
        finally:
            marathon.kill()
            programs.kill("agent", signal.SIGUSR1)  # its tasks with it
            programs.stop()
    assert_no_traceback(marathon.log.read_text())
