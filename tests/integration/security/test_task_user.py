"""With `--task_user`, nothing that an app or a pod defines runs as root."""

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.marathon import Marathon, alone, site

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can run tasks as another user")
SMALL = {"cpus": 0.05, "mem": 32}
EVERY_SECOND = {"intervalSeconds": 1, "delaySeconds": 0, "timeoutSeconds": 30}


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter pytest's folders
        yield Path(name)


@pytest.fixture(scope="module")
def marathon(folder: Path) -> Iterator[Marathon]:
    flags = ("--disable_ha", "--mesos_role", "store", "--mesos_authentication_principal", "marathon")
    with (
        site(folder, "--isolation=namespaces/ipc") as programs,
        alone(folder, programs, *flags, "--task_user", "nobody") as marathon,
    ):
        yield marathon


def lines(folder: Path, name: str) -> list[str]:
    return [line for path in folder.glob(f"agent/volumes/roles/*/*/{name}") for line in path.read_text().splitlines()]


def test_an_app_and_its_check_write_a_volume_as_the_task_user(marathon: Marathon, folder: Path) -> None:
    app = {
        "id": "/app",
        "cmd": "id -un >>data/app; exec sleep 1000",
        "container": {"volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}]},
        "healthChecks": [{"protocol": "COMMAND", "command": {"value": "id -un >>data/check"}, **EVERY_SECOND}],
    }
    marathon.change("POST", "/v2/apps", app | SMALL)
    marathon.until_deployed()
    marathon.change("PUT", "/v2/apps/app", {"user": "root"})
    marathon.until(lambda: lines(folder, "app") == ["nobody", "root"])
    assert lines(folder, "check")[0] == "nobody"


def test_the_environment_of_a_pod_takes_effect_only_after_the_user_has_changed(
    marathon: Marathon, folder: Path
) -> None:
    (folder / "bin").mkdir()
    (folder / "bin/nsenter").write_text("#!/bin/sh\nexit 1\n")
    (folder / "bin/nsenter").chmod(0o755)
    command = 'echo "$(id -un) $PATH" >"$MESOS_SANDBOX/shared/a" && cat shared/a >>data/pod; exec sleep 1000'
    container = {
        "name": "a",
        "resources": SMALL,
        "environment": {"PATH": f"{folder}/bin:/usr/bin:/bin"},
        "exec": {"command": {"shell": command}},
        "healthCheck": {"exec": {"command": {"shell": "id -un >>data/pod-check"}}, **EVERY_SECOND},
        "volumeMounts": [{"name": name, "mountPath": name} for name in ("data", "shared")],
    }
    volumes = [{"name": "data", "persistent": {"size": 16}}, {"name": "shared"}]
    marathon.change("POST", "/v2/pods", {"id": "/pod", "containers": [container], "volumes": volumes})
    assert marathon.until(lambda: lines(folder, "pod")) == [f"nobody {folder}/bin:/usr/bin:/bin"]
    assert marathon.until(lambda: lines(folder, "pod-check"))[0] == "nobody"
