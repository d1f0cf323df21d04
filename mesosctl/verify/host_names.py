"""Resolves the names of the cluster's hosts on one of them."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from testinfra.host import Host

from mesosctl.model import Host as Node

NAMES_AT_ONCE = 50


def look_up(host: Host, nodes: Sequence[Node]) -> Iterator[tuple[Node, set[str]]]:
    """Each node with the addresses that its name has on a host, many nodes to a round trip."""
    while nodes:
        names = shlex.join(node.name for node in nodes[:NAMES_AT_ONCE])
        # A name server may take long for each unknown name, so the first of them ends the command.
        printed = host.run(f'for name in {names}; do getent ahosts "$name" || break; echo ,; done').stdout
        answers = printed.split(",\n")[:NAMES_AT_ONCE]
        for node, answer in zip(nodes, answers, strict=False):
            yield node, {line.partition(" ")[0] for line in answer.splitlines()}
        nodes = nodes[len(answers) :]
