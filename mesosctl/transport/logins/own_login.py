"""Gives advice for a failed SSH login to the same machine that runs mesosctl.

mesosctl reaches every host over SSH, even its own machine. Operators often do not expect that, and have not authorized
their key on their own machine. `login.py` detects this case with `is_this_machine`, and adds the advice to its error
message.
"""

import os
import pwd
import shlex
import socket
from contextlib import suppress
from pathlib import Path

from mesosctl.transport.configuration.endpoint import DEFAULT_KEYS, SshEndpoint
from mesosctl.transport.trust.host_keys import HostKey

HOST_KEY_FOLDER = Path("/etc/ssh")


def is_this_machine(endpoint: SshEndpoint, host_key: HostKey | None) -> bool:
    """Return whether an SSH login leads to the machine and the account that run mesosctl.

    Both the address and the host key must be this machine's. The address alone proves nothing, because a local port may
    be forwarded to another machine. The key alone proves nothing either, because cloned machines share their host keys.
    """
    if host_key is None or endpoint.jump or endpoint.proxy_command:
        return False

    try:
        is_own_account = pwd.getpwnam(endpoint.user).pw_uid == os.getuid()
        own_keys = [path.read_text(errors="replace") for path in HOST_KEY_FOLDER.glob("ssh_host_*_key.pub")]
    except KeyError, OSError:
        return False

    has_own_key = any(host_key.text in text for text in own_keys)
    return is_own_account and has_own_key and _is_own_address(endpoint.address)


def format_own_login_advice(endpoint: SshEndpoint) -> str:
    """Return advice with the shell commands that add the operator's own key to the operator's authorized_keys.

    The commands use the first existing key file that mesosctl would offer at login. If no key file exists, they also
    create a key.
    """
    offered = [identity.path for identity in endpoint.identities]
    offered += [Path("~/.ssh", name).expanduser() for name in DEFAULT_KEYS]
    existing_key = next((path for path in offered if path.suffix != ".pub" and os.path.exists(path)), None)
    key_path = shlex.quote(str(existing_key)) if existing_key else f"~/.ssh/{DEFAULT_KEYS[0]}"

    lines = ["this is the machine that runs mesosctl, which logs in to it over SSH too. To authorize your key, run:"]
    if not existing_key:
        lines.append(f"  ssh-keygen -q -t ed25519 -N '' -f {key_path}")
    lines.append(f"  ssh-keygen -y -f {key_path} >>~/.ssh/authorized_keys")
    return "\n".join(lines)


def _is_own_address(name: str) -> bool:
    """Return whether a name or address belongs to this machine. A socket can be bound only to a local address."""
    with suppress(OSError):
        family, kind, _, _, address = socket.getaddrinfo(name, 0, type=socket.SOCK_STREAM)[0]
        with socket.socket(family, kind) as probe:
            probe.bind(address)
        return True
    return False
