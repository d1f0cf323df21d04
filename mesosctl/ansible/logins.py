"""Translates Ansible's login options for a host into the host's `ssh` settings in a mesosctl inventory.

Ansible takes each option from a host variable. The port, for example, comes from `ansible_ssh_port` or `ansible_port`.
If no variable sets the option, Ansible's configuration and command line apply (see `mesosctl.ansible.configured`).

Both mesosctl's Ansible roles and the export to an inventory file use this module, because their results must agree. The
cluster stores each host's SSH user, port, address and bastion. Those stored values should not change when a user
switches between a playbook and the exported inventory.
"""

import functools
import getopt
import getpass
import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError
from mesosctl.settings import formats
from mesosctl.settings.kinds import Wrong
from mesosctl.transport.configuration.ssh_config import SshConfiguration

VARIABLES_BY_OPTION = {
    "connection": ("ansible_connection",),
    "host": ("ansible_ssh_host", "ansible_host"),
    "remote_user": ("ansible_ssh_user", "ansible_user"),
    "port": ("ansible_ssh_port", "ansible_port"),
    "private_key_file": ("ansible_ssh_private_key_file", "ansible_private_key_file"),
    "password": ("ansible_ssh_password", "ansible_ssh_pass", "ansible_password"),
    "ssh_args": ("ansible_ssh_args",),
    "ssh_common_args": ("ansible_ssh_common_args",),
    "ssh_extra_args": ("ansible_ssh_extra_args",),
    "become_method": ("ansible_become_method",),
    "become_pass": ("ansible_sudo_pass", "ansible_become_pass", "ansible_become_password"),
}
"""The variables that can set each of Ansible's options, in order of precedence."""
SSH_ARGUMENT_OPTIONS = ("ssh_args", "ssh_common_args", "ssh_extra_args")
"""The options of Ansible that hold extra arguments for the command `ssh`."""
SSH_CONNECTION_PLUGINS = ("ssh", "smart", "paramiko", "paramiko_ssh")

SSH_FLAGS = "46AaCfGgKkMNnqsTtVvXxYyB:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:"
"""The flags of ssh(1), in the notation of getopt."""
KEYWORDS_BY_FLAG = {"-l": "user", "-p": "port", "-i": "identityfile", "-J": "proxyjump"}
"""For each of these flags of ssh, the keyword of ssh_config(5) that has the same meaning."""


class Login:
    """How Ansible logs in to one host.

    `name` and `variables` are the host's name and variables in Ansible. `configured` has the options from Ansible's
    configuration and command line, which apply unless a variable overrides them.
    """

    def __init__(self, name: str, variables: Mapping[str, Any], configured: Mapping[str, str]) -> None:
        self._variables = variables
        self._configured = configured
        self.destination = self.option("host") or name
        self._arguments = _parse_ssh_arguments(" ".join(self.option(option) for option in SSH_ARGUMENT_OPTIONS))

    def option(self, name: str) -> str:
        """Return the value of one of Ansible's options for this host, or "" if the option is not set."""
        values = (self._get_variable(variable) for variable in VARIABLES_BY_OPTION[name])
        return str(next(filter(None, values), self._configured.get(name, "")))

    @property
    def is_over_ssh(self) -> bool:
        return (self.option("connection") or "ssh").rpartition(".")[2] in SSH_CONNECTION_PLUGINS

    def get_route_settings(self, address: str, cluster_ssh: Mapping[str, Any]) -> dict[str, Any]:
        """Return the host's `ssh` settings that do not depend on who runs mesosctl, unlike key files or passwords.

        These settings are `user` and `port`, and if needed also `address` and `jump` (the bastions).

        The parameter `address` is the host's address in the cluster. The setting `address` is only needed if SSH
        connects to a different address. `cluster_ssh` is the Ansible variable `mesosctl_cluster.ssh`, which has the
        settings for all hosts.
        """
        if not self.is_over_ssh:
            user = self._variables.get("ansible_user") or cluster_ssh.get("user", "root")
            return {"user": user, "port": self._variables.get("ansible_port") or cluster_ssh.get("port", 22)}

        port = self.option("port") or self._arguments.get("port") or str(cluster_ssh.get("port", 22))
        user = (
            self.option("remote_user") or self._arguments.get("user") or cluster_ssh.get("user") or self._default_user()
        )
        settings = {"user": user, "port": int(port) if port.isdecimal() else port}
        if self.destination != address:
            settings["address"] = self.destination
        if self.jump and "jump" not in cluster_ssh:
            settings["jump"] = self.jump
        return settings

    def get_file_settings(self) -> dict[str, str]:
        """Return the `ssh` settings that refer to files on the operator's machine: `key` and `config`."""
        key = self.option("private_key_file") or self._arguments.get("identityfile")
        files = {"key": key, "config": self._arguments.get("-F")}
        return {name: _make_absolute(path) for name, path in files.items() if path and path != "none"}

    @property
    def jump(self) -> str:
        """The host's bastions, in the format of the setting `ssh.jump`.

        The value is "" if there are no bastions, or if the format cannot express them.
        """
        jump = self._arguments.get("proxyjump") or _extract_bastion(self._arguments.get("proxycommand", ""))
        try:
            return "" if jump == "none" else formats.parse_jump(jump)
        except Wrong:
            return ""

    def explain_login_problem(self, ssh: Mapping[str, Any]) -> str:
        """Return a message if the exported settings `ssh` will not let mesosctl log in, and otherwise "".

        The message gives the reason, and says what the user must add.
        """
        if not self.is_over_ssh:
            return "Ansible does not use SSH, but mesosctl does: put the SSH user and key into mesosctl_cluster.ssh"

        is_indirect = any(self._arguments.get(keyword, "none") != "none" for keyword in ("proxyjump", "proxycommand"))
        if is_indirect and not (ssh.get("jump") or ssh.get("config")):
            return (
                "the ProxyCommand or ProxyJump in Ansible's arguments was not exported: set mesosctl_cluster.ssh.jump, "
                "or move it to ~/.ssh/config"
            )

        method = self.option("become_method").rpartition(".")[2] or "sudo"
        if ssh.get("sudo") and method != "sudo":
            return f"Ansible becomes root with {method}, but mesosctl needs sudo or a login as root"
        return ""

    def _get_variable(self, name: str) -> object:
        """Return the value of a host variable, or None if the variable is not set or cannot be evaluated."""
        try:
            return self._variables.get(name)
        # The value may be a template that refers to a play's variables. Ansible provides play variables only for the
        # task's own host, so the evaluation can fail for other hosts.
        except Exception:
            return None

    def _default_user(self) -> str:
        """Return the user that ssh logs in as by default: the user in ssh_config, or else the local user."""
        configuration = _load_ssh_config(self._arguments.get("-F", "~/.ssh/config"))
        return (configuration and configuration.find_settings(self.destination).user) or getpass.getuser()


