"""What `status` and `doctor` make of the reports of ingress hosts and of the names service."""

import json
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor.causes import diagnose
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.ingress import component as ingress
from mesosctl.tasks.names import component as names
from mesosctl.tasks.status import HostStatus

ROLES = frozenset({Role.INGRESS, Role.AGENT})
HOSTS = tuple(Host(name=f"h{number}", address=f"192.0.2.{number}", roles=ROLES, with_names=True) for number in (1, 2))
CLUSTER = Cluster(name="c", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))


def printed(key, **fields):
    values = PrintedValues("N")
    report = {"apps": 1, "tasks": 1, "vips": 0, "trouble": "", "problems": [], **fields}
    values.add_line(f"N {key} {json.dumps(report)}")
    return values


def statuses(role, *standings):
    pairs = zip(HOSTS, standings, strict=True)
    return [HostStatus(host=host.name, standings={role: standing}) for host, standing in pairs]


def test_a_service_port_in_use_is_a_fault_of_its_host():
    busy = ingress.parse_status(
        printed("ingress", busy_ports=[{"app": "/web", "port": 10001, "program": "nginx (pid 7)"}])
    )
    health = ingress.judge_ingress(CLUSTER, statuses(Role.INGRESS, ingress.parse_status(printed("ingress")), busy))
    assert not health.healthy
    assert health.trouble == "h2: nginx (pid 7) listens at port 10001, and gets the clients of /web"
    assert [failure.id for failure in ingress.find_host_problems(busy)] == ["service-port-in-use"]


@pytest.mark.parametrize("secure", [True, False])
def test_the_summary_has_the_https_addresses_if_there_are_certificates(secure):
    serving = ingress.parse_status(printed("ingress"))
    health = ingress.judge_ingress(replace(CLUSTER, secure=secure), statuses(Role.INGRESS, serving, serving))
    assert ("https://192.0.2.1:443" in str(health.describe(frozenset()))) is secure


def test_the_ingress_keeps_its_fields_in_the_json_of_status():
    """tests/surface does not record these fields, because the cluster that it examines has no ingress."""
    serving = ingress.parse_status(printed("ingress"))
    document = asdict(ingress.judge_ingress(CLUSTER, statuses(Role.INGRESS, serving, serving)))
    assert document.keys() >= {
        "acme_missing",
        "acme_names",
        "addresses",
        "apps",
        "https_addresses",
        "missing",
        "problems",
        "tasks",
        "trouble",
    }


def test_a_host_s_own_trouble_is_not_taken_for_the_lack_of_marathon_whatever_it_says():
    waiting, full = (
        names.parse_status(printed("names", trouble=message, findings=[{"code": code, "message": message}]))
        for code, message in [("marathon", "no answer yet"), ("disk", "cannot write to /srv/Marathon")]
    )
    assert names.judge_resolvers(CLUSTER, statuses(Role.NAMES, waiting, waiting)).only_lacks_marathon
    health = names.judge_resolvers(CLUSTER, statuses(Role.NAMES, waiting, full))
    assert (health.only_lacks_marathon, health.trouble) == (False, "h2: cannot write to /srv/Marathon")


@pytest.mark.parametrize(
    ("role", "read", "judge"),
    [
        (Role.NAMES, names.parse_status, names.judge_resolvers),
        (Role.INGRESS, ingress.parse_status, ingress.judge_ingress),
    ],
)
def test_doctor_blames_only_the_host_that_has_the_trouble(role, read, judge):
    sound, troubled = (read(printed(role, trouble=trouble)) for trouble in ("", "cannot write"))
    hosts = tuple(statuses(role, sound, troubled))
    status = ClusterStatus(hosts=hosts, healths={role: judge(CLUSTER, hosts)})
    assert [(cause.id, cause.hosts) for cause in diagnose(CLUSTER, {}, (), status)] == [(f"{role}-unhealthy", ("h2",))]
