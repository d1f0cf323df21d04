"""The authorities of mirrors and registries are where each release of Docker looks for them."""

from dataclasses import replace

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.inspection.check import HostView, host
from mesosctl.inspection.check.clock import ClockOffset
from mesosctl.inventory.load import read_bytes
from mesosctl.tasks.docker import registries
from tests.helpers.recordings import recorded

INVENTORY = """
masters: [m1]
agents: [a1]
docker:
  mirrors: [https://mirror.example:5000]
  authorities: {mirror.example:5000: mirror/ca.pem, other.example: other/ca.pem}
"""


@pytest.fixture
def declare(tmp_path):
    for folder, release in zip(("mirror", "other"), recorded.releases("state.json.gz"), strict=False):
        recorded.unpack(release, "state.json.gz", tmp_path / folder)
    return lambda more="": read_bytes((INVENTORY + more).encode(), tmp_path / "inventory.yaml").cluster


def test_only_a_mirrors_authority_is_trusted_for_docker_hub(declare):
    files = {
        file.path.split("/")[-2]: file.content
        for file in registries.build_ca_resources(declare(), make_typical_facts("debian"))
    }
    assert files["docker.io"] == files["mirror.example:5000"] != files["other.example"]


@pytest.mark.parametrize(
    ("version", "more", "named"),
    [
        ("29.1.3", "", "mirror.example:5000, other.example"),
        ("29.4.0", "proxy: {ca: mirror/ca.pem}", "other.example"),
        ("29.5.0", "", ""),
        ("29.10.0", "", ""),
        ("28.3.1", "", ""),
    ],
)
def test_check_names_the_registries_whose_tokens_docker_cannot_fetch(declare, version, more, named):
    cluster = declare(more)
    facts = replace(make_typical_facts("debian"), docker_engine=DockerFacts(path="/usr/bin/dockerd", version=version))
    told = "\n".join(map(str, host.check_host(HostView(cluster, cluster.host("a1"), {"a1": facts}, ClockOffset()))))
    assert told.partition("so pulls from ")[2].partition(" may fail")[0] == named
