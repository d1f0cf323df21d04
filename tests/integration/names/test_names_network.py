"""The network of the names on a make-believe host: namespaces whose default route ends at an unconnected link."""

import asyncio
import json
import shutil
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from mesosctl.inspection.probes import probe_clients
from mesosctl.inventory.load import read_bytes
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.vips import VipBalancer
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream
from mesosctl.tasks.names import service
from tests.helpers.waiting import eventually
from tests.lookups.network import private_network

INVENTORY = b"{name: c, hosts: {h: {roles: [zookeeper, master, marathon, agent]}}, names: {enabled: true}}"
CLUSTER = read_bytes(INVENTORY, Path("inventory.yaml")).cluster
RESOLVER, _, VIPS, LINK = service.split_network(CLUSTER.names)
A_VIP = "198.19.253.53"
MASQUERADE = "POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE"
SETUP = f"""
mount -t tmpfs none /run
ip link set lo up
ip link add uplink type veth peer name nowhere
ip address add 192.0.2.2/24 dev uplink
ip link set nowhere up
ip link set uplink up
ip route add default via 192.0.2.1

echo 1 >/proc/sys/net/ipv4/ip_forward
ip netns add container
ip link add docker0 type veth peer name eth0 netns container
ip address add 172.17.0.1/16 dev docker0
ip link set docker0 up
ip -n container address add 172.17.0.2/16 dev eth0
ip -n container link set eth0 up
ip -n container route add default via 172.17.0.1
mkdir -p /run/docker/netns
ln -s /run/netns/container /run/docker/netns/0123456789ab
iptables -t nat -A {MASQUERADE}
iptables -A INPUT -i docker0 -j REJECT
"""


class Machine:
    def __init__(self, folder, pid):
        self.folder = folder
        self._enter = ("nsenter", f"--target={pid}", "--net", "--mount", f"--pid=/proc/{pid}/ns/pid_for_children")
        self._status = Path(f"/proc/{pid}/root{service.STATUS_FILE}")

    def sh(self, script, *, strict=True):
        command = [*self._enter, "sh", "-ec" if strict else "-c", script]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout

    def start_controller(self):
        self.sh(f"sh {self.folder}/network up")
        program = f"{sys.executable} -m mesosctl.runtime.names {self.folder}/settings.json"
        self.sh(f"{program} >&2 & echo $! >/run/controller")
        eventually(self._status.exists)

    def stop_controller(self):
        self.sh("kill $(cat /run/controller)")
        eventually(lambda: not self._status.exists())

    def findings(self):
        """Without the lack of Marathon."""
        return [finding["code"] for finding in json.loads(self._status.read_text())["findings"]][:-1]

    def probes(self):
        printed = self.sh(probe_clients.build_names_program(CLUSTER), strict=False)
        return [probe.result for probe in probe_clients.parse_name_results("h", printed)]

    def works(self):
        return self.probes() == ["passed", "passed"]

    def device_for(self, address):
        """None if there is no route."""
        words = self.sh(f"ip route get {address} 2>/dev/null || true").split()
        return words[words.index("dev") + 1] if words else None


