"""The workflow's own commands on virtual machines, and then what a stock kernel, udev and a real boot can change.

Each test builds on the earlier ones. Run pytest with `-s` to see the commands, their times and their output.
"""

import re
import urllib.request

import pytest
import yaml

from mesosctl.facts.docker import PARSER, PARSER_DROP_IN
from tests.cluster.vagrant.conftest import SERVER, Site
from tests.cluster.vagrant_desk import read_job
from tests.helpers.sites import unit_health
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]
PATIENCE = 900.0
CALM_LOAD = 1.5
"""The load average per processor below which a machine has finished booting."""
PAGE = "Welcome to nginx!"
VIP = "web.marathon.l4lb.thisdcos.directory"
PROFILES = "cut -d ' ' -f 1 /sys/kernel/security/apparmor/profiles"
MAKE_BUSYBOX_IMAGE = """set -e; cd "$(mktemp -d)"
apt-get -qq download busybox; dpkg-deb --extract ./*.deb package
install -D "$(find package -path '*bin/busybox')" image/bin/busybox
cp --dereference --parents $(ldd image/bin/busybox | grep -o '/[^ ]*') image
chroot image /bin/busybox --install -s /bin
tar --create --directory=image . | docker import - busybox:local"""
WEB = {
    "id": "/web",
    "cpus": 0.1,
    "mem": 32,
    "container": {
        "docker": {"image": "nginx"},
        "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/web:80"}}],
    },
    "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.example"},
}
STORE = {
    "id": "/store",
    "args": ["sleep", "100000"],
    "cpus": 0.1,
    "mem": 32,
    "taskKillGracePeriodSeconds": 1,
    "networks": [{"mode": "container/bridge"}],
    "container": {
        "docker": {"image": "busybox:local"},
        "portMappings": [],
        "volumes": [{"containerPath": "/data", "persistent": {"size": 16}}],
    },
}
PLAIN = {"id": "/plain", "cmd": "exec sleep 100000", "cpus": 0.1, "mem": 32, "portDefinitions": []}
GREEDY = PLAIN | {"id": "/greedy", "cmd": "exec python3 -c 'b\"x\" * (300 << 20)'", "backoffSeconds": 3600}
IN_STORE = "mesosctl app exec --quiet store --"


def apply(site: Site, app: dict, options: str = "") -> None:
    (site.desk.folder / "app.yaml").write_text(yaml.safe_dump(app))
    site.type(f"mesosctl app apply app.yaml {options}")


def read_page(address: str, **headers: str) -> str:
    with urllib.request.urlopen(urllib.request.Request(f"http://{address}/", headers=headers), timeout=30) as answer:
        return answer.read().decode()


def show_app(site: Site, app: str) -> str:
    return site.desk.attempt("mesosctl", "app", "show", app).stdout


def wait_for_output(site: Site, line: str, expected: str) -> None:
    def attempt() -> str:
        return site.desk.attempt("sh", "-c", line).stdout

    eventually(lambda: expected in attempt(), PATIENCE, explain=attempt, interval=10)


def wait_until_served(site: Site) -> None:
    """Wait until nginx answers at its port, through the ingress, and at its VIP from inside a container."""

    def serves_at_its_port() -> bool:
        # The space excludes the URL of the service port, which admits only the cluster's hosts.
        addresses = re.findall(rf" ({site.agent.address}:\d+)", show_app(site, "nginx"))
        return any(PAGE in read_page(address) for address in addresses)

    eventually(serves_at_its_port, PATIENCE, ignoring=(OSError,), interval=10)
    eventually(lambda: PAGE in read_page(SERVER.address, Host="web.example"), PATIENCE, ignoring=(OSError,), interval=5)

    # Without its route, a connection to a VIP would leave the machine.
    eventually(lambda: b"via" in site.exec(site.agent.name, ["ip", "route", "show", "dev", "mesos-names"]).stdout)
    wait_for_output(site, f"{IN_STORE} timeout 30 wget -Y off -q -O - http://{VIP}/", PAGE)


def wait_until_calm(site: Site) -> None:
    """Wait for the end of the rush after a boot, in which an emulated machine answers checks too late."""

    def read_loads() -> list[float]:
        answers = (site.sh(machine, "nproc; cat /proc/loadavg").split() for machine in site.hosts)
        return [float(load) / int(processors) for processors, load, *_ in answers]

    eventually(lambda: max(read_loads()) < CALM_LOAD, PATIENCE, explain=lambda: str(read_loads()), interval=20)


