"""A command does not find out the same thing twice."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl import tasks
from mesosctl.engine.gather import FactsReader
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.parts import package_removals
from mesosctl.resources.types import Packages
from mesosctl.tasks import safety_checks
from tests.helpers.toolkit.fake_hosts import FakeHosts


@pytest.mark.parametrize(("line", "exit_code"), [("plan", 2), ("bootstrap -y", 0)])
def test_the_checks_judge_one_survey_once(cli, monkeypatch, line, exit_code):
    hosts = FakeHosts(monkeypatch)
    # The preflight checks would survey new hosts again, in more detail.
    for name in ("m1", "m2", "m3", "a1"):
        hosts[name].facts = replace(hosts[name].facts, enabled=frozenset({"zookeeper"}))

    judge = Mock(wraps=safety_checks.run_checks)
    monkeypatch.setattr(safety_checks, "run_checks", judge)
    cli(line, exit_code)
    assert len(judge.call_args_list) == 1


def test_only_packages_that_the_survey_has_not_found_are_rehearsed(cli, monkeypatch):
    reader = FactsReader("n")
    for line in ("n manager apt", "n apt_packages installed:a config-files:b half-installed:c "):
        reader.add_line(line)
    facts = replace(make_typical_facts("debian"), installed_packages=reader.build_facts().installed_packages)
    packages = [Packages(names=(name,), manager="apt") for name in ("a", "a=2", "b", "c", "d")]
    monkeypatch.setattr(tasks, "resources_of", lambda stage, *_: packages if stage.name == "monitoring" else [])
    monkeypatch.setattr(package_removals, "predict_side_effects", foresee := Mock())
    cluster = load_inventory(Path("inventory.yaml"))
    package_removals.add_package_facts(cluster, cluster.hosts[0], facts, Mock())
    assert foresee.call_args.args[1] == packages[1:]
