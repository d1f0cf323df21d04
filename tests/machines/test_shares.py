"""Commands and containers get their share of a host with cgroup v2, swap, and Docker's systemd driver.

Only the agent runs on the machine, from this checkout: a bootstrap would take most of the time. The master and Marathon
run here. The tests build on each other.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

import mesosctl
from tests.cluster import shares
from tests.cluster.conftest import page
from tests.cluster.shares import PATIENCE, SharedHost, call
from tests.helpers.waiting import eventually
from tests.integration.marathon import alone
from tests.integration.programs import Programs
from tests.machines.image import image
from tests.machines.machine import Machine, machines

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]
SLICE = "/sys/fs/cgroup/mesos.slice"
COMMANDS, CONTAINERS = f"{SLICE}/????????-*", f"{SLICE}/docker-*"
CHECKOUT = Path(mesosctl.__file__).parents[1]
UNIT = """\
[Service]
WorkingDirectory={checkout}
Environment=PYTHONPATH={checkout} MESOS_enforce_container_cpus=true
ExecStart={python} -m mesosctl.runtime.agent --ip={address} --no-hostname_lookup --master=127.0.0.1:{port} \
--work_dir={work_dir} --resources={resources} --containerizers=docker,mesos --executor_reregistration_timeout=15secs \
--enforce_container_mem --limit_container_swap
KillMode=process
Delegate=yes
"""
UNIT_FILE = "/run/systemd/system/mesos-agent.service"


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedHost]:
    folder = tmp_path_factory.mktemp("shares")
    programs = Programs(folder)
    with machines(["h1"], image(), folder) as (machine,):
        try:
            machine.start()
            programs.start_master()
            with tunnel(machine, programs.master_port):
                start_agent(machine, programs.master_port)
                with alone(folder, programs, "--disable_ha") as marathon:
                    machine.load_nginx()
                    host = SharedHost(f"http://127.0.0.1:{marathon.port}", f"http://{machine.address}:5051", machine.sh)
                    host.run(*shares.COMPETING, *shares.LIMITED, shares.IDLE)
                    yield host
        finally:
            programs.stop()


@contextmanager
def tunnel(machine: Machine, port: int) -> Iterator[None]:
    """The machine reaches a port of this machine's loopback at its own."""
    ssh, *arguments = machine.ssh_command()
    with subprocess.Popen([ssh, "-N", "-R", f"{port}:127.0.0.1:{port}", *arguments]) as process:
        try:
            yield
        finally:
            process.terminate()


def start_agent(machine: Machine, master_port: int) -> None:
    unit = UNIT.format(
        checkout=CHECKOUT,
        python=sys.executable,
        address=machine.address,
        port=master_port,
        work_dir=shares.WORK_DIR,
        resources=";".join(f"{name}:{amount}" for name, amount in shares.RESOURCES.items()),
    )
    # The machine has only Python 3.11, so it also needs the installation to which the virtual environment links.
    shared = (CHECKOUT, sys.prefix, sys.base_prefix)
    mounts = (f"mkdir -p {path}; mount -t hostfs -o ro,{path} none {path}" for path in shared)
    steps = ["set -e", *mounts, f"cat >{UNIT_FILE} <<EOF\n{unit}EOF", "systemctl start docker mesos-agent"]
    machine.sh("\n".join(steps))


def settings(host: SharedHost, *groups: str) -> list[str]:
    names = ("cpu.weight", "cpu.max", "memory.max", "memory.swap.max", "memory.low")
    return host.sh("grep -H . " + " ".join(f"{group}/{name}" for group in groups for name in names)).splitlines()


def read_app_metric(host: SharedHost, name: str) -> dict[str, float]:
    lines = re.findall(rf'mesos_app_{name}{{id="/(\w+)"}} (\S+)', page(f"{host.agent}/metrics/prometheus"))
    return {app: float(value) for app, value in lines}


def test_real_use_includes_shared_memory(host: SharedHost) -> None:
    def megabytes() -> dict[str, float]:
        containers = call(f"{host.agent}/monitor/usage?containers=true")["containers"]
        return {used["executor_id"].partition(".")[0]: (used["mem_bytes"] or 0) / 2**20 for used in containers}

    shares.check_shared_memory(megabytes)


def test_a_busy_core_is_shared_in_proportion_to_cpus(host: SharedHost) -> None:
    shares.check_proportions(host)


def test_cpu_limits_hold_for_commands_and_containers(host: SharedHost) -> None:
    shares.check_limits(host)


