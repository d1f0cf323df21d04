"""An inventory of mesosctl in the form in which Ansible reads the output of an inventory script.

Groups are the roles. Hosts have Ansible's connection variables: user, port, key, bastions, sudo, and accept only the
host keys that mesosctl trusts. Secrets stay references: Ansible looks them up when it needs them. Format: "Developing
dynamic inventory" in Ansible's documentation.
"""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError
from mesosctl.model import GIVEN_ROLES, DeclaredCluster, Host, Secret
from mesosctl.model.known_hosts import known_name
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.settings.references import resolve
from mesosctl.tasks.components import COMPONENTS
from mesosctl.transport.endpoint import DEFAULT_KEYS, Endpoints, SshEndpoint, destination
from mesosctl.transport.host_keys import TrustedKeys

GROUPS = {component.role: component.group for component in COMPONENTS if component.role in GIVEN_ROLES}
"""Named as the Ansible roles are."""


class AnsibleInventory:
    """The dynamic inventory of a cluster."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        self._cluster = cluster
        self._state = ClusterState(cluster.state_dir)
        self._endpoints = Endpoints(cluster)
        self.known_hosts = cluster.state_dir / "ansible_known_hosts"
        """The file that must hold `known_hosts_lines`."""

    def document(self) -> dict[str, Any]:
        """The document that `--list` prints. Raises MesosctlError."""
        cluster = self._cluster
        groups: dict[str, Any] = {
            name: {"hosts": [host.name for host in cluster.with_role(role)]} for role, name in GROUPS.items()
        }
        return {
            "all": {
                "children": [*GROUPS.values(), "ungrouped"],
                "vars": {"mesosctl_inventory": str(cluster.path.absolute())},
            },
            "ungrouped": {"hosts": [host.name for host in cluster.hosts if not host.roles]},
            **groups,
            "_meta": {"hostvars": {host.name: self.variables(host) for host in cluster.hosts}},
        }

    def variables(self, host: Host) -> dict[str, Any]:
        """A host's connection variables. Raises MesosctlError."""
        ssh, endpoint = host.ssh, self._endpoints.of(host)
        host_variables: dict[str, Any] = {
            "ansible_host": destination(host)[0],
            "ansible_port": endpoint.port,
            "ansible_user": endpoint.user,
            "ansible_ssh_common_args": shlex.join(self._options(host, endpoint)),
        }
        own_key = self._state.operator_key
        if key := ssh.key or (own_key if own_key.exists() else None):
            host_variables["ansible_ssh_private_key_file"] = str(key)
        if ssh.password:
            host_variables["ansible_password"] = _lookup(self._cluster, ssh.password)
        if ssh.sudo or endpoint.user != "root":
            host_variables["ansible_become"] = True
        if ssh.sudo_password:
            host_variables["ansible_become_password"] = _lookup(self._cluster, ssh.sudo_password)
        return host_variables

    def ssh_command(self, host: Host) -> list[str]:
        """The command line of OpenSSH that logs in to a host. `known_hosts` must be written. Raises MesosctlError."""
        endpoint = self._endpoints.of(host)
        key = host.ssh.key or (self._state.operator_key if self._state.operator_key.exists() else None)
        options = [*self._options(host, endpoint), *(["-i", str(key)] if key else [])]
        return ["ssh", *options, "-l", endpoint.user, "-p", str(endpoint.port), destination(host)[0]]

    def write_known_hosts(self) -> None:
        """Write the file `known_hosts`. Raises MesosctlError."""
        with state_folder(self._state):
            write_private(self.known_hosts, self.known_hosts_lines())

    def known_hosts_lines(self) -> str:
        """The trusted keys of all hosts and bastions, in OpenSSH's format. Raises MesosctlError."""
        trusted = TrustedKeys(self._state.known_hosts)
        lines: dict[str, None] = {}
        for host in self._cluster.hosts:
            endpoint: SshEndpoint | None = self._endpoints.of(host)
            while endpoint:
                name, stored = known_name(endpoint.address, endpoint.port), trusted.stored(endpoint)
                if endpoint.host_key_alias:
                    name += f",{endpoint.host_key_alias.lower()}"
                lines |= dict.fromkeys(f"{name} {key.text}\n" for key in stored.keys)
                lines |= dict.fromkeys(f"@cert-authority {name} {key.text}\n" for key in stored.authorities)
                lines |= dict.fromkeys(f"@revoked {name} {key.text}\n" for key in stored.revoked)
                endpoint = endpoint.jump
        return "".join(lines)

    def _options(self, host: Host, endpoint: SshEndpoint) -> list[str]:
        """The options of ssh for a host."""
        options = self._common(host)
        if not endpoint.identities:
            options += [word for key in _default_keys() for word in ("-o", f'IdentityFile="{key}"')]
        if endpoint.jump:
            options += ["-o", f"ProxyCommand={self._forward(host, endpoint.jump)}"]
        elif host.ssh.jump:
            options += ["-o", "ProxyJump=none"]
        return options

    def _common(self, host: Host) -> list[str]:
        options = [f"UserKnownHostsFile={self.known_hosts}", "GlobalKnownHostsFile=/dev/null"]
        words = [word for option in (*options, "StrictHostKeyChecking=yes") for word in ("-o", option)]
        return [*words, *(["-F", str(host.ssh.config)] if host.ssh.config else [])]

    def _forward(self, host: Host, bastion: SshEndpoint) -> str:
        """A ProxyCommand through a bastion. ProxyJump would not pass on the host's key or the trusted keys."""
        before = (bastion.proxy_command or "none").replace("%", "%%")
        if bastion.jump:
            before = self._forward(host, bastion.jump)
        own_key = self._state.operator_key
        keys = [identity.path for identity in bastion.identities]
        if not keys and own_key.exists():
            keys = [own_key, *_default_keys()]
        options = [
            "BatchMode=yes",
            f"ProxyCommand={before}",
            *(f'CertificateFile="{path}"' for path in bastion.certificates),
            *([f'IdentityAgent="{bastion.agent}"'] if bastion.agent else []),
        ]
        words = [*self._common(host), *(word for option in options for word in ("-o", option))]
        words += [word for key in keys for word in ("-i", str(key))]
        words += ["-l", bastion.user, "-p", str(bastion.port), bastion.address]
        return f"ssh -W '[%h]:%p' {shlex.join(words).replace('%', '%%')}"


def _default_keys() -> list[Path]:
    """Naming the cluster's key turns these off, but a bastion or a new host accepts no other."""
    return [key for name in DEFAULT_KEYS if (key := Path("~/.ssh", name).expanduser()).exists()]


def _lookup(cluster: DeclaredCluster, secret: Secret) -> str:
    """A lookup with which Ansible reads a secret itself. Raises MesosctlError if it is written in the inventory."""
    scheme, _, rest = secret.reference.partition(":")
    if scheme == "env":
        return f"{{{{ lookup('ansible.builtin.env', {rest!r}) }}}}"
    if scheme == "file":
        path = resolve(rest, cluster.path.absolute().parent)
        return f"{{{{ lookup('ansible.builtin.file', {str(path)!r}) }}}}"
    raise MesosctlError(
        "the inventory contains a password in plain text, which everyone who lists Ansible's inventory would see",
        fix="make it a reference: env:NAME or file:PATH",
    )
