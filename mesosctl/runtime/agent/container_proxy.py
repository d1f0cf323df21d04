"""Reads the HTTP proxy variables that the agent sets in Docker containers.

mesosctl writes them to `FILE` for the inventory setting `proxy.tools.containers`.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

FILE = Path("/etc/mesos-container-proxy.json")


def read_container_proxy() -> dict[str, str]:
    """Return the proxy variables for a new container, each in lower and in upper case.

    Raises OSError, and ValueError if the file is damaged.
    """
    try:
        variables = msgspec.json.decode(FILE.read_bytes(), type=dict[str, str])
    except (FileNotFoundError, PermissionError):
        # An agent that may not read the file is a developer's agent on the same host, and the file is not meant for it.
        return {}
    except msgspec.DecodeError as error:
        raise ValueError(f"{FILE} is damaged ({error}); `mesosctl proxy set` writes it again") from None

    return variables | {name.upper(): value for name, value in variables.items()}
