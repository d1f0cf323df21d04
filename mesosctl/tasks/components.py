"""Lists the services that mesosctl manages, each described by a `Component`.

`COMPONENTS` is in the order in which the services start. They stop in the opposite order.
"""

from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.component import Component
from mesosctl.tasks.ingress.component import COMPONENT as INGRESS
from mesosctl.tasks.marathon.component import COMPONENT as MARATHON
from mesosctl.tasks.mesos.agent import COMPONENT as AGENT
from mesosctl.tasks.mesos.master import COMPONENT as MASTER
from mesosctl.tasks.monitoring.component import COMPONENT as MONITORING
from mesosctl.tasks.names.component import COMPONENT as NAMES
from mesosctl.tasks.ports import Port, list_role_ports
from mesosctl.tasks.zookeeper.component import COMPONENT as ZOOKEEPER

COMPONENTS: tuple[Component, ...] = (ZOOKEEPER, MASTER, NAMES, AGENT, MARATHON, INGRESS, MONITORING)


def find_open_ports(cluster: Cluster) -> dict[str, list[Port]]:
    """Return the ports that accept changes without a password.

    They are grouped by what anyone could do through them, such as "run commands as root".
    """
    ports: dict[str, list[Port]] = {}
    for component in COMPONENTS:
        for host in cluster.with_role(component.role):
            if possible_action := component.describe_open_access(cluster, host):
                client_port = list_role_ports(cluster, component.role)[0]
                ports.setdefault(possible_action, []).append(client_port)
                break
    return ports


def list_components(host: Host) -> tuple[Component, ...]:
    """Return the components that run on a host."""
    return tuple(component for component in COMPONENTS if host.has(component.role))


def list_removal_modules(host: Host) -> list[str]:
    """Return the names of the modules that Ansible must run to remove unwanted services from a host.

    A service is unwanted if the host does not have its role. Some modules serve several components. Such a module is
    left out if it also belongs to a component that the host does have, because Ansible has then run it already.
    """
    modules_by_role = {component.role: component.removal_modules for component in COMPONENTS}
    already_applied = {name for component in list_components(host) for name in component.removal_modules}
    return list(dict.fromkeys(name for role in Role for name in modules_by_role[role] if name not in already_applied))
