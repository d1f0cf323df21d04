"""Fabric's connection, without two costs that mesosctl has no use for. Import it before Paramiko."""

from __future__ import annotations

import sys
from types import ModuleType

# Invoke, which Fabric and Paramiko import, needs `Mock` for a test helper. That would load unittest, asyncio and ssl.
_stand_in = ModuleType("unittest.mock")
vars(_stand_in)["Mock"] = None
sys.modules.setdefault(_stand_in.__name__, _stand_in)
try:
    import fabric
finally:
    if sys.modules[_stand_in.__name__] is _stand_in:
        del sys.modules[_stand_in.__name__]

FabricConfig = fabric.Config


class FabricConnection(fabric.Connection):  # type: ignore[misc]
    """Sets attributes directly. Invoke calls `dir` for each one, to see whether it is a configuration key."""

    __setattr__ = object.__setattr__
