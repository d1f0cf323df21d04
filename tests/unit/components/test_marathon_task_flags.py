"""The inventory's keys for images and grace periods reach the options of Marathon's core."""

from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import read_bytes
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.marathon.options import make_core_options
from mesosctl.tasks.marathon.flags import build_start_flags

HOSTS = "name: c\nsecure: false\nhosts:\n  h1: {address: 10.0.0.1, roles: [zookeeper, master, marathon, agent]}\n"


@pytest.mark.parametrize(
    ("keys", "pull_latest", "grace_seconds"),
    [
        ("tasks: {pull_latest: null, volume_grace_period: null}", False, None),
        ("", True, 60),
        ("tasks: {pull_latest: true, volume_grace_period: 2mins}", True, 120),
        ("tasks: {pull_latest: false, volume_grace_period: 3secs}", False, 3),
    ],
)
def test_the_keys_become_options(keys: str, pull_latest: bool, grace_seconds: float | None) -> None:
    loaded = read_bytes(f"{HOSTS}{keys}\n".encode(), Path("/nonexistent/inventory.yaml"))
    assert loaded.cluster, loaded.errors
    flags = build_start_flags(loaded.cluster, loaded.cluster.hosts[0], make_typical_facts("debian"))

    arguments = [f"--{name}={value}" if value else f"--{name}" for name, value in flags.items()]
    options = make_core_options(load(MarathonFlags, arguments, {})[0])
    assert (options.pull_latest, options.volume_grace_period) == (pull_latest, grace_seconds)
    assert not options.is_launch_timeout_explicit
