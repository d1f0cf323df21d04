"""Checks an inventory for port conflicts: between two services of a host, and between a service and tasks.

Problems are not raised. They are reported to the `SettingsReader` with the path of the key at fault, such as
`("marathon", "port")`, so that the message can show the key's line.
"""

import re
from dataclasses import replace

from mesosctl.errors import Severity
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.tasks.ports import ZOOKEEPER_PORT_SETTINGS, Port, is_port, list_listening_ports


def check_ports(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report invalid ports in `zookeeper.settings`, and all port conflicts on the hosts.

    Two services with the same port are reported once, with the hosts on which they clash.
    """
    for name in ZOOKEEPER_PORT_SETTINGS:
        value = cluster.zookeeper.settings.get(name)
        if value is not None and not is_port(value):
            path = ("zookeeper", "settings", name)
            reader.report_at_path(path, f"`{name}` is not a port", expected="a whole number from 1 to 65535")

    clashes: dict[tuple[Port, Port], list[str]] = {}
    for host in cluster.hosts:
        ports_by_number: dict[int, Port] = {}
        for port in list_listening_ports(cluster, host):
            # A port's `path` is the key that sets it. The SSH port may be set for this host or for all hosts.
            if port.program == "sshd":
                port = replace(port, path=locate_ssh_setting(host, "port", reader))
            first = ports_by_number.setdefault(port.number, port)
            if first is not port:
                clashes.setdefault((first, port), []).append(host.name)
        _check_offered_ports(cluster, host, ports_by_number, reader)

    for (first, second), host_names in clashes.items():
        # A port that has its default value has no line in the inventory. So prefer to report the key that the inventory
        # sets.
        is_only_first_set = not reader.has_value(second.path) and reader.has_value(first.path)
        culprit = first if is_only_first_set else second
        shown_hosts = ", ".join(host_names[:3]) + (f" and {len(host_names) - 3} more" if len(host_names) > 3 else "")
        reader.report_at_path(
            culprit.path,
            f"{first.what} and {second.what} would both use port {first.number} on {shown_hosts}",
            involved=(first.path, second.path, *(("hosts", name, "roles") for name in host_names)),
            expected=f"different ports in {'.'.join(first.path)} and {'.'.join(second.path)}",
        )


def locate_ssh_setting(host: Host, key: str, reader: SettingsReader) -> KeyPath:
    """Return the path of the key that decides an SSH setting of a host.

    That is the key in the host's own `ssh` section if it is set there, and otherwise the key in the top-level `ssh`.
    """
    host_path = ("hosts", host.name, "ssh", key)
    return host_path if reader.has_value(host_path) else ("ssh", key)


def _check_offered_ports(cluster: DeclaredCluster, host: Host, taken: dict[int, Port], reader: SettingsReader) -> None:
    """Warn if an agent offers its tasks a port on which one of the host's services listens."""
    if not host.has(Role.AGENT):
        return
    # This is the key that sets the agent's `ports` resource for this host.
    path = host.origin("resources", "ports")
    text = cluster.agent(host).resources.get("ports", "")
    ranges = [(int(low), int(high)) for low, high in re.findall(r"(\d+)-(\d+)", text)]
    for number, port in sorted(taken.items()):
        if any(low <= number <= high for low, high in ranges):
            message = f"the ports offered to tasks include {number}, on which {port.what} listens"
            reader.report_at_path(path, message, involved=(port.path,), severity=Severity.WARNING)
