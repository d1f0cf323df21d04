"""Records what a release's runtime stores. README.md says how to run it.

It runs master, agents and Marathon on loopback, lets them do a bit of everything that is stored, ends them without a
warning as a loss of power would, and saves what they left, with what master and agent said to each other.
"""

import gzip
import json
import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

from mesosctl.runtime.protocol.recordio import RecordDecoder
from tests.helpers.ports import free_port
from tests.integration.marathon import Marathon
from tests.integration.programs import Programs, Scheduler
from tests.integration.zookeeper import ZooKeeper

PATH = "/internal/agent"
"""Where agents register. Releases have it in different modules."""
ROLE = "store"
RESERVED: dict[str, Any] = {"reservations": [{"type": "DYNAMIC", "role": ROLE}]}
DISK = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, **RESERVED}
VOLUME = {**DISK, "disk": {"persistence": {"id": "kept"}, "volume": {"mode": "RW", "container_path": "data"}}}
FRAMEWORK: dict[str, Any] = {
    "name": "recorded",
    "user": "root",
    "roles": [ROLE],
    "checkpoint": True,
    "failover_timeout": 100000.0,
    "capabilities": [{"type": "MULTI_ROLE"}, {"type": "RESERVATION_REFINEMENT"}, {"type": "PARTITION_AWARE"}],
    "labels": {"labels": [{"key": "owner", "value": "ops"}]},
}
MACHINE = {"hostname": "other.example", "ip": "192.0.2.7"}
MARATHON = (
    *("--mesos_role", ROLE, "--mesos_authentication_principal", "marathon"),
    *("--event_subscriber", "http_callback"),
)
BOOT_ID = "00000000-0000-4000-8000-000000000000"
GROUP: dict[str, Any] = {
    "id": "/shop",
    "apps": [
        {
            "id": "/shop/front",
            "cmd": "sleep 10000",
            "cpus": 0.1,
            "mem": 32,
            "instances": 2,
            "dependencies": ["/shop/db"],
            "constraints": [["rack", "LIKE", "r[1-3]"]],
            "labels": {"long": "x" * 9000},
            "env": {"COLOR": "blue"},
            "healthChecks": [{"protocol": "COMMAND", "command": {"value": "true"}, "intervalSeconds": 1}],
            "upgradeStrategy": {"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0.5},
        },
        {
            "id": "/shop/db",
            "cmd": "echo row >>data/rows && sleep 10000",
            "cpus": 0.1,
            "mem": 32,
            "container": {
                "type": "MESOS",
                "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}],
            },
        },
    ],
    "groups": [{"id": "/shop/empty", "dependencies": ["/shop"]}],
}
POD: dict[str, Any] = {
    "id": "/pod",
    "containers": [
        {"name": "one", "exec": {"command": {"shell": "sleep 10000"}}, "resources": {"cpus": 0.1, "mem": 32}},
        {"name": "two", "exec": {"command": {"shell": "sleep 10000"}}, "resources": {"cpus": 0.1, "mem": 32}},
    ],
    "scaling": {"kind": "fixed", "instances": 1},
}


def operate(programs: Programs, marathon: Marathon) -> None:
    """What an operator sets, and what happens to two more agents: one is deactivated, one is gone."""

    def ask(method: str, path: str, body: object) -> None:
        marathon_port, marathon.port = marathon.port, programs.master_port
        answer = marathon.request(method, path, body)
        marathon.port = marathon_port
        assert answer.status in (200, 202), (path, answer.status, answer.body)

    ask("PUT", "/weights", [{"role": ROLE, "weight": 2.5}])
    guarantee = [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}]
    ask("POST", "/quota", {"role": "guaranteed", "guarantee": guarantee, "force": True})
    window = {"machine_ids": [MACHINE], "unavailability": {"start": {"nanoseconds": 4102444800000000000}}}
    ask("POST", "/maintenance/schedule", {"windows": [window]})
    ask("POST", "/machine/down", [MACHINE])
    for name in ("drained", "gone"):
        arguments = [
            "--ip=127.0.0.1",
            f"--hostname={name}.example",
            f"--port={free_port()}",
            f"--master=127.0.0.1:{programs.master_port}",
            f"--work_dir={programs.folder / name}",
            "--resources=cpus:1;mem:64;disk:64;ports:[1-2]",
        ]
        with (programs.folder / f"{name}.log").open("ab") as log:
            subprocess.Popen([sys.executable, "-m", "mesosctl.runtime.agent", *arguments], stdout=log, stderr=log)
    for name, call in (("drained", "DRAIN_AGENT"), ("gone", "MARK_AGENT_GONE")):
        programs.wait(lambda name=name: agent_id(programs, name))
        fields: dict[str, Any] = {"agent_id": {"value": agent_id(programs, name)}}
        ask("POST", "/api/v1", {"type": call, call.lower(): fields})