def assert_recovered(site: Site) -> None:
    wait_for_output(site, "mesosctl status", "status vagrant: green")
    wait_until_served(site)
    assert site.type(f"{IN_STORE} cat /data/row") == "kept\n"

    wait_until_calm(site)
    assert "verify vagrant: passed" in site.type("mesosctl verify")
    site.type("mesosctl plan")
    unit_health.assert_healthy(site)


def list_boot_ids(site: Site) -> set[str]:
    return {site.sh(machine, "cat /proc/sys/kernel/random/boot_id") for machine in site.hosts}


def test_the_job(site: Site) -> None:
    said = {line: site.type(line) for line in read_job()}
    assert "Docker has run a test container" in said["mesosctl start-cluster"]
    assert "verify vagrant: passed" in said["mesosctl verify --junit report.xml"]
    assert "/nginx_" in site.sh(SERVER, "journalctl --unit=vagrant-proxy"), "the agent has bypassed the proxy"

    [task] = re.findall(rf"(?m)^  ({site.agent.address}:\d+)$", said["mesosctl app apply examples/nginx.json"])
    assert PAGE in eventually(lambda: read_page(task), ignoring=(OSError,))
    assert "test container" not in site.type("mesosctl start-cluster")


def test_only_containers_are_confined(site: Site) -> None:
    assert site.sh(site.agent, "cat /sys/module/apparmor/parameters/enabled") == "Y"
    assert site.sh(site.agent, "ls /etc/apparmor.d/usr.sbin.unbound"), "no other profile could have been loaded"

    # Debian 13's Docker works without the parser, and so gets none.
    needs_parser = site.name == "bookworm"
    assert site.sh(site.agent, PROFILES) == ("docker-default" if needs_parser else "")
    assert site.sh(site.agent, f"find {PARSER} 2>/dev/null || true") == (PARSER if needs_parser else "")


def test_the_ingress_a_name_a_vip_and_a_volume(site: Site) -> None:
    site.sh(site.agent, MAKE_BUSYBOX_IMAGE)
    apply(site, WEB)
    apply(site, STORE)
    wait_until_served(site)

    assert site.agent.address in site.type(f"{IN_STORE} nslookup -type=a web.marathon.mesos")
    site.type(f"{IN_STORE} sh -c 'echo kept >/data/row && sync /data/row /data'")


def test_limits_of_memory_and_processes(site: Site) -> None:
    assert site.sh(site.agent, "stat -f -c %T /sys/fs/cgroup") == "cgroup2fs"
    in_docker = site.type(f"{IN_STORE} cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/pids.max")
    assert in_docker.split() == [str(32 << 20), "4096"]

    apply(site, PLAIN)
    group = site.sh(site.agent, "cut -d : -f 3 /proc/$(pgrep --full --newest '^sleep 100000')/cgroup")
    assert site.sh(site.agent, f"cd /sys/fs/cgroup{group} && cat pids.max ../pids.max").split().count("4096")

    apply(site, GREEDY, "--no-wait --no-rollback")
    wait_for_output(site, "mesosctl app show greedy", "emory limit")
    site.type("mesosctl app destroy greedy --yes")


def test_a_rolling_reboot(site: Site) -> None:
    before = list_boot_ids(site)
    # With one agent, the apps are down while it reboots.
    site.type("mesosctl reboot --yes --accept no-room")
    assert not before & list_boot_ids(site)
    assert_recovered(site)


def test_a_power_cut(site: Site) -> None:
    site.cut_power()
    assert_recovered(site)


def test_the_site_may_install_apparmor_later(site: Site) -> None:
    site.sh(site.agent, "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends apparmor")
    site.type("mesosctl reboot --yes --accept no-room --limit agent")
    assert_recovered(site)

    assert site.sh(site.agent, 'cat "/proc/$(pgrep -x unbound)/attr/current"') == "unbound (enforce)"
    journal = site.sh(site.agent, "journalctl --boot --no-pager")
    denials = [line for line in journal.splitlines() if 'apparmor="DENIED"' in line]
    assert not denials, "\n".join(denials)


def test_reset(site: Site) -> None:
    site.type("mesosctl reset --data --yes-really vagrant")
    ours = f"/var/lib/mesosctl /opt/mesos /usr/sbin/dockerd {PARSER} {PARSER_DROP_IN} /etc/systemd/system/mesos*"
    for machine in site.hosts:
        assert site.sh(machine, f"ls -d {ours} 2>/dev/null || true") == ""
        programs = set(site.sh(machine, "ps -e -o comm=").split())
        assert not programs & {"nginx", "java", "haproxy", "unbound", "dockerd", "sleep"}
        assert site.sh(machine, "systemctl --failed --no-legend") == ""
