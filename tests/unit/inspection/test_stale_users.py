"""`doctor` compares each host's users with the cluster's."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inspection.doctor import stale_users
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.users import UserRecord

HOSTS = (
    Host(name="m1", address="192.0.2.1", roles=frozenset({Role.MASTER})),
    Host(name="a1", address="192.0.2.2", roles=frozenset({Role.AGENT})),
)
CLUSTER = Cluster(name="c", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))
ANNA = UserRecord(name="anna", level="admin", hash="1", revision=1, changed="")
REMOVED = replace(ANNA, hash="", revision=2)


@pytest.mark.parametrize(
    ("on_master", "on_agent", "is_installed", "missed"),
    [
        ((REMOVED,), (ANNA,), True, "anna (removed, but still accepted)"),
        ((ANNA,), (), True, "anna"),
        ((ANNA,), (ANNA,), True, None),
        ((REMOVED,), (), True, None),
        ((ANNA,), (), False, None),
    ],
)
def test_an_installed_host_that_has_missed_a_change_is_a_cause(monkeypatch, on_master, on_agent, is_installed, missed):
    monkeypatch.setattr(stale_users.logins, "uses_login_files", lambda cluster: True)
    program, typical = ServiceConfiguration(), make_typical_facts("debian")
    facts = {
        "m1": replace(typical, mesos=MesosFacts(master=program, users=on_master)),
        "a1": replace(typical, mesos=MesosFacts(agent=program if is_installed else None, users=on_agent)),
    }
    causes = [(cause.hosts, cause.text.partition(": ")[2]) for cause in stale_users.find_causes(CLUSTER, facts)]
    assert causes == ([(("a1",), missed)] if missed else [])
