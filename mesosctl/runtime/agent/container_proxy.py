"""The proxy variables of Docker containers, from the file that mesosctl writes for `proxy.tools.containers`."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

FILE = Path("/etc/mesos-container-proxy.json")


def container_proxy(own_names: Iterable[str]) -> dict[str, str]:
    """Return the variables for a new container, in lower and upper case. Raises OSError and ValueError.

    One of `own_names` suppresses both spellings, because programs disagree about which of them takes precedence.
    """
    try:
        variables = msgspec.json.decode(FILE.read_bytes(), type=dict[str, str])
    except (FileNotFoundError, PermissionError):  # the file is not meant for a developer's agent on the same host
        return {}
    except msgspec.DecodeError as error:
        raise ValueError(f"{FILE} is damaged ({error}); `mesosctl proxy set` writes it again") from None
    taken = {name.lower() for name in own_names}
    return {
        spelling: value for name, value in variables.items() if name not in taken for spelling in (name, name.upper())
    }
