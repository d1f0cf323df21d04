"""How mesosctl logs in to the hosts: the inventory's section `ssh`, and the cluster's own SSH keys.

A cluster has two kinds of SSH keys of its own. The control machine logs in to the hosts with an *operator key*. The
masters have the *node key*, so that scripts such as mesos-start-cluster.sh can log in from a master to all hosts.
"""

from enum import StrEnum
from pathlib import Path

from mesosctl.settings import formats as form
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, Number, one_of
from mesosctl.settings.references import LOGIN_SECRET
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen

NODE_KEY = ".ssh/id_ed25519_mesosctl"
"""The path of the private node key on a master, relative to root's home directory."""

SCRIPTS_SSH_CONFIG = ".ssh/config_mesosctl"
"""The path of the SSH client configuration that Mesos' start scripts use, relative to root's home directory."""


class SshClient(StrEnum):
    """The values of `ssh.client`."""

    AUTO = "auto"
    PARAMIKO = "paramiko"
    OPENSSH = "openssh"


@frozen(kw_only=True)
class Ssh:
    """The section `ssh`. Each host has its own instance, with that host's overrides already applied."""

    user: str = setting("root", form.LOGIN, "The user name for logging in to the hosts.", common=True)
    port: int = setting(
        22,
        form.PORT,
        "The SSH port that mesosctl connects to, such as a forwarded one. Between themselves, the hosts use the "
        "port that sshd listens on.",
    )
    address: str | None = setting(
        None,
        form.SSH_ADDRESS,
        "The address that mesosctl connects to by SSH, if it is not the host's `address`: a public address, a "
        "forwarded port or an alias.",
        example="203.0.113.10:2201",
    )
    """If this is None, SSH connects to the address by which the inventory lists the host, at `port`."""
    key: Path | None = setting(
        None,
        form.FILE,
        "Private key file; without one the SSH agent, the cluster's own key and the user's default keys are tried.",
        example="~/.ssh/id_ed25519",
        common=True,
    )
    passphrase: Secret | None = setting(
        None, LOGIN_SECRET, "Passphrase of the private key.", example="env:SSH_PASSPHRASE"
    )
    password: Secret | None = setting(
        None, LOGIN_SECRET, "Login password, used when no key is accepted.", example="env:SSH_PASSWORD"
    )
    jump: str | None = setting(
        None,
        form.JUMP,
        "Bastion to go through, or a comma-separated chain; host keys are verified there too.",
        example="ops@bastion.example.com:22",
    )
    sudo: bool = setting(
        False, BOOLEAN, "Become root with sudo, which is on by default for any user but root.", common=True
    )
    sudo_password: Secret | None = setting(
        None, LOGIN_SECRET, "Password for sudo, if it asks for one.", example="env:SUDO_PASSWORD", common=True
    )
    config: Path | None = setting(
        None,
        form.FILE,
        "OpenSSH client configuration to use; by default ~/.ssh/config, if it exists.",
        example="ssh_config",
    )
    connect_timeout: float = setting(10.0, Number(1, 600), "Seconds until a host counts as unreachable.")
    client: SshClient = setting(
        SshClient.AUTO,
        one_of(*SshClient),
        "SSH client for the host and its bastions: the built-in `paramiko`, or the system's `openssh`. `auto` uses "
        "OpenSSH where Paramiko cannot log in, and reuses your open control connections.",
    )


SSH = Section(Ssh)


@frozen(kw_only=True)
class Keys:
    """The cluster's own SSH keys. The fields are empty until `mesosctl keys push` has created the keys.

    mesosctl logs in to the hosts with an *operator key*, and each control machine has its own. The masters log in to
    the other hosts with the *node key* (or nodes' key), which is the same for all operators.
    """

    operator_public: str = ""
    """The public half of the operator key."""
    node_public: str = ""
    """The public half of the node key."""
    node_private: Secret | None = None
    replaced: str = ""
    """The public keys that this machine has replaced or revoked, one on each line. No host may accept these keys."""
    keeps_present_node_key: bool = False
    """Whether each host keeps the node key that it has now.

    A command sets this field if it could not get the node key from any master.
    """
    colleagues: tuple[str, ...] = ()
    """The public keys of the other operators, which the cluster's servers already accept.

    A command fills this field in, so that new hosts accept these keys too.
    """
