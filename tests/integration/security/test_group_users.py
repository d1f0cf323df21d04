"""Each top-level group has an account of its own. The agent creates them in a private copy of /etc."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Hardening, Host, Mesos, MesosAgent, Role
from mesosctl.tasks.mesos import task_user
from tests.integration.marathon import Marathon, alone
from tests.integration.programs import Programs
from tests.integration.sshd import etc_locked

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can create accounts")
SMALL = {"cpus": 0.05, "mem": 32}
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
DATABASE = {
    "id": "/shop/db",
    "cmd": 'test "$(cat pw)" = "$PW" && id -un >>data/log && exec sleep 1000',
    "env": {"PW": {"secret": "pw"}},
    "secrets": {"pw": {"source": "shop/pw"}},
    "container": {"volumes": [VOLUME, {"containerPath": "pw", "secret": "pw"}]},
    **SMALL,
}


@pytest.fixture
def programs() -> Iterator[Programs]:
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter pytest's folders
        folder = Path(name)
        folder.chmod(0o755)
        with etc_locked():
            subprocess.run(["cp", "-a", "/etc", name], check=True)
        programs = Programs(folder)
        try:
            programs.start_master()
            programs.prefix = ("unshare", "--mount", "sh", "-c", f'mount --bind {name}/etc /etc && exec "$@"', "sh")
            programs.start_agent("--group_users=nobody", f"--runtime_dir={name}/run")
            yield programs
        finally:
            programs.kill("agent", signal.SIGUSR1)  # its tasks with it
            programs.stop()


def lines(folder: Path, name: str) -> list[str]:
    return [line for path in folder.glob(f"agent/volumes/roles/*/*/{name}") for line in path.read_text().splitlines()]


def pod(id: str, command: str) -> dict[str, Any]:
    mounts = [{"name": "data", "mountPath": "data"}]
    container = {"name": "a", "resources": SMALL, "exec": {"command": {"shell": command}}, "volumeMounts": mounts}
    return {"id": id, "containers": [container], "volumes": [{"name": "data", "persistent": {"size": 16}}]}


def output(marathon: Marathon, folder: Path, id: str, command: str) -> str:
    marathon.change("POST", "/v2/apps", {"id": id, "cmd": f"{command}; echo end; exec sleep 1000", **SMALL})
    files = f"agent/slaves/*/frameworks/*/executors/{id[1:].replace('/', '_')}.*/runs/latest/stdout"
    return marathon.until(
        lambda: next((text for each in folder.glob(files) if "end\n" in (text := each.read_text())), "")
    )


def test_a_group_keeps_its_volume_and_no_other_reads_its_secrets(programs: Programs) -> None:
    folder = programs.folder
    (folder / "keys").write_text("k" * 32)
    flags = ("--disable_ha", "--mesos_role", "store", "--mesos_authentication_principal", "marathon")
    flags += ("--task_user", "nobody", "--secret_keys", str(folder / "keys"), "--group_users")
    with alone(folder, programs, *flags) as marathon:
        assert marathon.request("PUT", "/v2/secrets/shop/pw", {"value": "hunter2"}).status == 201
        marathon.change("POST", "/v2/apps", DATABASE | {"user": "nobody"})  # as before the accounts of groups
        marathon.until(lambda: lines(folder, "log"))
        marathon.change("PUT", "/v2/apps/shop/db?force=true", {"user": ""})
        marathon.change("POST", "/v2/pods", pod("/blog/pod", "id -un >data/pod; exec sleep 1000"))
        marathon.until(lambda: lines(folder, "log") == ["nobody", "nobody-shop"])
        assert marathon.until(lambda: lines(folder, "pod")) == ["nobody-blog"]

        files = [*folder.glob("run/secrets/*/*/*.secret"), *folder.glob("agent/volumes/roles/*/*/log")]
        read = f"for file in {' '.join(map(str, files))}; do test -r $file && echo readable; done; id -un"
        assert output(marathon, folder, "/shop/eu/reader", read).endswith("readable\nreadable\nnobody-shop\nend\n")
        for id, user in (("/blog/reader", "nobody-blog"), ("/reader", "nobody")):
            text = output(marathon, folder, id, read)
            assert ("readable" in text, text.endswith(f"{user}\nend\n")) == (False, True)

    programs.kill("agent", signal.SIGUSR1)
    [blog] = folder.glob("agent/volumes/roles/*/*/pod")
    subprocess.run(["rm", "-r", blog.parent], check=True)
    mesos = Mesos(agent=MesosAgent(work_dir=str(folder / "agent")))
    cluster = Cluster(
        name="a", hosts=(), path=folder, state_dir=folder, mesos=mesos, hardening=Hardening(task_user="a")
    )
    removal = task_user.resources(
        cluster, Host(name="h", address="h", roles=frozenset({Role.AGENT})), make_typical_facts("debian")
    )[1]
    reset = f"{removal.revert_if} && {{ {removal.revert}; }} && ! {removal.revert_if}"
    reset += " && grep -o '^nobody-[a-z]*' /etc/passwd"
    done = subprocess.run([*programs.prefix, "sh", "-c", reset], capture_output=True, text=True)
    assert done.stdout == "nobody-shop\n", done.stderr
