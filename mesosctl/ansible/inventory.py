"""Converts a mesosctl inventory into a dynamic inventory for Ansible, and into command lines for OpenSSH.

Each role in the cluster becomes an Ansible group. Each host gets Ansible's connection variables for user, port, key,
bastions and sudo. The host also gets SSH options that accept only the host keys that mesosctl trusts. `mesosctl ssh`
uses the same options.

The output contains no secrets. In their place are lookup expressions, so Ansible reads a secret only when it is needed.

The format is described under "Developing dynamic inventory" in Ansible's documentation.
"""

import getopt
import os
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError
from mesosctl.model import LISTED_ROLES, DeclaredCluster, Host, Secret
from mesosctl.model.known_hosts import format_known_hosts_name
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.tasks.components import COMPONENTS
from mesosctl.transport.configuration.endpoint import DEFAULT_KEYS, Endpoints, SshEndpoint, get_ssh_destination
from mesosctl.transport.trust.host_keys import TrustedKeys
lazy from mesosctl.transport.openssh.client import find_users_connection

GROUPS = {component.role: component.group for component in COMPONENTS if component.role in LISTED_ROLES}
"""The Ansible group for each role that a host can have in the cluster, such as master or agent.

Each group is named after the Ansible role that installs the software on the group's hosts.
"""
NO_REMOTE_COMMAND = ("-o", "RemoteCommand=none")
"""ssh refuses to run a command while ssh_config has a RemoteCommand for the host."""
SSH_FLAGS = "1246AaCfGgKkMNnqsTtVvXxYyB:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:"
"""The options of ssh(1), in the notation of getopt."""


