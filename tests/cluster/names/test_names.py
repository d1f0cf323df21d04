"""Names and VIPs in a secured cluster, on an agent whose resolver and firewall change beneath its tasks."""

import shlex
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import lab
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_of, initialize
from tests.cluster.named_apps import CLIENTS, UPSTREAM, VIP, WEB, apply
from tests.conftest import LabFactory
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]


class Tasks:
    """A command task and two containers on h2."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def run(self, script: str) -> list[str]:
        command = f"bash -c {shlex.quote(script)} 2>&1 || true"
        enter = 'nsenter --mount --net --target "$(pgrep -xf "sleep {}")"'
        return [self.cluster.sh("h2", f"{enter.format(9000 + n)} {command}").strip() for n in range(len(CLIENTS))]

    def resolve(self, name: str) -> set[str]:
        """A lookup that waits for a silent server takes longer than this allows."""
        return set(self.run(f"RES_OPTIONS=timeout:30 timeout 25 getent ahostsv4 {name} | sed -n '1s/ .*//p'"))

    def fetch(self, port: int) -> set[str]:
        return set(self.run(rf"exec 3<>/dev/tcp/{VIP}/{port} && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && tail -1 <&3"))

    def work(self, other: str = "intranet.corp.example") -> bool:
        return self.fetch(80) == {"shop"} and self.resolve(other) == {"192.0.2.7"}


def test_tasks_resolve_names_and_reach_vips_whatever_the_host_does(make_lab: LabFactory, tmp_path: Path) -> None:
    roles = {"h1": "zookeeper master marathon agent", "h2": "agent ingress"}
    with cluster_of(make_lab, "names", roles, ImageKind.BAKED, tmp_path) as cluster:
        h1, tasks = cluster.lab.host("h1").address, Tasks(cluster)
        download = "apt-get -q update && apt-get -qy install --download-only --no-install-recommends"
        cluster.sh("h2", f"{download} ufw systemd-resolved libnss-resolve network-manager")
        install = "DEBIAN_FRONTEND=noninteractive apt-get -qy install --no-download --no-install-recommends"
        cluster.sh("h2", f"{install} ufw && ufw allow 22/tcp && ufw --force enable")
        cluster.sh("h1", f"printf %s {shlex.quote(UPSTREAM.format(address=h1))} >/run/up.conf; unbound -c /run/up.conf")
        cluster.sh("h2", "dpkg --purge unbound")

        cluster.inventory.unlink()
        initialize(cluster, roles).edit(lambda document: document.update(names={"enabled": False}))
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        apply(cluster, WEB)
        server = cluster.sh("h1", "pgrep -f '^python3 -m http.server'")
        cluster.edit(lambda document: document.update(names={"enabled": True}))
        changed = cluster.changed("bootstrap", "--yes")
        # The agent beside the servers now also reserves memory for the new service.
        others = {change for change in changed if " service " in change and not change.endswith("mesos-names")}
        assert others == {"h1 service mesos-agent"}
        assert {"h1 service mesos-names", "h2 service mesos-names"} <= set(changed)
        cluster.mesosctl("start-cluster")
        assert cluster.sh("h1", "pgrep -f '^python3 -m http.server'") == server
        assert f"VIP: {VIP}:80" in cluster.mesosctl("app", "show", "/shop/web").stdout
        own_unit = "systemctl show -p UnitFileState -p ExecMainStartTimestampMonotonic --value unbound"
        assert sorted(cluster.sh("h2", own_unit).split()) == ["0", "disabled"]

        cluster.sh("h2", f"echo nameserver {h1} >/etc/resolv.conf")
        lab.load(cluster.lab, "nginx", ("h2",))
        on_h2 = {"constraints": [["hostname", "LIKE", "h2"]]}
        clients = enumerate(CLIENTS.items())
        apply(cluster, *({"id": f"/{id}", "cmd": f"exec sleep {9000 + n}", **app, **on_h2} for n, (id, app) in clients))
        eventually(lambda: cluster.sh("h2", "pgrep -cxf 'sleep 900[0-2]' || true") == "3\n")
        eventually(tasks.work)
        assert tasks.resolve("web-shop.marathon.mesos") == tasks.resolve("leader.mesos") == {h1}
        assert tasks.fetch(22) == {"shop"}
        assert cluster.sh("h2", "cat /etc/resolv.conf") == f"nameserver {h1}\n"
        assert not cluster.broken("-k", "names")
        assert cluster.changed("bootstrap", "--yes") == []
        login = "$(python3 -c \"import json; print(json.load(open('/etc/mesos-names/settings.json'))['login'])\")"
        get = f"curl -sko /dev/null -w '%{{http_code}} ' -u {login} https://{h1}:8080"
        assert cluster.sh("h2", f"{get}/v2/names; {get}/v2/apps; {get}/v2/ingress") == "200 403 403 "

        cluster.sh("h2", f"printf 'nameserver {h1}\\nsearch corp.example\\n' >/etc/new; mv /etc/new /etc/resolv.conf")
        eventually(lambda: tasks.work("intranet"))

        cluster.sh("h2", "systemctl stop mesos-names")
        assert cluster.sh("h2", "ss -Hlntu 'sport = :53'") == ""
        assert (tasks.resolve("intranet"), tasks.resolve("leader.mesos")) == ({"192.0.2.7"}, {""})
        assert cluster.status()["names"]["missing"] == ["h2"]
        cluster.sh("h1", "systemctl stop marathon")
        cluster.sh("h2", "systemctl start mesos-names")
        eventually(tasks.work)
        cluster.sh("h1", "systemctl start marathon")

        cluster.sh("h2", "iptables -I INPUT -i docker0 -p udp --dport 53 -j DROP")
        eventually(lambda: "a firewall keeps containers" in cluster.status()["names"]["trouble"], 120)
        assert tasks.resolve("intranet") == {"192.0.2.7"}
        cluster.sh("h2", "iptables -D INPUT -i docker0 -p udp --dport 53 -j DROP")

        settings = "/etc/NetworkManager/conf.d/test.conf"
        lines = rf"[main]\nrc-manager=symlink\n[keyfile]\nunmanaged-devices=eth0\n[global-dns-domain-*]\nservers={h1}\n"
        cluster.sh("h2", f"mkdir -p $(dirname {settings}); printf '{lines}' >{settings}")
        cluster.sh("h2", f"{install} network-manager && systemctl restart NetworkManager")
        eventually(lambda: "NetworkManager" in cluster.sh("h2", "cat /etc/resolv.conf"))
        eventually(lambda: tasks.resolve("intranet") == {""} and tasks.work())

        settings, lines = "/etc/systemd/resolved.conf.d/test.conf", rf"[Resolve]\nDNS={h1}\nDomains=corp.example\n"
        cluster.sh("h2", f"mkdir -p $(dirname {settings}); printf '{lines}' >{settings}")
        cluster.sh("h2", f"{install} systemd-resolved libnss-resolve && systemctl restart systemd-resolved")
        eventually(lambda: "127.0.0.53" in cluster.sh("h2", "cat /etc/resolv.conf"))
        eventually(lambda: tasks.work("intranet"))

        cluster.edit(lambda document: document.update(names={"enabled": False}))
        cluster.mesosctl("bootstrap", "--yes", "--accept", "lost-names")
        assert (tasks.resolve("intranet"), tasks.resolve("leader.mesos")) == ({"192.0.2.7"}, {""})
        traces = "{ ip link; ip netns; iptables -S; ls /run /etc/systemd/system; ps ax; } | grep mesos-name[s] || true"
        assert cluster.sh("h2", traces) == ""

        cluster.edit(lambda document: document.update(names={"enabled": True}))
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        cluster.sh("h1", "systemctl stop marathon")
        cluster.lab.stop("h2")
        cluster.lab.start("h2")
        eventually(lambda: cluster.sh("h2", f"curl -s --noproxy '*' -m 10 {VIP} || true") == "shop\n", 120)
        cluster.mesosctl("start-cluster")

        shutil.copytree(ROOT / "mesosctl", tmp_path / "next" / "mesosctl")
        (tmp_path / "next" / "mesosctl" / "runtime" / "next.py").touch()
        newer = replace(cluster, code=tmp_path / "next")
        assert "h2 service mesos-names" in newer.changed("upgrade", "--yes")
        newer.mesosctl("rollback", "--yes")
        assert cluster.sh("h2", "systemctl is-active mesos-names") == "active\n"

        cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
        assert cluster.sh("h2", f"{traces}; ls -d /etc/mesos-* /var/lib/mesos-* 2>/dev/null || true") == ""
