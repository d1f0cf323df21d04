"""The label with which a rollback marks the volumes that it has kept, so that the file from before still applies.

Its value gives the size that each of them had before the release, in MB: `{"data": 100, "logs": 0}` for an enlarged
volume and an added one.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

import msgspec

KEPT_VOLUMES = "MESOSCTL_KEPT_VOLUMES"


def sizes_before(labels: Mapping[str, str]) -> dict[str, int]:
    """The kept volumes, by name. Anybody can write a label, so one that makes no sense names none."""
    try:
        return msgspec.json.decode(labels.get(KEPT_VOLUMES, "{}"), type=dict[str, int])
    except msgspec.MsgspecError:
        return {}


def with_sizes_before(labels: Mapping[str, str], sizes: Mapping[str, int]) -> dict[str, str]:
    """The labels with more kept volumes. One that an earlier rollback has kept too gets the smaller size."""
    merged = sizes_before(labels)
    for name, size in sizes.items():
        merged[name] = min(size, merged.get(name, size))
    return {**labels, KEPT_VOLUMES: json.dumps(merged, sort_keys=True)}
