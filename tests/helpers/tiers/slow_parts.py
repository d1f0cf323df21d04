"""The parts of `make test-slow`. Each is a mark of pytest, and `make test-slow PART=names` runs one.

A part consists of the slow tests in the folders of that name in tests/cluster and tests/integration. A slow test in a
folder that is no part stops the collection.
"""

from __future__ import annotations

FEATURES = (
    "apps",
    "changes",
    "docker",
    "ensemble",
    "faults",
    "health",
    "ingress",
    "logins",
    "names",
    "networks",
    "proxy",
    "security",
    "upgrades",
    "volumes",
)
"""What only the slow tier shows of a feature. Run a part when you change its subject."""

MATRICES = (
    "ansible",
    "apache",
    "clusterd",
    "kernels",
    "old_releases",
    "readme",
    "rhel",
    "simulations",
    "systems",
    "tooling",
    "vagrant",
    "versions",
)
"""What the other tiers show too, on other systems, with other versions or with more cases."""

OTHER_FOLDERS = {
    "bench/": "tooling",
    "integration/pages/": "apps",
    "machines/test_clusterd": "clusterd",
    "machines/": "kernels",
    "unit/": "simulations",
    "versions/": "versions",
}
"""The part of each other module, by the beginning of its path. The first match counts."""

KINDS = {"feature": FEATURES, "matrix": MATRICES}
MARKS = (*KINDS, *FEATURES, *MATRICES)


def marks_of(module: str) -> tuple[str, ...]:
    """The kind and the part of a module such as `cluster/names/test_names`, or nothing if it has no part."""
    subject = module.partition("/")[2].partition("/")[0]
    part = next((part for start, part in OTHER_FOLDERS.items() if module.startswith(start)), subject)
    return next(((kind, part) for kind, parts in KINDS.items() if part in parts), ())
