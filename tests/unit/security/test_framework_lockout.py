"""When the masters are asked for their frameworks before a run, and what follows from their answer."""

import base64
import gzip
import json
from dataclasses import replace
from unittest.mock import MagicMock, Mock

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.operations.dependents import frameworks

GENERATED = frozenset({"operator", "marathon"})


def encode(document, compress=bytes):
    return base64.b64encode(compress(json.dumps(document).encode())).decode()


@pytest.fixture
def find_refusals(validate, monkeypatch):
    """Returns the refusals for an inventory without frameworks, if one is registered as `old`, and who was asked."""
    answer = {
        "credentials": encode({"credentials": [{"principal": "old", "secret": "s"}]}),
        "frameworks": encode({"frameworks": [{"name": "crunch", "principal": "old"}]}, gzip.compress),
    }
    ask = Mock(side_effect=lambda run, hosts, script: ({host.name: Mock(first=answer.get) for host in hosts}, {}))
    monkeypatch.setattr(frameworks, "ask_without_failing", ask)

    def find_refusals(principals, *, running=("mesos-master",), of_marathon="marathon"):
        cluster = validate("").cluster
        marathon = ServiceConfiguration(flags={"mesos_authentication_principal": of_marathon})
        mesos = MesosFacts(principals=principals, marathon=marathon)
        facts = replace(make_typical_facts("debian"), running=frozenset(running), mesos=mesos)
        context = MagicMock(cluster=cluster, facts={cluster.hosts[0].name: facts}, limit=Mock(hosts=cluster.hosts))
        return frameworks.find_refusals(context), len(ask.call_args_list)

    return find_refusals


def test_removing_the_last_framework_needs_consent(find_refusals):
    (problem,), _ = find_refusals(GENERATED | {"old"})
    assert (problem.id, problem.may_be_accepted) == ("framework-lockout", True)
    assert "crunch uses the principal `old`" in problem.text


def test_a_master_is_not_asked_if_it_is_stopped_or_has_only_generated_credentials(find_refusals):
    assert find_refusals(GENERATED) == ([], 0)
    assert find_refusals(GENERATED | {"old"}, running=()) == ([], 0)


def test_a_former_principal_of_marathon_is_left_to_its_own_check(find_refusals):
    assert find_refusals(GENERATED | {"old"}, of_marathon="old") == ([], 1)
