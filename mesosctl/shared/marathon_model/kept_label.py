"""Reads and writes the label in which a rollback records the persistent volumes that it has kept.

If a new version of an app (a "release") has added or enlarged a volume, a rollback of that release keeps the volume as
it is. The user's definition file from before the release then no longer matches the app. The label makes it possible to
apply that file all the same.

The label's value gives each kept volume's size before the release, in MB. In `{"data": 100, "logs": 0}`, the volume
`data` was enlarged and `logs` was added.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

import msgspec

KEPT_VOLUMES = "MESOSCTL_KEPT_VOLUMES"


def sizes_before(labels: Mapping[str, str]) -> dict[str, int]:
    """Return the size that each kept volume had before the release, by the volume's name.

    Anybody can write a label, so a malformed value is treated as empty.
    """
    try:
        return msgspec.json.decode(labels.get(KEPT_VOLUMES, "{}"), type=dict[str, int])
    except msgspec.MsgspecError:
        return {}


def with_sizes_before(labels: Mapping[str, str], sizes: Mapping[str, int]) -> dict[str, str]:
    """Return a copy of the labels in which `sizes` are added to the kept volumes.

    If an earlier rollback has already recorded a volume, the smaller of the two sizes is kept.
    """
    merged = sizes_before(labels)
    for name, size in sizes.items():
        merged[name] = min(size, merged.get(name, size))
    return {**labels, KEPT_VOLUMES: json.dumps(merged, sort_keys=True)}
