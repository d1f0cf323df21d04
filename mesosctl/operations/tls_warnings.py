"""Lists what a plan changes about TLS and passwords that its diff does not show, because those files are secret."""

from collections.abc import Iterator

from mesosctl.model import Role
from mesosctl.operations.base import Impact
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.hooks import CONFIGURE
from mesosctl.tasks.marathon import browser_certificate
from mesosctl.tasks.monitoring import access
from mesosctl.tasks.safety_checks import own_certificates


def list_tls_warnings(context: ClusterReader, impact: Impact) -> Iterator[str]:
    if not (cluster := impact.desired_cluster):
        return
    facts = {host.name: context.facts[host.name] for host in context.reached_hosts}

    if impact.includes("monitoring") and access.loses_protection(cluster, facts.values()):
        yield access.LOSS_WARNING
    if impact.includes(CONFIGURE):
        yield from (f"{problem}; {problem.fix}" for problem in own_certificates.find_warnings(cluster, facts))

        # A Marathon that is not installed yet has no clients.
        marathons = (facts[host.name] for host in cluster.with_role(Role.MARATHON) if host.name in facts)
        present_files = (host_facts.tls.browser_file for host_facts in marathons if host_facts.mesos.marathon)
        files = ((present, browser_certificate.format_file(cluster)) for present in present_files)
        yield from browser_certificate.describe_issuer_changes(cluster, files)
