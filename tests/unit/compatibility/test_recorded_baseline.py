"""Today's toolkit takes over the baseline that each release left on a server after a change that broke its agent."""

import json
from dataclasses import replace

import msgspec
import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.regressions.baseline import find_stored
from tests.helpers.recordings import recorded


def sort_sets(baseline):
    """Return a baseline's JSON document, with the sets that have several elements in a fixed order."""
    document = json.loads(baseline)
    document["abilities"].sort()
    document["apps"]["/shop/web"]["served_routes"].sort()
    return document


@pytest.mark.parametrize("release", recorded.releases("baseline.json"))
def test_a_baseline_keeps_every_value_when_it_is_written_again(release, tmp_path):
    stored = recorded.content(release, "baseline.json").decode()
    host = Host(name="h1", address="192.0.2.1", roles=frozenset(Role))
    cluster = Cluster(name="record", hosts=(host,), path=tmp_path / "inventory.yaml", state_dir=tmp_path)
    facts = make_typical_facts("debian")
    facts = replace(facts, enabled=frozenset({"mesos-agent"}), record=replace(facts.record, baseline=stored))

    baseline = find_stored(cluster, {"h1": facts})
    assert not recorded.lost(sort_sets(stored), sort_sets(msgspec.json.encode(baseline)))
