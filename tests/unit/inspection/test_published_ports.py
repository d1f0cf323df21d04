"""A container's port counts as blocked only if a plain task is reached at the same port from the same host."""

from pathlib import Path

import pytest

from mesosctl.inspection.probes.published_ports import probe_containers
from mesosctl.model import Cluster, Host, Role

HOSTS = tuple(Host(name=f"h{n}", address=f"192.0.2.{n}", roles=frozenset({Role.AGENT})) for n in (1, 2))


@pytest.mark.parametrize(
    ("outputs", "fields"),
    [
        (["open h1", ""], []),
        (["shut h1", "9", "open h1", "forwarding is switched off"], ["blocked"]),
        (["shut h1", "9", "shut h1", ""], ["port_unchecked"]),
        (["shut h1", ""], ["port_unchecked"]),  # the container has not lasted
        (["", ""], ["port_unchecked"]),  # the other host does not answer
    ],
)
def test_only_a_reachable_plain_task_blames_the_container(outputs, fields):
    cluster = Cluster(name="c", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))
    remaining, asked = ["published 31500 7 8", *outputs], []

    def run_scripts(scripts):
        asked.extend(scripts)
        return dict.fromkeys(scripts, remaining.pop(0))

    result = probe_containers(cluster, {"h1": "docker"}, HOSTS, run_scripts)["h1"]
    assert [name for name, text in result._asdict().items() if text] == fields
    assert (asked[:3], remaining) == (["h1", "h2", "h1"], [])