class AnsibleInventory:
    """The dynamic inventory of a cluster."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        self._cluster = cluster
        self._state = ClusterState(cluster.state_dir)
        self._endpoints = Endpoints(cluster)
        self.known_hosts = cluster.state_dir / "ansible_known_hosts"
        """The path of the file with the trusted host keys. `write_known_hosts` creates the file."""

    def document(self) -> dict[str, Any]:
        """Return the JSON document that an inventory script prints for `--list`. Raises MesosctlError."""
        cluster = self._cluster
        groups: dict[str, Any] = {
            name: {"hosts": [host.name for host in cluster.with_role(role)]} for role, name in GROUPS.items()
        }
        return {
            "all": {
                "children": [*GROUPS.values(), "ungrouped"],
                "vars": {"mesosctl_inventory": _mark_as_text(str(cluster.path.absolute()))},
            },
            "ungrouped": {"hosts": [host.name for host in cluster.hosts if not host.roles]},
            **groups,
            "_meta": {"hostvars": {host.name: self.build_host_variables(host) for host in cluster.hosts}},
        }

    def build_host_variables(self, host: Host) -> dict[str, Any]:
        """Return a host's connection variables for Ansible.

        Raises MesosctlError if, for example, a password is written in the inventory in plain text.
        """
        ssh, endpoint = host.ssh, self._endpoints.resolve(host)
        host_variables: dict[str, Any] = {
            "ansible_host": get_ssh_destination(host)[0],
            "ansible_port": endpoint.port,
            "ansible_user": endpoint.user,
            "ansible_ssh_common_args": shlex.join(
                [
                    *NO_REMOTE_COMMAND,
                    *self._build_ssh_options(host, endpoint, may_prompt=False),
                    *_build_control_options(endpoint),
                ]
            ),
        }

        # Without a key in the inventory, use `operator_key`, the SSH key that mesosctl has generated for this cluster.
        operator_key = self._state.operator_key
        if key := ssh.key or (operator_key if operator_key.exists() else None):
            host_variables["ansible_ssh_private_key_file"] = str(key)
        host_variables = {name: _mark_as_text(value) for name, value in host_variables.items()}

        if ssh.password:
            host_variables["ansible_password"] = _build_secret_lookup(ssh.password)

        if ssh.sudo or endpoint.user != "root":
            host_variables["ansible_become"] = True
        if ssh.sudo_password:
            host_variables["ansible_become_password"] = _build_secret_lookup(ssh.sudo_password)
        return host_variables

    def ssh_command(self, host: Host, *arguments: str) -> list[str]:
        """Return the OpenSSH command that logs in to a host. Call `write_known_hosts` before running it.

        `arguments` has further options of ssh, and then a command for the host. Raises MesosctlError.
        """
        endpoint = self._endpoints.resolve(host)
        key = host.ssh.key or (self._state.operator_key if self._state.operator_key.exists() else None)
        options = [*self._build_ssh_options(host, endpoint, may_prompt=True), *(["-i", str(key)] if key else [])]
        if _has_command(arguments):
            options += NO_REMOTE_COMMAND
        options += ["-l", endpoint.user, "-p", str(endpoint.port)]
        return ["ssh", *options, get_ssh_destination(host)[0], *arguments]

    def write_known_hosts(self) -> None:
        """Write the file `known_hosts`. Raises MesosctlError."""
        with lock_state_folder(self._state):
            write_private(self.known_hosts, self.known_hosts_lines())

    def known_hosts_lines(self) -> str:
        """Return the trusted keys of all hosts and bastions as the text of a known_hosts file. Raises MesosctlError."""
        trusted = TrustedKeys(self._state.known_hosts)
        # A dict serves as a set that keeps the order.
        lines: dict[str, None] = {}

        for host in self._cluster.hosts:
            for endpoint in self._endpoints.resolve(host).iter_hops():
                name, stored = format_known_hosts_name(endpoint.address, endpoint.port), trusted.look_up(endpoint)
                if endpoint.host_key_alias:
                    name += f",{endpoint.host_key_alias.lower()}"
                lines |= dict.fromkeys(f"{name} {key.text}\n" for key in stored.keys)
                lines |= dict.fromkeys(f"@cert-authority {name} {key.text}\n" for key in stored.authorities)
                lines |= dict.fromkeys(f"@revoked {name} {key.text}\n" for key in stored.revoked)
        return "".join(lines)

    def _build_ssh_options(self, host: Host, endpoint: SshEndpoint, *, may_prompt: bool) -> list[str]:
        """Return the ssh options for a host: the options for every hop, the default login keys, and the bastions.

        `may_prompt` allows the bastions to ask for a password or a one-time code.
        """
        options = self._build_common_options(endpoint)
        if not endpoint.identities:
            options += [word for key in _find_default_keys() for word in ("-o", f'IdentityFile="{key}"')]
        if endpoint.jump:
            options += ["-o", f"ProxyCommand={self._build_proxy_command(endpoint.jump, may_prompt=may_prompt)}"]
        elif host.ssh.jump:
            # The inventory has a `jump` setting for this host, but the setting names no bastion. That means "connect
            # directly", so turn off any bastion that ssh_config sets for this host.
            options += ["-o", "ProxyJump=none"]
        return options

    def _build_common_options(self, hop: SshEndpoint) -> list[str]:
        """Return the options for every hop: accept only trusted host keys, and read the right ssh_config."""
        options = [f"UserKnownHostsFile={self.known_hosts}", "GlobalKnownHostsFile=/dev/null"]
        words = [word for option in (*options, "StrictHostKeyChecking=yes") for word in ("-o", option)]
        return [*words, *(["-F", str(hop.config_file)] if hop.config_file else [])]

    def _build_proxy_command(self, bastion: SshEndpoint, *, may_prompt: bool) -> str:
        """Return a ProxyCommand that connects through a bastion, and through any further bastions on the way to it.

        ProxyJump cannot be used, because ssh would not apply our options to the bastion. Those options select the login
        key and the trusted host keys.

        The command for an earlier bastion is nested inside the command for the next bastion. ssh expands `%` in a
        ProxyCommand, so each `%` is doubled once for every level of nesting.
        """
        inner_command = (bastion.proxy_command or "none").replace("%", "%%")
        if bastion.jump:
            inner_command = self._build_proxy_command(bastion.jump, may_prompt=may_prompt)

        operator_key = self._state.operator_key
        keys = [identity.path for identity in bastion.identities]
        if not keys and operator_key.exists():
            keys = [operator_key, *_find_default_keys()]

        options = [
            *([] if may_prompt else ["BatchMode=yes"]),
            f"ProxyCommand={inner_command}",
            *(f'CertificateFile="{path}"' for path in bastion.certificates),
            *([f'IdentityAgent="{bastion.agent}"'] if bastion.agent else []),
        ]
        words = [*self._build_common_options(bastion), *(word for option in options for word in ("-o", option))]
        words += [word for key in keys for word in ("-i", str(key))]
        # The bastion's block in ssh_config, with its ControlPath or its Kerberos settings, applies only to its alias.
        words += ["-l", bastion.user, "-p", str(bastion.port), bastion.destination]
        return f"ssh -W '[%h]:%p' {shlex.join(words).replace('%', '%%')}"


def _has_command(ssh_arguments: Sequence[str]) -> bool:
    try:
        _options, command = getopt.getopt(list(ssh_arguments), SSH_FLAGS)
    except getopt.GetoptError:
        return False  # ssh reports the wrong option
    return bool(command)


def _build_control_options(endpoint: SshEndpoint) -> list[str]:
    """Return the option with which Ansible reuses the operator's control connection to a host, if one is open.

    Ansible would otherwise override ControlPath, and it cannot log in by itself where a one-time code is needed.
    """
    if not endpoint.control_path or not os.path.exists(endpoint.control_path):
        return []

    if not find_users_connection(endpoint):
        return []
    return ["-o", f'ControlPath="{str(endpoint.control_path).replace("%", "%%")}"']


def _find_default_keys() -> list[Path]:
    """Return those of OpenSSH's default key files that exist, such as ~/.ssh/id_rsa.

    mesosctl passes the cluster's own key to ssh explicitly, which stops ssh from trying the default keys. But a bastion
    or a new host does not accept the cluster's key. So the default keys must be passed explicitly too.
    """
    return [key for name in DEFAULT_KEYS if (key := Path("~/.ssh", name).expanduser()).exists()]


def _mark_as_text(value: object) -> object:
    """Return a variable's value in a form that Ansible will not evaluate as a Jinja template."""
    looks_like_template = isinstance(value, str) and any(start in value for start in ("{{", "{%", "{#"))
    return {"__ansible_unsafe": value} if looks_like_template else value


def _build_secret_lookup(secret: Secret) -> str:
    """Return an Ansible lookup expression that reads a secret from an environment variable or a file.

    The inventory refers to the secret as `env:NAME` or `file:PATH`. Raises MesosctlError if the inventory contains the
    secret in plain text instead.
    """
    scheme, _, rest = secret.reference.partition(":")
    if scheme == "env":
        return f"{{{{ lookup('ansible.builtin.env', {rest!r}) }}}}"
    if secret.file:
        return f"{{{{ lookup('ansible.builtin.file', {str(secret.file)!r}) }}}}"

    raise MesosctlError(
        "the inventory contains a password in plain text, which everyone who lists Ansible's inventory would see",
        fix="make it a reference: env:NAME or file:PATH",
    )