def agent_id(programs: Programs, name: str) -> str | None:
    found = (each["id"] for each in programs.state()["slaves"] if each["hostname"] == f"{name}.example")
    return next(found, None)


def run_tasks(scheduler: Scheduler) -> None:
    """One that fails, one that runs on a persistent volume."""
    offer = scheduler.event("OFFERS")["offers"][0]
    needs = [
        {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
        {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}},
    ]
    variables = [{"name": "COLOR", "type": "VALUE", "value": "blue"}]
    tasks = [
        {
            "name": f"task {number}",
            "task_id": {"value": f"task %{number}"},
            "agent_id": offer["agent_id"],
            "resources": resources,
            "command": {"value": command, "environment": {"variables": variables}},
            "labels": {"labels": [{"key": "tier", "value": "one"}]},
        }
        for number, (command, resources) in enumerate(
            (("exit 3", needs), ("echo written >data/file && sleep 10000", [*needs, VOLUME]))
        )
    ]
    operations = [
        {"type": "RESERVE", "reserve": {"resources": [DISK]}},
        {"type": "CREATE", "create": {"volumes": [VOLUME]}},
        {"type": "LAUNCH", "launch": {"task_infos": tasks}},
    ]
    scheduler.call("ACCEPT", offer_ids=[offer["id"]], operations=operations, filters={"refuse_seconds": 0})
    states: set[str] = set()
    while not {"task %0 TASK_FAILED", "task %1 TASK_RUNNING"} <= states:
        status = scheduler.status()
        states.add(f"{status['task_id']['value']} {status['state']}")


def run_apps(marathon: Marathon) -> None:
    """Apps in groups with more than one version, a pod, one that fails, and a deployment that does not end."""
    marathon.change("PUT", "/v2/groups", GROUP)
    marathon.until_deployed()
    marathon.change("PUT", "/v2/apps/shop/front", {"env": {"COLOR": "green"}})
    marathon.until_deployed()
    assert marathon.request("POST", "/v2/pods", POD).status == 201
    marathon.until_deployed()
    failing = {"id": "/failing", "cmd": "exit 7", "cpus": 0.1, "mem": 32, "backoffSeconds": 3600}
    marathon.request("POST", "/v2/apps", failing)
    marathon.until(lambda: marathon.get("/v2/apps/failing").json["app"].get("lastTaskFailure"))
    marathon.request("POST", "/v2/apps", {"id": "/waiting", "cmd": "true", "cpus": 1000, "instances": 3})
    marathon.request("POST", "/v2/eventSubscriptions?callbackUrl=http://127.0.0.1:9/events")


class Tap:
    """Between an agent and its master: hears what they say."""

    def __init__(self, master_port: int) -> None:
        self._master_port = master_port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self._heard: list[tuple[str, bytearray]] = []
        threading.Thread(target=self._accept, daemon=True).start()

    def messages(self) -> list[list[str]]:
        """Who said what, without repetitions."""
        found: dict[tuple[str, str], None] = {}
        for (_, request), (_, answer) in zip(self._heard[::2], self._heard[1::2], strict=True):
            if request.startswith(f"POST {PATH}".encode()):
                for who, stream in (("agent", request), ("master", answer)):
                    found |= dict.fromkeys((who, text.decode()) for text in records(bytes(stream)))
        return [[*each] for each in found]

    def _accept(self) -> None:
        while True:
            agent, _ = self._listener.accept()
            master = socket.create_connection(("127.0.0.1", self._master_port))
            for who, source, sink in (("agent", agent, master), ("master", master, agent)):
                heard = bytearray()
                self._heard.append((who, heard))
                threading.Thread(target=self._pass_on, args=(source, sink, heard), daemon=True).start()

    def _pass_on(self, source: socket.socket, sink: socket.socket, heard: bytearray) -> None:
        with suppress(OSError):
            while chunk := source.recv(65536):
                heard += chunk
                sink.sendall(chunk)
        for each in (source, sink):
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


def records(stream: bytes) -> list[bytes]:
    """The records in the chunked body of an HTTP message that was cut off somewhere."""
    rest, decoder, found = stream.partition(b"\r\n\r\n")[2], RecordDecoder(), []
    while b"\r\n" in rest:
        length, _, rest = rest.partition(b"\r\n")
        found += decoder.feed(rest[: int(length, 16)])
        rest = rest[int(length, 16) + 2 :]
    return found