def test_the_apps_metrics_show_what_commands_and_containers_use(host: SharedHost) -> None:
    def read_cpus() -> list[float | None]:
        return list(map(read_app_metric(host, "cpus_used").get, ("held", "boxed", "idle")))

    sandboxes = f"{shares.WORK_DIR}/slaves/*/frameworks/*/executors/$app.*/runs/latest"
    host.sh(f"for app in held boxed; do cd {sandboxes} && touch go; done")
    try:
        eventually(lambda: read_cpus() == pytest.approx([0.1, 0.1, 0], abs=0.03), PATIENCE, explain=read_cpus)
    finally:
        host.sh(f"for app in held boxed; do rm {sandboxes}/go; done")

    memory = read_app_metric(host, "memory_bytes")
    print("--- metrics:", read_cpus(), memory)
    for app in ("big", "half"):
        assert 40 <= memory[app] / 2**20 < 60
    assert read_app_metric(host, "largest_instance_memory_bytes") == pytest.approx(memory, abs=2**22)
    assert read_app_metric(host, "memory_kills_total") == dict.fromkeys(host.running(), 0)


def test_the_statistics_show_the_limits(host: SharedHost) -> None:
    entries = call(f"{host.agent}/monitor/statistics")
    used = {entry["executor_id"].partition(".")[0]: entry["statistics"] for entry in entries}
    for app in ("held", "boxed"):
        # An executor may add a tenth of a processor and 32 MB.
        assert used[app]["cpus_soft_limit"] in (0.1, 0.2)
        assert used[app]["mem_limit_bytes"] / 2**20 in (32, 64)


def test_systemd_leaves_the_weights_and_limits_alone(host: SharedHost) -> None:
    before = settings(host, SLICE, COMMANDS, CONTAINERS)
    assert {line.partition("memory.low:")[2] for line in before if "memory.low:" in line} == {"0"}

    shown = host.sh("systemctl daemon-reload && systemctl show -p DefaultDependencies mesos.slice")
    assert shown.strip() == "DefaultDependencies=no"
    assert settings(host, SLICE, COMMANDS, CONTAINERS) == before

    # Without containers, systemd has no use for the controllers in the slice.
    for name in ("half", "tenth", "boxed"):
        host.destroy(name)
    eventually(lambda: "docker-" not in host.sh(f"ls {SLICE}"), PATIENCE)
    host.sh("systemctl daemon-reload")
    assert settings(host, SLICE, COMMANDS) == [line for line in before if "/docker-" not in line]


def test_a_command_cannot_take_all_swap(host: SharedHost) -> None:
    host.sh("fallocate -l 400M /swap && chmod 600 /swap && mkswap /swap && swapon /swap")
    greedy = "python3 -c 'import time; x = b\"x\" * (200 << 20); time.sleep(1000)'"
    host.create({"id": "greedy", "cmd": greedy, "cpus": 1, "mem": 32, "backoffSeconds": 3600})

    failure = eventually(lambda: call(f"{host.marathon}/v2/apps/greedy")["app"].get("lastTaskFailure"), PATIENCE)
    assert failure["message"].startswith("Memory limit exceeded")
    eventually(lambda: read_app_metric(host, "memory_kills_total").get("greedy") == 1, PATIENCE)
    host.destroy("greedy")


def test_the_metrics_count_a_killed_child_of_a_container(host: SharedHost) -> None:
    host.run(shares.container("leaky", 1, "(x=x; while :; do x=$x$x; done); exec sleep 100000"))
    eventually(lambda: read_app_metric(host, "memory_kills_total").get("leaky"), PATIENCE)
    host.destroy("leaky")
    eventually(lambda: "leaky" not in host.running(), PATIENCE)


def test_an_agent_without_the_flag_keeps_its_tasks_and_removes_their_groups(host: SharedHost) -> None:
    tasks = host.running()
    host.sh(f"sed -i s/cpus=true/cpus=false/ {UNIT_FILE} && systemctl daemon-reload && systemctl restart mesos-agent")

    host.run(shares.command("later", 0.1))

    assert host.running().items() > tasks.items()
    assert len(host.sh("ls -d /sys/fs/cgroup/mesos/*/*/").split()) == 1
    for name in tasks:
        host.destroy(name)
    eventually(lambda: not host.sh(f"find {SLICE} -maxdepth 1 -path '{COMMANDS}'"), PATIENCE)
