"""Fabric's connection, without a cost that mesosctl has no use for."""

from __future__ import annotations

import fabric

FabricConfig = fabric.Config


class FabricConnection(fabric.Connection):  # type: ignore[misc]
    """Sets attributes directly. Invoke calls `dir` for each one, to see whether it is a configuration key."""

    __setattr__ = object.__setattr__
