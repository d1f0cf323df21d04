"""The Mesos messages for quotas, which guarantee resources to a role or limit what it may use.

The classes mirror the messages of the same names in the protobuf package `mesos.v1.quota`. The number in each
`Annotated` is the protobuf field number; `wire.py` explains the notation.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import field

from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.wire import WireMessage


class QuotaInfo(WireMessage):
    """A role's quota in the older form, which has only a guarantee."""

    role: Annotated[str | None, 1] = None
    principal: Annotated[str | None, 2] = None
    guarantee: Annotated[tuple[Resource, ...], 3] = ()


class QuotaRequest(WireMessage):
    """A request to set a quota in the older form."""

    force: Annotated[bool | None, 1] = None
    role: Annotated[str | None, 2] = None
    guarantee: Annotated[tuple[Resource, ...], 3] = ()


class QuotaConfig(WireMessage):
    """A role's quota in the newer form: guaranteed and maximum amounts, by the name of the resource."""

    role: Annotated[str, 1]
    guarantees: Annotated[dict[str, Value.Scalar], 2] = field(default_factory=dict)
    limits: Annotated[dict[str, Value.Scalar], 3] = field(default_factory=dict)


class QuotaStatus(WireMessage):
    """All quotas of a cluster, in both forms."""

    infos: Annotated[tuple[QuotaInfo, ...], 1] = ()
    configs: Annotated[tuple[QuotaConfig, ...], 2] = ()
