"""A real master, agent and Marathon with a login of each kind."""

import base64
import http.client
import json
from contextlib import closing
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from mesosctl.shared.logins import LoginEntry, format_logins, hash_password
from tests.helpers.ports import free_port
from tests.integration.programs import WAIT_SECONDS, Programs

SECRET = "hushhush"
LOGINS = (
    LoginEntry("admin", "admin"),
    LoginEntry("deploy", "deploy", groups=("/shop",)),
    LoginEntry("read", "read"),
    LoginEntry("metrics", "metrics"),
    LoginEntry("ingress", "ingress"),
    LoginEntry("names", "names"),
    LoginEntry("framework", "framework"),
    LoginEntry("agent", "agent", host="localhost"),
    LoginEntry("other-agent", "agent", host="other"),
)


def password(name: str) -> str:
    return f"password-of-{name}"


class Site(Programs):
    """The agent knows only the administrator, so it serves the others only through the master."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.marathon_port = free_port()
        self.write_logins(*LOGINS)

    def write_logins(self, *logins: LoginEntry) -> None:
        hashed = (replace(each, hashes=(hash_password(password(each.name), b"s", generated=True),)) for each in logins)
        self.file("logins.new", format_logins(hashed)).replace(self.folder / "logins")

    def file(self, name: str, content: str) -> Path:
        (path := self.folder / name).touch(0o600)
        path.write_text(content)
        return path

    def start(self) -> None:
        closed = ("--authenticate_http_readonly", "--authenticate_http_readwrite")
        self.start_master(
            f"--logins={self.folder}/logins", "--authenticate_agents", "--authenticate_frameworks", *closed
        )
        marathon = ["--disable_ha", f"--zk=file://{self.folder}/marathon", f"--master=127.0.0.1:{self.master_port}"]
        marathon += ["--http_address=127.0.0.1", f"--http_port={self.marathon_port}", "--hostname=localhost"]
        marathon += [f"--http_credentials=admin:{password('admin')}", "--mesos_authentication"]
        marathon += ["--mesos_authentication_principal=framework"]
        self._start("marathon", marathon, (f"--mesos_authentication_secret={password('framework')}",))
        self.start_agent(
            "--hostname=localhost",
            f"--http_credentials={self.file('operators', 'admin ' + password('admin'))}",
            f"--credential={self.file('credential', 'agent ' + password('agent'))}",
            f"--jwt_secret_key={self.file('key', 'k' * 32)}",
            "--docker_config=" + json.dumps({"auths": {"registry": {"auth": SECRET}}}),
            f"--log_dir={self.folder}/log",
            "--executor_shutdown_grace_period=1secs",
            "--executor_registration_timeout=1hrs",
            *closed,
        )
        self.agent = "/page/agents/" + json.loads(self.get("/slaves") or b"")["slaves"][0]["id"]
        self.wait(lambda: self.ask("admin", "GET", "/v2/apps", port=self.marathon_port)[0] == 200)

    def get(self, path: str) -> bytes | None:
        status, text = self.ask("admin", "GET", path)
        return text.encode() if status == 200 else None

    def connect(self, port: int) -> http.client.HTTPConnection:
        return http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)

    def send(
        self, who: str | None, method: str, path: str, body: Any = None, port: int = 0
    ) -> http.client.HTTPResponse:
        connection = self.connect(port or self.master_port)
        headers = {"Content-Type": "application/json", "Accept": "application/json", "Connection": "close"}
        if who:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{who}:{password(who)}".encode()).decode()
        with closing(connection):
            connection.request(method, path, body if isinstance(body, bytes | None) else json.dumps(body), headers)
            return connection.getresponse()

    def ask(self, who: str | None, method: str, path: str, body: Any = None, port: int = 0) -> tuple[int, str]:
        try:
            with self.send(who, method, path, body, port) as answer:
                return answer.status, answer.read().decode()
        except ConnectionRefusedError:
            return 0, ""

    def call(self, who: str, base: str, kind: str, **fields: Any) -> tuple[int, str]:
        return self.ask(who, "POST", f"{base}/api/v1", {"type": kind} | ({kind.lower(): fields} if fields else {}))

    def deploy(self, app_id: str, **fields: Any) -> None:
        app = {"id": app_id, "cpus": 0.1, "mem": 32, "env": {"DB_PASSWORD": SECRET}, **fields}
        assert self.ask("admin", "POST", "/v2/apps", app, self.marathon_port)[0] == 201

    def executor(self, app_id: str) -> dict[str, Any]:
        """An app's executor in the agent's state, as soon as it has printed its last line."""

        def printed() -> list[dict[str, Any]]:
            frameworks = json.loads(self.get(f"{self.agent}/state") or b"")["frameworks"]
            executors = (each for framework in frameworks for each in framework["executors"])
            own = (each for each in executors if app_id.strip("/").replace("/", "_") + "." in each["id"])
            outputs = ((each, Path(each["directory"], "stdout")) for each in own)
            return [each for each, output in outputs if output.exists() and "answers" in output.read_text()]

        self.wait(printed)
        return printed()[0]

    def audit(self, program: str) -> list[tuple[str, ...]]:
        lines = (line.partition(" I access: audit ")[2] for line in self.log(program).splitlines())
        return [tuple(json.loads(line).values())[2:] for line in lines if line]

    def log(self, program: str) -> str:
        return (self.folder / f"{program}.log").read_text()
