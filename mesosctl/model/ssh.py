"""How mesosctl logs in to the hosts: the section `ssh`, and the cluster's own SSH keys."""

from __future__ import annotations

from pathlib import Path

from mesosctl.settings import formats as form
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, Number
from mesosctl.settings.references import LOGIN_SECRET
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen

NODE_KEY = ".ssh/id_ed25519_mesosctl"
"""The private half of the nodes' key on a master, below root's home."""

SCRIPTS_SSH_CONFIG = ".ssh/config_mesosctl"
"""The client configuration of the start scripts, next to it."""


@frozen(kw_only=True)
class Ssh:
    """The section `ssh`. Each host has its own instance, in which its overrides are already applied."""

    user: str = setting("root", form.LOGIN, "Login name.", common=True)
    port: int = setting(
        22,
        form.PORT,
        "Port at which the control machine reaches sshd. The hosts reach each other at the port that sshd listens on.",
    )
    address: str | None = setting(
        None,
        form.SSH_ADDRESS,
        "Where this machine reaches a host, if not at its `address`: a public address, a forwarded port or an alias.",
        example="203.0.113.10:2201",
    )
    """With None, SSH connects to the host's `entry` at `port`."""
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
    sudo: bool = setting(False, BOOLEAN, "Become root with sudo. On by default for any user but root.", common=True)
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


SSH = Section(Ssh)


@frozen(kw_only=True)
class Keys:
    """The cluster's own SSH keys, which `keys push` creates. The texts are empty until it has."""

    operator_public: str = ""
    """Public half of the key with which the control machine logs in."""
    node_public: str = ""
    """Public half of the key with which the masters reach all nodes (the guide's start scripts use ssh)."""
    node_private: Secret | None = None
    replaced: str = ""
    """Public halves that this control machine has replaced or revoked, one a line: no host may accept them any more."""
    leaves_node_key: bool = False
    """Whether hosts keep the nodes' key that they have. A run sets this if no master could tell it that key."""
    colleagues: tuple[str, ...] = ()
    """The operators' keys that open the servers. A new host gets them too. Set by a run."""
