"""Marathon gets `gpu_resources` with a cluster's first GPUs, and no later run or other machine changes that choice."""

import itertools
from dataclasses import replace

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model.record import Author, format_record, parse_record
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.marathon.gpus import describe_unused_gpus, find_agents_to_ask
from mesosctl.tasks.mesos.offered import format_resources_flag
from mesosctl.tasks.record.revision import plan_next_revision
from tests.helpers.cases import sample_cases

HOSTS = "name: c\nsecure: false\nmasters: [m=10.0.0.1]\nagents: [a=10.0.0.2, b=10.0.0.3]\n"
ON_ONE = "host_settings: {a: {resources: {gpus: 2}}}\n"
ON_ALL = "mesos: {agent: {resources: {gpus(ml): 2}}}\n"
DEFAULTS = "task_killing,maintenance_mode"
WITH_GPUS = f"{DEFAULTS},gpu_resources"
LIMITS = sample_cases(itertools.product(("m", "a", "b"), repeat=2))


def set_features(features):
    return f"marathon: {{flags: {{enable_features: '{features}'}}}}\n"


def load(folder, settings):
    return read_bytes((HOSTS + settings).encode(), folder / "inventory.yaml", state_dir=folder, is_strict=True)


class Site:
    """The facts of three hosts. Each run comes from a control machine that has stored nothing."""

    def __init__(self, folder):
        self.folder = folder
        self.facts = dict.fromkeys("mab", make_typical_facts("debian"))

    def bootstrap(self, settings, limit="mab", down=""):
        """Store the record, configure the selected hosts, and return Marathon's features."""
        declared = load(self.folder, settings).cluster
        asked = {name: self.facts[name] for name in {"m", *limit, *find_agents_to_ask(declared)} - set(down)}
        cluster = resolve_cluster(declared, asked)
        self.store(plan_next_revision(cluster, asked, Author(user="anna"), configures=True))
        self.note = describe_unused_gpus(cluster)

        flags = build_marathon_flags(cluster, cluster.host("m"))
        for name in limit:
            resources = format_resources_flag(cluster.agent(cluster.host(name)), None)
            agent = MesosFacts(agent=ServiceConfiguration(flags={"resources": resources}))
            mesos = MesosFacts(marathon=ServiceConfiguration(flags=flags)) if name == "m" else agent
            self.facts[name] = replace(self.facts[name], mesos=mesos)
        return flags["enable_features"]

    def store(self, record):
        server = self.facts["m"]
        self.facts["m"] = replace(server, record=replace(server.record, copy=parse_record(format_record(record))))


@pytest.mark.parametrize("gpus", [ON_ONE, ON_ALL])
@pytest.mark.parametrize("limits", LIMITS)
def test_the_first_gpus_are_used_in_whatever_order_the_hosts_get_them(tmp_path, gpus, limits):
    site = Site(tmp_path)
    assert site.bootstrap("") == DEFAULTS
    for limit in limits:
        site.bootstrap(gpus, limit)
    assert [site.bootstrap(gpus, limit) for limit in ("mab", *limits)] == [WITH_GPUS] * 3
    assert not site.note


@pytest.mark.parametrize("gpus", [ON_ONE, ON_ALL])
@pytest.mark.parametrize("limits", LIMITS)
def test_a_cluster_that_already_has_gpus_is_only_told_the_setting(tmp_path, gpus, limits):
    site = Site(tmp_path)
    site.bootstrap(gpus + set_features(DEFAULTS))  # leaves the hosts as earlier releases did
    for limit in (*limits, "mab"):
        assert site.bootstrap(ON_ALL, limit, down=set("ab") - set(limit)) == DEFAULTS
    assert site.note.endswith(WITH_GPUS)

    assert site.bootstrap(gpus + set_features(WITH_GPUS)) == WITH_GPUS
    assert not site.note
    assert site.bootstrap(gpus) == DEFAULTS


def test_the_choice_survives_a_release_that_drops_it_from_the_record(tmp_path):
    site = Site(tmp_path)
    assert site.bootstrap(ON_ONE) == WITH_GPUS
    site.store(replace(site.facts["m"].record.copy, marathon_uses_gpus=None))
    assert site.bootstrap(ON_ONE) == WITH_GPUS


@pytest.mark.parametrize(
    ("settings", "dropped"),
    [
        (ON_ONE + set_features("gpu_resources"), ["task_killing, maintenance_mode"]),
        (ON_ONE + set_features(DEFAULTS), ["gpu_resources"]),
        (ON_ONE + set_features(WITH_GPUS), []),
        (ON_ONE.replace("2", "0") + set_features(DEFAULTS), []),
    ],
)
def test_validate_lists_the_dropped_features(tmp_path, settings, dropped):
    messages = [warning.message for warning in load(tmp_path, settings).warnings]
    assert [text.partition("runs without ")[2] for text in messages if "enable_features" in text] == dropped
