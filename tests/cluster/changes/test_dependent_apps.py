"""Operations and the apps that depend on them, in a cluster that gains all features.

The tests run in this order on one cluster.
"""

import json
import re

import pytest

from mesosctl import lab
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.labs import initialized
from tests.cluster.workload import VOLUMES
from tests.helpers.sites import unit_health
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ROLES = {"h1": "zookeeper master marathon", "h2": "agent"}
DATABASE = {
    "id": "/pg",
    "cmd": "sleep 100000",
    "cpus": 0.01,
    "mem": 32,
    "container": {
        "type": "DOCKER",
        "docker": {"image": "nginx"},
        "volumes": [
            {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}},
            {"containerPath": "/var/lib/pg", "hostPath": "data", "mode": "RW"},
        ],
    },
}
WEB = {
    "id": "/shop/web",
    "cmd": "python3 -m http.server $PORT0 & until [ -e /tmp/broken ]; do sleep 0.2; done; exit 1",
    "cpus": 0.01,
    "mem": 64,
    "portDefinitions": [{"port": 10080, "labels": {"VIP_0": "/shop/web:80"}}],
    "healthChecks": [{"protocol": "MESOS_HTTP", "intervalSeconds": 2, "timeoutSeconds": 10, "delaySeconds": 1}],
    "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.apps.example"},
}
POD = {
    "id": "/pod",
    "containers": [
        {"name": "c", "exec": {"command": {"shell": "sleep 100000"}}, "resources": {"cpus": 0.01, "mem": 32}}
    ],
}
JOB = {
    "id": "shop.dump",
    "run": {
        "cmd": "true",
        "cpus": 0.01,
        "mem": 32,
        "env": {"PW": {"secret": "pw"}},
        "secrets": {"pw": {"source": "shop/pw"}},
    },
}


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("dependents") / "inventory.yaml"
    cluster = initialized(make_lab("dependents", 3, ImageKind.BAKED), ROLES, inventory)
    cluster.edit(lambda document: document.update(names={"enabled": False}, marathon={**VOLUMES, "secrets": False}))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    lab.load(cluster.lab, "nginx", ("h2",))
    cluster.mesosctl("app", "run", written(cluster, DATABASE), "--stable", "0")
    return cluster


def written(cluster, document):
    path = cluster.inventory.with_name("definition.json")
    path.write_text(json.dumps(document))
    return str(path)


def causes(cluster):
    return [(cause["id"], cause["hosts"]) for cause in cluster.report("doctor", expect=ExitCode.FAILED)["causes"]]


def test_features_cannot_be_turned_off_under_their_apps(cluster):
    without = cluster.inventory.read_text()
    features = {"names": {"enabled": True}, "ingress": {"domains": ["*.apps.example"]}}
    cluster.edit(lambda document: document.update(features, marathon={**VOLUMES, "secrets": True}))
    cluster.assign(h1=f"{ROLES['h1']} ingress")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("api", "-X", "PUT", "/v2/secrets/shop/pw", "-d", '{"value": "secret"}')
    for app in (WEB, POD):
        cluster.mesosctl("app", "run", written(cluster, app), "--stable", "0")
    cluster.mesosctl("job", "apply", written(cluster, JOB))
    assert "job shop.dump" in cluster.mesosctl("secret", "list").stdout

    with_features = cluster.inventory.read_text()
    cluster.inventory.write_text(without)
    refusal = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    cluster.inventory.write_text(with_features)
    assert re.findall(r": ([^:]+) \[(.+)\]", refusal) == [
        ("job shop.dump", "lost-secrets"),
        ("/shop/web", "lost-names"),
        ("/pg, /shop/web", "lost-urls"),  # the ingress serves the service port of every app
    ]
    cluster.mesosctl("plan")


def test_a_rotation_pauses_for_the_clients_of_the_ingress(cluster):
    issuer = "openssl x509 -noout -ext authorityKeyIdentifier -issuer -in /etc/mesos-ingress/cluster.pem"
    before = cluster.sh("h1", issuer)
    assert "/shop/web [lost-authority]" in cluster.mesosctl("secure", "--rotate", "-y", expect=ExitCode.REFUSED).stderr
    assert "is paused" in cluster.mesosctl("secure", "--rotate", "--pause", "--yes").stdout
    assert cluster.sh("h1", issuer) == before
    cluster.mesosctl("secure", "--rotate", "--yes", "--accept", "lost-authority")
    assert cluster.sh("h1", issuer) != before


def test_a_restart_that_breaks_an_app_fails(cluster):
    assert cluster.mesosctl("restart", "marathon", "--yes").stderr.count("\n") == 1, "only the cluster's name"
    folder = "/run/systemd/system/mesos-agent.service.d"
    harm = 'ExecStartPre=/bin/sh -c "touch /tmp/broken; sleep 3"'
    cluster.sh(
        "h2", f"mkdir {folder} && printf '%s\\n' [Service] '{harm}' >{folder}/harm.conf; systemctl daemon-reload"
    )
    failed = cluster.mesosctl("restart", "mesos-agent", "--yes", expect=ExitCode.FAILED)
    cluster.sh("h2", f"rm -r /tmp/broken {folder}; systemctl daemon-reload")
    _, _, broken = failed.stderr.partition("worked before and do not now")
    assert re.findall(r"  - (\S+):", broken) == ["/shop/web"]
    cluster.mesosctl("app", "destroy", "/shop/web", "--yes", "--force")


def test_a_copy_of_an_agent_joins_by_the_printed_advice(cluster):
    copied = "var/lib/mesos/agent/meta var/lib/mesosctl usr/local opt/mesos etc/systemd/system/mesos-agent.service"
    archive = cluster.lab.exec("h2", ["sh", "-c", f"tar -C / -c {copied}"]).stdout
    cluster.lab.exec("h3", ["tar", "-C", "/", "-x"], stdin=archive)
    new = {"address": cluster.lab.host("h3").address, "roles": ["agent"]}
    cluster.edit(lambda document: document["hosts"].update(h3=new))
    cluster.mesosctl("hosts", "trust", "--yes")
    refusal = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    assert "h3: it has the state of the agent on h2" in refusal
    assert "would end" not in refusal
    accepted = cluster.mesosctl("bootstrap", "--limit", "h3", "--yes", "--accept", "agent-identity")
    assert "bootstrap --limit prepare" in accepted.stderr
    cluster.mesosctl("bootstrap", "--limit", "prepare", "--yes")
    cluster.mesosctl("start-cluster", "--limit", "h3")
    assert cluster.green_status()["masters"]["agents"] == 2


def test_doctor_names_a_stopped_docker_and_an_agent_that_is_cut_off(cluster):
    unit_health.exempt_hosts(cluster.lab, "h2", reason="its agent keeps running after the masters have shut it out")
    cluster.sh("h3", "systemctl stop docker.socket docker")
    assert causes(cluster) == [("docker-stopped", ["h3"])]
    cluster.sh("h3", "systemctl start docker")
    cluster.edit(lambda document: document["hosts"].pop("h2"))
    cluster.mesosctl("bootstrap", "--yes", "--accept", "agent-removed")
    eventually(lambda: cluster.status()["masters"]["agents"] == 1)
    assert {"cut-off", "lost-volume"} & {id for id, hosts in causes(cluster) if hosts == ["h2"]}