@pytest.fixture
def machine():
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        folder.chmod(0o755)
        (folder / "network").write_text(service.network_script(CLUSTER.names, has_ufw=True))
        (folder / "resolv.conf").write_text("nameserver 127.0.0.11\n")
        (folder / "names.json").write_text(json.dumps({"apps": {"/db": {"vips": [{"name": "db", "port": 5432}]}}}))
        settings = {
            "marathons": ["http://127.0.0.1:1"],
            "masters": ["192.0.2.2"],
            "work_dir": str(folder),
            "run_dir": service.RUN_DIR,
            "address": RESOLVER,
            "vip_network": VIPS,
            "namespace": service.SERVICE,
            "resolv_conf": str(folder / "resolv.conf"),
            "docker_settings": str(folder / "daemon.json"),
            "unbound": shutil.copy("/usr/sbin/unbound", folder),
        }
        (folder / "settings.json").write_text(json.dumps(settings))
        isolated = ("unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc")
        holder = subprocess.Popen(
            [*isolated, "sh", "-c", "echo; read _"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        stack.enter_context(holder)
        assert holder.stdout.readline() == b"\n"
        machine = Machine(folder, holder.pid)
        machine.sh(SETUP)
        yield machine


def test_traffic_to_vips_never_takes_the_default_route_and_the_controller_repairs_the_way(machine):
    assert machine.device_for(A_VIP) == "uplink"
    machine.sh(f"sh {machine.folder}/network up")
    for damage in ("ip link set mesos-names down; ip link set mesos-names up", "ip link delete mesos-names"):
        assert machine.device_for(A_VIP) == "mesos-names"
        machine.sh(damage)
        assert machine.device_for(A_VIP) is None
        machine.sh(f"sh {machine.folder}/network repair")

    machine.start_controller()
    eventually(machine.works)
    machine.sh(f"ip link delete mesos-names; ip route delete {CLUSTER.names.network}")
    machine.sh("iptables -F INPUT; iptables -A INPUT -i docker0 -j REJECT")
    eventually(lambda: machine.device_for(A_VIP) == "mesos-names" and machine.works())
    assert machine.sh("ip route show type unreachable").split()[:2] == ["unreachable", CLUSTER.names.network]
    assert machine.sh("iptables -S INPUT").count("mesos-names") == 4
    eventually(lambda: machine.findings() == [])

    forwarder = machine.sh("pgrep --parent $(cat /run/controller) --full 'names[.]forwarder'").strip()
    machine.sh(f"kill -STOP {forwarder}")
    eventually(lambda: machine.findings() == ["resolver"])
    assert machine.sh(f"cd {service.RUN_DIR}/tasks; cat host.conf bridge.conf").count(RESOLVER) == 2


@pytest.mark.slow
def test_what_the_controller_cannot_repair_is_reported_and_found_by_the_probe(machine):
    machine.start_controller()
    eventually(machine.works)

    machine.sh("iptables -t nat -F")
    eventually(lambda: machine.findings() == ["container-vips"])
    assert machine.probes() == ["passed", "no-vip"]
    machine.sh(f"iptables -t nat -A {MASQUERADE}")

    machine.sh("iptables -I INPUT -i docker0 -j REJECT")
    eventually(lambda: machine.findings() == ["firewall"])
    assert machine.probes() == ["passed", "no-name"]
    machine.sh("iptables -D INPUT 1")

    machine.sh(f"ip rule add to {VIPS} prohibit")
    eventually(lambda: machine.findings() == ["route"])
    eventually(lambda: machine.probes() == ["no-route", "no-route"])
    machine.sh(f"ip rule delete to {VIPS} prohibit")

    machine.sh("iptables -F INPUT; iptables -A INPUT -i docker0 -j REJECT")
    eventually(lambda: machine.works() and machine.findings() == [])

    machine.stop_controller()
    machine.sh("ip link set mesos-names down")
    assert machine.device_for(A_VIP) is None
    machine.sh(f"sh {machine.folder}/network down")
    assert (
        machine.sh("{ ip route show table all; iptables -S; ip link; } | grep -e 198.19 -e mesos-names || true") == ""
    )


@pytest.mark.slow
def test_a_healthy_task_to_which_haproxy_cannot_connect_is_found(tmp_path):
    settings = NamesSettings(
        marathons=(), work_dir=str(tmp_path), run_dir=str(tmp_path), address="127.0.53.1", vip_network="127.0.54.0/24"
    )
    reachable, closed = Upstream("open", "127.0.0.1", 31000), Upstream("closed", "127.0.0.1", 31001)
    route = IngressRoute("/db", 5432, checked=True, instances=2, upstreams=(reachable, closed))

    async def unreachable_tasks():
        balancer = VipBalancer(settings)
        await balancer.serve([("127.0.54.1", route)])
        try:
            while not (tasks := await balancer.find_unreachable_tasks()):
                await asyncio.sleep(0.1)
            return tasks
        finally:
            await balancer.stop()
            await asyncio.to_thread(eventually, lambda: balancer.has_exited)

    with private_network(), socket.create_server((reachable.host, reachable.port)):
        assert asyncio.run(asyncio.wait_for(unreachable_tasks(), 120)) == {closed}
