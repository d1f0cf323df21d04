"""`mesosctl dev` with a Docker engine, and without one."""

import base64
import json
import subprocess
import sys
from pathlib import Path

import pytest

from mesosctl import dev
from mesosctl.errors import ExitCode
from tests.integration.dev_state import own_state
from tests.integration.docker_engine import IMAGE, PROGRAMS, make_image
from tests.integration.secret_app import APP, CONFIG, DIGEST, PASSWORD, digests

__all__ = ["own_state"]  # fixtures

pytestmark = pytest.mark.slow


def run_image():
    url = dev.find_running_cluster().urls["marathon"]
    command = ["app", "run", "-m", url, "--id", "boxed", "--image", IMAGE, "--cmd", "sleep 1000"]
    return subprocess.run([sys.executable, "-m", "mesosctl", *command], capture_output=True, text=True, timeout=120)


def test_an_image_is_refused_without_docker(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-docker")
    dev.start(keep=False)
    done = run_image()
    assert (done.returncode, "/boxed needs Docker" in done.stderr) == (ExitCode.REFUSED, True)


def test_stopping_removes_its_containers_and_no_others(docker_engine):
    def docker(*arguments):
        return subprocess.run(["docker", *arguments], capture_output=True, text=True, check=True).stdout.split()

    make_image()
    (bystander,) = docker("create", IMAGE, "sleep", "1")
    try:
        cluster = dev.start(keep=False)
        assert run_image().returncode == ExitCode.OK
        assert len(docker("ps", "-aq", f"--filter=ancestor={IMAGE}")) == 2
        dev.stop(cluster)
        assert docker("ps", "-aq", "--no-trunc", f"--filter=ancestor={IMAGE}") == [bystander]
    finally:
        docker("rm", bystander)
        docker("rmi", "--force", IMAGE)


def mesosctl(*words: str, given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run([sys.executable, "-m", "mesosctl", *words], input=given, capture_output=True, timeout=180)


def test_the_commands_bring_secrets_to_a_container_of_a_kept_dev_cluster(docker_engine, tmp_path):
    make_image(programs=(*PROGRAMS, "sha256sum"))
    cluster = dev.start(keep=True)
    at = ("-m", cluster.urls["marathon"])
    assert mesosctl("secret", "set", "store/password", *at, given=PASSWORD + b"\n").returncode == ExitCode.OK
    assert mesosctl("secret", "set", "store/app.ini", "--raw", *at, given=CONFIG).returncode == ExitCode.OK
    assert mesosctl("secret", "set", "store/other", "-n", *at, given=b"x").returncode == ExitCode.CHANGES_PENDING
    dev.stop(cluster)

    cluster = dev.start(keep=True)
    at = ("-m", cluster.urls["marathon"])
    volumes = [{"containerPath": "/conf/app.ini", "secret": "ini"}]
    container = {"type": "DOCKER", "docker": {"image": IMAGE}, "volumes": volumes}
    (tmp_path / "app.json").write_text(json.dumps(APP | {"cmd": f"cd /; {DIGEST}", "container": container}))
    applied = mesosctl("app", "apply", str(tmp_path / "app.json"), *at)
    assert applied.returncode == ExitCode.OK, applied
    assert mesosctl("secret", "remove", "store/password", "--yes", *at).returncode == ExitCode.REFUSED
    secrets = json.loads(mesosctl("secret", "list", "-o", "json", *at).stdout)["secrets"]
    assert {each["name"]: each["used_by"] for each in secrets} == {
        "store/app.ini": ["/store/web"],
        "store/password": ["/store/web"],
    }
    folder = Path(cluster.folder)
    assert digests(folder, PASSWORD) == 1  # `app apply` has waited until the app was stable
    stored = [path.read_bytes() for path in (*folder.glob("*.log"), *folder.glob("marathon/*"))]
    assert not [text for text in stored if PASSWORD in text or base64.b64encode(PASSWORD) in text]
    dev.stop(cluster)
    subprocess.run(["docker", "rmi", "--force", IMAGE], capture_output=True, check=True)


def test_image_runs_as_a_job_and_passes_on_its_exit_code(docker_engine):
    make_image()
    at = ("-m", dev.start(keep=False).urls["marathon"])
    done = mesosctl("job", "run", "--image", IMAGE, "--cmd", "echo from the container; exit 5", *at)
    assert (done.returncode, done.stdout) == (5, b"from the container\n"), done
    assert mesosctl("job", "list", *at).stdout == b"no jobs\n"
