"""The probe for Docker's packet rules, with the real iptables and nft in a network namespace, and a fake daemon."""

from pathlib import Path

import pytest

from mesosctl.inspection.probes.host_faults import DOCKER_RULES, read_functions
from tests.helpers.tiers import needs
from tests.integration.namespaces import temporary_namespace

pytestmark = pytest.mark.needs(needs.NETWORK_NAMESPACES, "ip", "nft", "iptables-nft")

RULES = """
iptables-nft -t nat -N DOCKER; iptables-nft -t nat -A PREROUTING -j DOCKER
iptables-nft -t nat -A POSTROUTING -s 172.17.0.0/16 -j MASQUERADE
iptables-nft -N DOCKER-FORWARD; iptables-nft -A FORWARD -j DOCKER-FORWARD
"""


@pytest.mark.parametrize(
    ("rules", "flags", "settings", "lost"),
    [
        (RULES, "", "{}", ""),
        (f"{RULES} nft flush ruleset", "", '{"ip6tables": false}', "PREROUTING FORWARD POSTROUTING"),
        (f"{RULES} iptables-nft -F", "", "{}", "FORWARD"),
        (f"{RULES} iptables-nft -t nat -F POSTROUTING", "", '{"ip-masq": false}', ""),
        (":", "", '{"iptables":\n false}', ""),
        (":", "--iptables=false", "{}", ""),
        (":", "-b none", "{}", ""),
        (":", "", '{"bridge": "none"}', ""),
        ("nft add table ip docker-bridges", "--firewall-backend=nftables", "{}", ""),
        (":", "", '{"firewall-backend": "nftables"}', "docker-bridges"),
    ],
)
def test_only_rules_that_the_settings_imply_are_missed(
    tmp_path: Path, rules: str, flags: str, settings: str, lost: str
) -> None:
    config = tmp_path / "daemon.json"
    config.write_text(settings)
    # The shell itself plays the daemon, so its arguments are the daemon's flags.
    script = f"{read_functions()}\nsystemctl() {{ echo MainPID=$$; echo SubState=running; }}\n{DOCKER_RULES.function}\n"

    with temporary_namespace("docker") as host:
        host.sh(rules)
        assert host.sh(f"sh -s -- {flags} --config-file {config}", script).split() == lost.split()
