"""Looks up the names of the cluster's hosts on one of those hosts, for the acceptance checks of `mesosctl verify`.

A `Node` is a host's entry in the inventory. A `Host` is the testinfra object that runs commands on a host.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from testinfra.host import Host

from mesosctl.model import Host as Node

NAMES_AT_ONCE = 50


def resolve_node_names(host: Host, nodes: Sequence[Node]) -> Iterator[tuple[Node, set[str]]]:
    """Yield each node with the addresses to which its name resolves on `host`. The set is empty for an unknown name.

    Up to `NAMES_AT_ONCE` names are resolved with one command, to save round trips.
    """
    while nodes:
        names = shlex.join(node.name for node in nodes[:NAMES_AT_ONCE])
        # A name server may take long for each unknown name. The command stops at the first one, so that it does not
        # time out, and the next command continues after it.
        printed = host.run(f'for name in {names}; do getent ahosts "$name" || break; echo ,; done').stdout
        # Each resolved name ends with a comma line. What follows the last comma is empty, and is the answer for the
        # unknown name, if there is one.
        answers = printed.split(",\n")[:NAMES_AT_ONCE]
        for node, answer in zip(nodes, answers, strict=False):
            yield node, {line.partition(" ")[0] for line in answer.splitlines()}
        nodes = nodes[len(answers) :]
