"""The checks of `mesosctl verify` for services that seem to run, but cannot do their work."""

from testinfra.host import Host

from mesosctl.inspection.probes.host_faults import DOCKER_RULES, RESTART_LOOPS
from mesosctl.model import Host as Node
from mesosctl.model import Role
from mesosctl.verify.checks import check
from mesosctl.verify.services import assert_no_fault

TITLE = "Services"


@check()
def test_no_restart_loop(host: Host, node: Node) -> None:
    """None of the cluster's services is restarting in a loop"""
    assert_no_fault(host, node.name, RESTART_LOOPS)


@check(Role.AGENT)
def test_docker_has_its_packet_rules(host: Host, node: Node) -> None:
    """If Docker runs, none of the packet rules that its settings imply has vanished"""
    assert_no_fault(host, node.name, DOCKER_RULES)
