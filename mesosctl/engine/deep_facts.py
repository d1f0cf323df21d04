"""Builds the shell code for the "deep" facts about a host, which `mesosctl check` gathers before an installation.

The ordinary facts describe only the host itself. The deep facts also cover the host's network, and come from two
scripts. `deep_facts.sh` resolves the names of other hosts, and tries to connect to their ports. In that script, such a
connection attempt is called a "knock". `prerequisites.sh` tests the host's size, and the folders in which services
will keep data. `render_script` returns the text of a script, preceded by assignments of shell variables.

The code is appended to the shell program that gathers the ordinary facts.
"""

from collections.abc import Iterable

from mesosctl.engine.scripts import render_script
from mesosctl.facts import root_login
from mesosctl.facts.docker import get_declared_root
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.addresses import is_address
from mesosctl.tasks import components, ports
from mesosctl.tasks.common import is_named_after_ssh_only_address
from mesosctl.tasks.mesos import interpreter
from mesosctl.templates.filters import sh


def build_program(cluster: Cluster, host: Host, *, prerequisites: bool = True) -> str:
    """Return the shell code that tests the host's name lookups, its connections to other hosts, and root's SSH login.

    With `prerequisites`, the code also tests Python and disk space. The code must run after facts/host.sh, which
    gathers the ordinary facts.
    """
    connections = list(ports.list_outgoing_connections(cluster, host))
    hosts = (host, *(other for other, _ in connections))
    # The inventory may name a host by an address that works only for SSH from this machine, such as a public address.
    # The other hosts never use such a name, so do not test whether they can resolve it.
    names = [peer.name for peer in hosts if not is_named_after_ssh_only_address(peer)]
    variables = {
        "names": " ".join(name for name in dict.fromkeys(names) if not is_address(name)),
        "knocks": "\n".join(f"{other.address} {port.number}" for other, port in connections),
    }

    program = render_script("engine/deep_facts.sh", variables) + _build_root_login_query(cluster)
    if prerequisites:
        program += _build_prerequisites_query(cluster, host)
    # The lookups and connection attempts run in the background.
    return program + "wait\n"


def build_knock_program(targets: Iterable[tuple[str, int]]) -> str:
    """Return a program that only tries to connect to these addresses and ports, without resolving any name."""
    knocks = "\n".join(f"{address} {port}" for address, port in targets)
    return render_script("engine/deep_facts.sh", {"names": "", "knocks": knocks}) + "wait\n"


def _build_root_login_query(cluster: Cluster) -> str:
    """Return shell code that asks the host's sshd whether root may log in from a Mesos master.

    Only the first master's address is tested, because each query makes sshd load all host keys.
    """
    masters = cluster.with_role(Role.MASTER)
    if not masters:
        return ""
    report_lines = 'while read -r _line; do tell root_login "$_line"; done'
    return f"master={sh(masters[0].ip)}\n{root_login.SSHD_SETTINGS_COMMAND} | {report_lines}\n"


def _build_prerequisites_query(cluster: Cluster, host: Host) -> str:
    """Return shell code that checks the host's Python and its free disk space."""
    variables = {
        "data_folders": "\n".join(list_data_folders(cluster, host)),
        "docker": "1" if host.has(Role.AGENT) else "",
        "docker_root": get_declared_root(cluster, host),
    }

    return (
        interpreter.build_python_check()
        + render_script("engine/free_space.sh", {})
        + render_script("facts/forward_chains.sh", {})
        + render_script("engine/prerequisites.sh", variables)
    )


def list_data_folders(cluster: Cluster, host: Host) -> list[str]:
    """Return the directories in which a host's services keep their data and logs, and mesosctl's own directory."""
    folders = ["/var/lib/mesosctl"]
    for component in components.list_components(host):
        folders += component.folders(cluster, host).all
    return list(dict.fromkeys(folders))
