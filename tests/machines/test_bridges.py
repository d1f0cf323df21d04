"""Bridged guests keep their traffic where br_netfilter is a module that only Docker loads, as on most servers."""

from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

SITE_WORK = (Path(__file__).parents[1] / "cluster/systems/site_work.sh").read_text()
PING = "ip netns exec vm1 ping -c1 -W10"


def assert_only_bridged_traffic_flows(site):
    site.sh("h1", "systemctl start guests docker")
    assert "-P FORWARD DROP" in site.sh("h1", "test -d /proc/sys/net/bridge && iptables -S FORWARD")
    site.sh("h1", f"{PING} 192.168.77.2 && ! {PING} 192.168.78.3")


def test_guests_pass_neither_dockers_policy_nor_the_hosts_own_rules(make_site):
    site = make_site({"h1": ["zookeeper", "master", "agent"]})
    site.sh("h1", f"set -- add_guests\n{SITE_WORK}")
    site.sh("h1", f"iptables -A FORWARD -j DROP && test ! -d /proc/sys/net/bridge && {PING} 192.168.77.2")

    site.mesosctl("bootstrap", "--yes", "--limit", "packages")
    assert_only_bridged_traffic_flows(site)

    site.lab.host("h1").reboot()
    assert_only_bridged_traffic_flows(site)
    site.mesosctl("plan", "--limit", "packages")
