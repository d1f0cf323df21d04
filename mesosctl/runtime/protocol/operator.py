"""The messages that are common to the operator APIs of the Mesos master and the Mesos agent.

The operator API (`/api/v1`) lets administrators and tools inspect and control a server. Mesos defines these messages
twice, in the protobuf packages `mesos.v1.master` and `mesos.v1.agent`. Here they are defined once, and `master.py` and
`agent.py` share them. The number in each `Annotated` is the protobuf field number (see `wire.py`).
"""

from __future__ import annotations

from typing import Annotated

from mesosctl.runtime.protocol.basics import DurationInfo, FileInfo, Flag, Metric, VersionInfo
from mesosctl.runtime.protocol.offers import Operation
from mesosctl.runtime.protocol.wire import UInt32, UInt64, WireMessage


class CommonCall:
    """The nested messages that the master's and the agent's `Call` share."""

    class GetMetrics(WireMessage):
        timeout: Annotated[DurationInfo | None, 1] = None

    class SetLoggingLevel(WireMessage):
        level: Annotated[UInt32, 1]
        duration: Annotated[DurationInfo, 2]

    class ListFiles(WireMessage):
        path: Annotated[str, 1]

    class ReadFile(WireMessage):
        path: Annotated[str, 1]
        offset: Annotated[UInt64, 2]
        length: Annotated[UInt64 | None, 3] = None


class CommonResponse:
    """The nested messages that the master's and the agent's `Response` share."""

    class GetHealth(WireMessage):
        healthy: Annotated[bool, 1]

    class GetFlags(WireMessage):
        flags: Annotated[tuple[Flag, ...], 1] = ()

    class GetVersion(WireMessage):
        version_info: Annotated[VersionInfo, 1]

    class GetMetrics(WireMessage):
        metrics: Annotated[tuple[Metric, ...], 1] = ()

    class GetLoggingLevel(WireMessage):
        level: Annotated[UInt32, 1]

    class ListFiles(WireMessage):
        file_infos: Annotated[tuple[FileInfo, ...], 1] = ()

    class ReadFile(WireMessage):
        size: Annotated[UInt64, 1]
        data: Annotated[bytes, 2]

    class GetOperations(WireMessage):
        operations: Annotated[tuple[Operation, ...], 1] = ()
