"""A newcomer makes each common mistake on `mesosctl dev`, copies the lines that are printed, and gets a working app."""

import json
import os
import shlex
import signal
import subprocess
import sys
import urllib.request

import pytest
import yaml

from mesosctl import dev
from mesosctl.errors import ExitCode
from mesosctl.support.snippets import is_snippet_line
from tests.helpers import forked
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually
from tests.integration.dev_state import own_state
from tests.integration.docker_engine import IMAGE, make_image

__all__ = ["own_state"]  # fixtures

pytestmark = pytest.mark.slow

MESOSCTL = [sys.executable, "-m", "mesosctl"]
SERVE = f"exec {sys.executable} -m http.server --bind 127.0.0.1"
SMALL = {"id": "/notes/web", "cpus": 0.1}
SERVE_ON_8000 = (
    """perl -e 'socket(S, 2, 1, 0); bind(S, pack("SnNx8", 2, 8000, 0)); listen(S, 5);"""
    """ while (accept(C, S)) { sysread(C, $_, 9999); syswrite(C, "HTTP/1.0 200 OK\\r\\n\\r\\n"); close(C) }'"""
)
"""A web server for the tiny image, which has no Python."""


class Newcomer:
    """Works in one folder, on the file `app.yaml`."""

    def __init__(self, folder):
        self.folder = folder
        self.url = dev.start(keep=False).urls["marathon"]
        self._how = {"cwd": folder, "text": True, "env": {**os.environ, "MESOSCTL_MARATHON": self.url}}

    def run(self, *words, code=ExitCode.OK, given=""):
        done = forked.mesosctl(words, self.folder, self._how["env"], stdin=given, timeout=180)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def apply(self, definition, *options, code=ExitCode.OK):
        self.write(definition)
        return self.run("app", "apply", "app.yaml", *options, code=code)

    def apply_until_hint(self, definition):
        """Apply the definition, press Ctrl-C after the hint, and return what was printed until then."""
        self.write(definition)
        command = [*MESOSCTL, "app", "apply", "app.yaml", "--timeout", "60"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **self._how) as process:
            printed = ""
            for line in process.stdout:
                printed += line
                if "mesosctl app update" in line:
                    process.send_signal(signal.SIGINT)
        assert process.returncode == ExitCode.INTERRUPTED, printed
        return printed

    def write(self, definition):
        (self.folder / "app.yaml").write_text(yaml.safe_dump(definition))

    def type_suggested_command(self, printed):
        (command,) = (line for line in list_snippet_lines(printed) if "mesosctl app update" in line)
        return self.run(*shlex.split(command)[1:])

    def request_app(self):
        """Return the HTTP status of the app's first page."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        (task,) = json.load(opener.open(f"{self.url}/v2/apps/notes/web/tasks"))["tasks"]
        return opener.open(f"http://127.0.0.1:{task['ports'][0]}/").status


def list_snippet_lines(printed):
    return list(filter(is_snippet_line, printed.splitlines()))


def read_suggested_fields(printed):
    return yaml.safe_load("\n".join(line for line in list_snippet_lines(printed) if "mesosctl app" not in line))


@pytest.fixture
def user(tmp_path):
    (tmp_path / "notes").mkdir()
    return Newcomer(tmp_path / "notes")


def test_a_file_that_is_not_in_the_sandbox(user):
    (user.folder / "server.py").write_text("import time\nopen('data/db', 'w')\ntime.sleep(1000)\n")
    volumes = [{"containerPath": "data", "persistent": {"size": 8}}]
    app = SMALL | {"cmd": f"{sys.executable} server.py", "container": {"volumes": volumes}}

    printed = user.apply(app, code=ExitCode.FAILED)
    assert "'<sandbox>/server.py': [Errno 2] No such file or directory" in printed
    assert printed.count("keeps failing") == 1
    printed = user.apply(app | read_suggested_fields(printed))
    assert "will be updated: cmd" in printed
    assert "it was stopped when its first release failed" in printed
    assert "✔ /notes/web" in printed


def test_a_fetched_program_that_is_not_executable(user):
    (user.folder / "run.sh").write_text("exec sleep 1d\n")
    entry = {"uri": str(user.folder / "run.sh")}

    printed = user.apply(SMALL | {"cmd": "./run.sh", "fetch": [entry]}, code=ExitCode.FAILED)
    corrected = SMALL | {"cmd": "./run.sh", "fetch": [entry | read_suggested_fields(printed)]}
    assert "✔ /notes/web" in user.apply(corrected)


def test_a_variable_that_is_not_expanded(user):
    app = SMALL | {"cmd": 'touch "$DB" && exec sleep 1d'}

    printed = user.apply(app | {"env": {"DB": "$MESOS_SANDBOX/db"}}, code=ExitCode.FAILED)
    assert "✔ /notes/web" in user.apply(app | read_suggested_fields(printed))


def test_a_hard_coded_port(user):
    port = free_port()
    app = SMALL | {"cmd": f"{SERVE} {port}", "healthChecks": [{"path": "/"}]}

    printed = user.apply_until_hint(app)
    assert f"It listens on port {port}, but was given port" in printed
    assert "waiting for the health check (waiting at most" in printed
    user.apply(app | read_suggested_fields(printed), "--force")
    assert user.request_app() == 200


def test_a_hard_coded_port_without_a_health_check(user):
    app = SMALL | {"cmd": f"{SERVE} {free_port()}"}
    user.apply(app | read_suggested_fields(user.apply(app)))
    assert user.request_app() == 200


def test_a_wrong_health_check_path(user):
    check = {"path": "/health", "intervalSeconds": 2, "gracePeriodSeconds": 3, "maxConsecutiveFailures": 0}
    app = SMALL | {"cmd": f"{SERVE} $PORT0", "healthChecks": [check]}

    printed = user.apply(app, "--patience", "5", code=ExitCode.FAILED)
    assert "asks for /health" in printed
    assert "✔ /notes/web" in user.apply(app | read_suggested_fields(printed))


def test_a_wrong_container_port(docker_engine, user):
    make_image(programs=("sh", "perl"))
    container = {"type": "DOCKER", "docker": {"image": IMAGE}, "portMappings": [{"containerPort": 3000}]}
    app = SMALL | {"cmd": SERVE_ON_8000, "container": container}  # the port mapping implies the bridge
    try:
        printed = user.apply(app)
        assert "! /notes/web is deployed" in printed
        assert "It listens on port 8000, but its containerPort is 3000" in printed

        printed = user.apply_until_hint(app | {"healthChecks": [{"path": "/"}]})
        assert "containerPort: 8000" in printed
        assert "✔ /notes/web" in user.type_suggested_command(printed)
        assert user.request_app() == 200
    finally:
        dev.stop(dev.find_running_cluster())
        subprocess.run(["docker", "rmi", "--force", IMAGE], capture_output=True, check=True)


def test_an_image_with_a_fixed_port_on_the_hosts_network(docker_engine, user):
    make_image(programs=("sh", "perl"))
    cmd = SERVE_ON_8000.replace("8000", str(free_port()))
    app = SMALL | {"cmd": cmd, "container": {"type": "DOCKER", "docker": {"image": IMAGE}}}
    try:
        printed = user.apply_until_hint(app | {"healthChecks": [{"path": "/"}]})
        assert "✔ /notes/web" in user.type_suggested_command(printed)
        assert user.request_app() == 200
    finally:
        dev.stop(dev.find_running_cluster())
        subprocess.run(["docker", "rmi", "--force", IMAGE], capture_output=True, check=True)


def test_a_secret_without_its_entry(user):
    app = SMALL | {"cmd": 'echo "${#TOKEN} characters"; sleep 1d', "env": {"TOKEN": {"secret": "notes/token"}}}

    printed = user.apply(app, code=ExitCode.FAILED)
    assert "`mesosctl secret set notes/token`" in printed
    user.run("secret", "set", "notes/token", given="12345")
    user.apply(app | read_suggested_fields(printed))
    assert "5 characters" in user.run("app", "logs", "notes/web")


def test_a_job_written_like_an_app(user):
    printed = user.apply({"id": "/notes/nightly", "cmd": "echo cleaning", "schedule": "0 3 * * *"}, code=ExitCode.USAGE)
    job = read_suggested_fields(printed)
    assert "is ignored" not in printed
    assert read_suggested_fields(user.run("job", "apply", "app.yaml", code=ExitCode.USAGE)) == job

    user.write(job)
    user.run("job", "apply", "app.yaml")
    assert "cleaning" in user.run("job", "run", "notes.nightly")

    user.write(job | {"run": job["run"] | {"cmd": "echo sweeping"}})
    assert "echo sweeping" in user.run("job", "apply", "app.yaml", "--dry-run", code=ExitCode.CHANGES_PENDING)
    assert "echo sweeping" not in user.run("job", "apply", "app.yaml")


def test_an_app_that_is_meant_to_end(user):
    user.write(read_suggested_fields(user.apply(SMALL | {"cmd": "echo done"}, code=ExitCode.FAILED)))
    user.run("job", "apply", "app.yaml")
    assert "done" in user.run("job", "run", "notes.web")


def test_buffered_output(user):
    cmd = f"{sys.executable} -c 'import os, time; print(os.environ[\"WORD\"] * 2); time.sleep(1000)'"
    user.run("app", "run", "--id", "worker", "--cmd", cmd, "--cpus", "0.05", "--mem", "48", "--env", "WORD=tick")

    printed = user.run("app", "logs", "worker")
    assert "/worker has no output yet" in printed
    assert "the next `app apply` of its file removes" in " ".join(printed.split())
    user.type_suggested_command(printed)
    eventually(lambda: "ticktick" in user.run("app", "logs", "worker"))


def test_the_default_of_one_cpu(user):
    app = {"id": "/sleepers", "cmd": "sleep 1d", "mem": 16, "instances": os.cpu_count() + 1}

    printed = user.apply(app, "--patience", "2", code=ExitCode.FAILED)
    assert "the default of `cpus`" in printed
    assert "✔ /sleepers" in user.apply(app | read_suggested_fields(printed))


def test_a_hard_coded_port_in_a_pod(user):
    port = free_port()
    container = {"name": "web", "resources": {"cpus": 0.1, "mem": 64}, "endpoints": [{"name": "http", "hostPort": 0}]}
    container["exec"] = {"command": {"shell": f"{SERVE} {port}"}}

    printed = user.apply({"id": "/pod", "containers": [container]})
    assert f"It listens on port {port}" in printed
    assert "$ENDPOINT_HTTP" in printed
