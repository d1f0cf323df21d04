"""Names, VIPs and the ingress on a host where AppArmor enforces Debian's profile for unbound, which Ubuntu inherits."""

import json
from pathlib import Path

import pytest

from tests.helpers.waiting import eventually
from tests.machines.conftest import Site, SiteFactory

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]
HOST = "h1"
PATIENCE = 300.0
VIP = "web.marathon.l4lb.thisdcos.directory"
WEB = {
    "id": "/web",
    "cmd": "echo shop >index.html; exec python3 -m http.server $PORT0",
    "cpus": 0.1,
    "mem": 64,
    "portDefinitions": [{"labels": {"VIP_0": "/web:80"}}],
    "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"},
}
IN_THE_TASK = "nsenter --mount --target \"$(pgrep -f '^python3 -m http.server')\""
CURL = "curl --silent --noproxy '*' --max-time 20"


@pytest.fixture(scope="module")
def site(make_site: SiteFactory) -> Site:
    # What the agent finds by itself differs between two boots of such a kernel, and would make it another agent.
    agent = {"resources": {"cpus": 1, "mem": 256, "disk": 1024}}
    roles = {HOST: ["zookeeper", "master", "marathon", "agent", "ingress"]}
    return make_site(roles, "lsm=apparmor", names={"enabled": True}, mesos={"agent": agent})


def is_served(site: Site) -> bool:
    """At its VIP, by name from within the task, and through the ingress. No VIP is tried without its route."""
    routed = "ip route show dev mesos-names | grep -q via"
    script = f"{routed} && {IN_THE_TASK} {CURL} {VIP} && {CURL} --header 'Host: shop.example' 127.0.0.1"
    return site.lab.host(HOST).ssh(script).stdout == "shop\nshop\n"


def assert_confined_and_never_denied(site: Site) -> None:
    assert site.sh(HOST, 'cat "/proc/$(pgrep -x unbound)/attr/current"') == "unbound (enforce)\n"
    assert site.sh(HOST, "journalctl --boot --no-pager | grep 'apparmor=.DENIED' || true") == ""


def test_confined_unbound_answers_for_our_names(site: Site) -> None:
    site.mesosctl("bootstrap", "--yes", "--limit", "packages,names")
    site.sh(HOST, "systemctl start mesos-names")
    as_a_task = "mount --bind /run/mesos-names/tasks/host.conf /etc/resolv.conf && getent ahostsv4 master.mesos"
    machine = site.lab.host(HOST)
    eventually(lambda: machine.address in machine.ssh(f"unshare --mount sh -c '{as_a_task}'").stdout, PATIENCE)
    assert_confined_and_never_denied(site)


def test_an_app_is_served_before_and_after_a_reboot(site: Site, tmp_path: Path) -> None:
    site.mesosctl("bootstrap", "--yes")
    site.mesosctl("start-cluster")
    (tmp_path / "web.json").write_text(json.dumps(WEB))
    site.mesosctl("app", "run", str(tmp_path / "web.json"), "--no-wait")
    eventually(lambda: is_served(site), PATIENCE)
    assert_confined_and_never_denied(site)

    site.lab.host(HOST).reboot()
    eventually(lambda: is_served(site), PATIENCE)
    assert_confined_and_never_denied(site)
    site.mesosctl("plan")