@functools.cache  # most hosts have the same arguments
def _parse_ssh_arguments(arguments: str) -> dict[str, str]:
    """Parse the command line of ssh into a dict. As in ssh, the first value of a repeated argument counts.

    For example, `-p 22 -o User=me -F file host` gives `{"port": "22", "user": "me", "-F": "file", "": "host"}`.

    An argument `-o KEYWORD=VALUE` is stored under the keyword in lower case. A flag from `KEYWORDS_BY_FLAG` is stored
    under its equivalent keyword. Any other flag is stored under the flag itself. The remaining words, such as the host,
    are stored under "".

    The result is empty if the arguments are invalid.
    """
    try:
        flags, operands = getopt.gnu_getopt(shlex.split(arguments), SSH_FLAGS)
    except ValueError, getopt.GetoptError:
        return {}  # ssh itself will report the error

    parsed = {"": " ".join(operands)}
    for flag, value in flags:
        if flag == "-o" and (option := re.fullmatch(r"\s*(\w+)[\s=]+(.*)", value)):
            parsed.setdefault(option[1].lower(), option[2].strip().removeprefix('"').removesuffix('"'))
        else:
            parsed.setdefault(KEYWORDS_BY_FLAG.get(flag, flag), value)
    return parsed


def _extract_bastion(proxy_command: str) -> str:
    """Return the bastion of a ProxyCommand `ssh -W %h:%p BASTION`, or "" for any other command.

    Ansible's manual recommends this form of ProxyCommand.
    """
    program, _, arguments = proxy_command.partition(" ")
    parsed = _parse_ssh_arguments(arguments)
    is_forwarding = Path(program).name == "ssh" and parsed.get("-W") in ("%h:%p", "[%h]:%p")
    # The result has the form `user@host:port`, so it cannot express the following options. If the command uses any of
    # them, report no bastion instead of an incomplete one.
    has_other_options = any(keyword in parsed for keyword in ("identityfile", "proxyjump", "proxycommand", "-F"))
    if not is_forwarding or has_other_options:
        return ""

    user = f"{parsed['user']}@" if "user" in parsed else ""
    port = f":{parsed['port']}" if "port" in parsed else ""
    return f"{user}{parsed['']}{port}"


@functools.cache
def _load_ssh_config(path: str) -> SshConfiguration | None:
    try:
        return SshConfiguration(Path(path).expanduser())
    except MesosctlError:
        # ssh, too, works without ~/.ssh/config. Any other problem with the file is left for ssh to report.
        return None


def _make_absolute(path: str) -> str:
    """Make a path absolute, unless it begins with `~`.

    A relative path cannot be copied into a mesosctl inventory. Ansible resolves it from the working directory, but
    mesosctl would resolve it from the inventory's folder.
    """
    return path if path.startswith("~") else str(Path(path).absolute())
