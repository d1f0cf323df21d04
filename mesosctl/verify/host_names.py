"""Looks up the names of the cluster's hosts on one of those hosts, for the acceptance checks of `mesosctl verify`.

A `Node` is a host's entry in the inventory. A `Host` is the testinfra object that runs commands on a host.
"""

import shlex
from collections.abc import Iterator, Sequence

from testinfra.host import Host

from mesosctl.model import Host as Node

NAMES_AT_ONCE = 50
BATCH_SECONDS = 5
"""How long one `getent` may take for all names, before they are looked up one by one."""


def resolve_node_names(host: Host, nodes: Sequence[Node]) -> Iterator[tuple[Node, set[str]]]:
    """Yield each node with the addresses to which its name resolves on `host`. The set is empty for an unknown name."""
    if not nodes:
        return

    names = shlex.join(node.name for node in nodes)
    lookup = host.run(f"timeout {BATCH_SECONDS} getent ahosts {names}")

    # A line is `ADDRESS TYPE`. The first line for each name also has the canonical name.
    answers: list[set[str]] = []
    for words in map(str.split, lookup.stdout.splitlines()):
        if len(words) > 2 or not answers:
            answers.append(set())
        answers[-1].update(words[:1])

    # getent prints nothing for an unknown name, so its answers can be matched with the names only if none is missing.
    if lookup.rc == 0 and len(answers) == len(nodes):
        yield from zip(nodes, answers, strict=True)
    else:
        yield from _resolve_one_by_one(host, nodes)


def _resolve_one_by_one(host: Host, nodes: Sequence[Node]) -> Iterator[tuple[Node, set[str]]]:
    """Do the work of `resolve_node_names` with a process for each name, and `NAMES_AT_ONCE` names in a round trip."""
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