def record(kind: str, folder: Path, output: Path) -> None:
    folder.mkdir(parents=True)
    folder.chmod(0o755)
    programs = Programs(folder)
    server = ZooKeeper(folder)
    if kind == "zookeeper":
        server.start()
        programs.start_master(f"--zk={server.url('mesos')}", "--quorum=1", "--hostname=master.example")
        store, flags = server.url("marathon"), list(MARATHON)
    else:
        programs.start_master("--hostname=master.example")
        store, flags = f"file://{folder / 'marathon'}", ["--disable_ha", *MARATHON]
    programs.state()
    tap = Tap(programs.master_port)
    start_agent(programs, tap)
    marathon = Marathon(folder, f"127.0.0.1:{programs.master_port}", store)
    marathon.start(*flags)
    marathon.until(lambda: marathon.get("/v2/info").json["frameworkId"])
    run_apps(marathon)
    scheduler = Scheduler(programs.master_port, **FRAMEWORK)
    run_tasks(scheduler)
    operate(programs, marathon)
    backup = folder / "backup.tar"
    marathon.request("DELETE", f"/v2/leader?backup={backup.as_uri()}")
    marathon.wait()
    marathon.start(*flags)
    marathon.until(backup.exists)
    marathon.until(lambda: marathon.get("/v2/info").json["frameworkId"])
    programs.kill("agent")
    checkpoints = files(folder / "agent/meta")
    checkpoints.pop("reserve", None)  # megabytes of blanks that keep space free on the disk
    programs.wait(lambda: not any(each["active"] for each in programs.state()["slaves"]))
    start_agent(programs, tap)
    marathon.kill()
    programs.kill("agent")
    programs.kill("master")

    output.mkdir(parents=True, exist_ok=True)
    if kind == "zookeeper":
        save(output / "zookeeper.json.gz", nodes(server))
    else:
        for name, path in (
            ("master.registry", folder / "master/registry"),
            ("marathon.registry", folder / "marathon/registry"),
            ("backup.tar", backup),
        ):
            output.joinpath(f"{name}.gz").write_bytes(gzip.compress(path.read_bytes(), mtime=0))
        save(output / "checkpoints.json.gz", checkpoints)
        save(output / "protocol.json.gz", tap.messages())


def start_agent(programs: Programs, tap: Tap) -> None:
    master_port, programs.master_port = programs.master_port, tap.port
    programs.start_agent("--hostname=agent.example", "--attributes=rack:r1;speed:2.5")
    programs.master_port = master_port


def end(folder: Path) -> None:
    """End what was started here: programs name the folder in their arguments, tasks in their environment."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            names = (Path("/proc", pid, name).read_bytes() for name in ("cmdline", "environ"))
            if int(pid) != os.getpid() and any(f"{folder}/".encode() in each for each in names):
                os.kill(int(pid), signal.SIGKILL)
        except OSError:
            continue


def nodes(server: ZooKeeper) -> dict[str, str]:
    """What all nodes hold that outlive a session."""
    from kazoo.client import KazooClient

    client = KazooClient(server.server)
    client.start()
    found: dict[str, str] = {}

    def visit(path: str) -> None:
        content, state = client.get(path)
        if state.ephemeralOwner == 0:
            found[path] = content.decode("latin-1")
            for name in sorted(client.get_children(path)):
                visit(f"{path.rstrip('/')}/{name}")

    for path in ("/mesos", "/marathon"):
        visit(path)
    client.stop()
    client.close()
    return found


def files(folder: Path) -> dict[str, str | dict[str, str]]:
    """What is in a folder: text, or where a link leads to."""
    return {
        str(path.relative_to(folder)): (
            {"link": os.readlink(path)} if path.is_symlink() else path.read_text(errors="surrogateescape")
        )
        for path in sorted(folder.rglob("*"))
        if path.is_symlink() or path.is_file()
    }


def save(path: Path, content: object) -> None:
    """Without what only this machine has."""
    text = json.dumps(content, indent=1, sort_keys=True).replace(sys.executable, "/opt/mesosctl/bin/python")
    text = text.replace(Path("/proc/sys/kernel/random/boot_id").read_text().strip(), BOOT_ID)
    path.write_bytes(gzip.compress(text.encode(), mtime=0))


if __name__ == "__main__":
    os.environ["PATH"] = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"  # tasks inherit it
    try:
        record(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
    finally:
        end(Path(sys.argv[2]))
