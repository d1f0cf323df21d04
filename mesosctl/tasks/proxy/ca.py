"""Makes the hosts trust the certificate authority (CA) of a proxy that intercepts TLS.

The CA goes into the system's trust store, which apt, dnf, curl, wget, git, Docker, Python and the distribution's Java
all read. `ca.sh` has the shell functions. Each certificate gets a file of its own, called an anchor, because Debian's
tools read only the first certificate in a file.
"""

import hashlib
from shlex import quote

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Resource
from mesosctl.tasks.monitoring import alertmanager

SYSTEM_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem "
    "/etc/pki/tls/certs/ca-bundle.crt"
)
"""The files in which a system may keep all its trusted CAs, as shell words. A host has only some of them."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the shell commands that put the inventory's `proxy.ca` into a host's trust store.

    The commands also remove certificates that mesosctl has added earlier, and that the inventory no longer lists. The
    result is empty if there is nothing to add or to remove.
    """
    if not (cluster.proxy.authorities or facts.has_proxy_ca):
        return []

    anchors = {_anchor_name(pem): pem for pem in cluster.proxy.authorities}
    preamble = f"names={quote(' '.join(anchors))}\n{read_compact_script('tasks/proxy/ca.sh')}"
    write_anchors = "".join(f"anchor {name} {quote(pem)} && " for name, pem in anchors.items())

    # `$names` lists the anchors that should exist. `is_as_declared` tests whether mesosctl's anchors in the store match
    # that list. If not, `apply` runs: `anchor` writes one anchor, and `update_store` makes the store match the list.
    # `revert` does the same with an empty list, when mesosctl uninstalls the host. It runs only if mesosctl's state
    # directory `$S` shows that a CA was installed.
    distrust = "stop trusting the proxy's CA"
    command = FileCommand(
        name="the proxy's certificate authority" if anchors else "removal of the proxy's certificate authority",
        check=f"{preamble}is_as_declared",
        apply=f"{preamble}{write_anchors}update_store",
        revert=f"names=\n{read_compact_script('tasks/proxy/ca.sh')}update_store",
        revert_if='[ -e "$S/proxy-ca" ]',
        notify=_list_services_to_notify(cluster, host, facts),
        purpose=Purpose(Topic.ACCESS, "make all programs trust the proxy's CA" if anchors else distrust, distrust),
    )
    return [command]


def _anchor_name(pem: str) -> str:
    return f"mesosctl-proxy-{hashlib.sha256(pem.encode()).hexdigest()[:16]}"


def _list_services_to_notify(cluster: Cluster, host: Host, facts: Facts) -> tuple[str, ...]:
    """Return the services that must be restarted after the trust store changes.

    The list may also have "apt-lists", which is not a service. It makes apt fetch its package index again.
    """
    readers = ["apt-lists"] if facts.package_manager == "apt" else []

    # These services may read the trust store only once, and would not see the new CA without a restart.
    if cluster.proxy.tools.docker and host.has(Role.AGENT):
        readers.append(facts.docker_engine.service)
    if alertmanager.runs_on(cluster, host):
        readers.append(alertmanager.SERVICE)
    return tuple(readers)
