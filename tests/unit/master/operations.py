"""Operations on the resources of an agent."""

from __future__ import annotations

from typing import Any

import msgspec

from mesosctl.runtime.protocol.offers import Offer
from tests.helpers.runtime.master_cluster import AGENT, Cluster

DYNAMIC = {"type": "DYNAMIC", "role": "eng", "principal": "ops"}


def resource(name: str, amount: float, **more: Any) -> dict[str, Any]:
    return {"name": name, "type": "SCALAR", "scalar": {"value": amount}, **more}


def operation(kind: str, **fields: Any) -> Offer.Operation:
    return msgspec.convert({"type": kind, kind.lower(): fields}, Offer.Operation)


def perform(cluster: Cluster, kind: str, **fields: Any) -> None:
    cluster.master.reservations.perform(AGENT, operation(kind, **fields))
