"""A setting is in effect, not just in a file: every service of ours, on one secured host behind a proxy."""

import json
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

import pytest

from mesosctl import lab, tasks
from mesosctl.engine.run import Run
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.lab import ImageKind
from mesosctl.resources.types import ANY_SERVICE, Command, Resource, Service
from mesosctl.tasks.components import COMPONENTS
from mesosctl.transport.pool import open_transport
from tests.cluster import traced
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy
from tests.helpers.sites.lab_proxy import LabProxy
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

OWN = "http://127.0.0.1:9/"
NGINX = {"type": "DOCKER", "docker": {"image": "nginx"}}
OWN_VARIABLES = dict.fromkeys(("http_proxy", "https_proxy"), OWN)
APPS = {
    "command": {},
    "docker": {"container": NGINX},
    "own-command": {"env": OWN_VARIABLES},
    "own-docker": {"container": NGINX, "env": OWN_VARIABLES},
}


@pytest.fixture(scope="module")
def host(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("readers", 1, ImageKind.BAKED) as made:
        lab_proxy.cut_off(made)
        roles = {"h1": "zookeeper master marathon agent ingress monitoring"}
        yield initialized(made, roles, tmp_path_factory.mktemp("readers") / "inventory.yaml")


@pytest.fixture(scope="module")
def proxies(host: Cluster) -> Iterator[tuple[LabProxy, LabProxy]]:
    address, folder = host.lab.hosts[0].address, host.inventory.parent
    with lab_proxy.running(address, folder / "first") as first, lab_proxy.running(address, folder / "second") as second:
        yield first, second


@pytest.fixture(scope="module")
def cluster(host: Cluster, proxies: tuple[LabProxy, LabProxy]) -> Cluster:
    def declare(document: dict[str, Any]) -> None:
        document.setdefault("ingress", {})["acme"] = {"accept_terms": True, "directory": "https://acme.invalid/"}
        document["monitoring"] = {"alerts": {"webhooks": ["http://alerts.invalid/"]}}

    host.edit(declare)
    use(host, proxies[0].url)
    host.mesosctl("bootstrap", "--yes")
    host.mesosctl("start-cluster")
    return host


def use(cluster: Cluster, url: str) -> None:
    cluster.edit(lambda document: document.update(proxy={"http": url, "https": url, "tools": {"containers": True}}))


def declared_resources(cluster: Cluster) -> list[Resource]:
    declared = load_inventory(cluster.inventory)
    with Run(declared, open_transport(declared), action="test") as run:
        run.gather()
    host, facts = declared.host("h1"), run.facts["h1"]
    return [resource for stage in tasks.STAGES for resource in tasks.resources_of(stage, declared, host, facts)]


def declared_readers(resources: list[Resource]) -> dict[str, set[str]]:
    """The services by path. A command that makes a file has the path at the end of its name."""
    readers = defaultdict(set)
    for resource in resources:
        path = resource.name.split()[-1] if isinstance(resource, Command) else getattr(resource, "path", "")
        readers[path].update(resource.notify, resource.reread_by)
    return readers


def managed_files(cluster: Cluster, resources: list[Resource]) -> set[str]:
    """The declared files, and those that the host has recorded as written by any other means."""
    recorded = cluster.sh("h1", r"sed -n 's/^\(created\|original\) //p' /var/lib/mesosctl/manifest").split()
    paths = " ".join([*recorded, *(resource.path for resource in resources if getattr(resource, "content", ""))])
    return set(cluster.sh("h1", f"for path in {paths}; do [ ! -f $path ] || echo $path; done").split())


def is_ready(cluster: Cluster, service: Service) -> bool:
    return cluster.lab.exec("h1", ["sh", "-c", service.ready]).returncode == 0


def test_every_file_that_a_service_reads_is_declared(cluster: Cluster) -> None:
    resources = declared_resources(cluster)
    readers, managed = declared_readers(resources), managed_files(cluster, resources)
    services = {resource.name: resource for resource in resources if isinstance(resource, Service)}
    assert {component.service for component in COMPONENTS} <= set(services), "give the host the new role"
    traced.install(cluster, "h1")
    with traced.restarted(cluster, "h1", services) as opened:
        cluster.green_status()
        eventually(lambda: all(is_ready(cluster, service) for service in services.values()))
    read = {(name, path) for name in services for path in opened[name] & managed}
    assert {component.service for component in COMPONENTS} <= {name for name, _ in read}
    assert ("mesos-agent", "/etc/mesos-agent-proxy.sh") in read
    undeclared = sorted(f"{name} reads {path}" for name, path in read if not readers[path] & {name, ANY_SERVICE})
    assert not undeclared, "\n".join(undeclared)


def test_a_new_proxy_reaches_every_service(cluster: Cluster, proxies: tuple[LabProxy, LabProxy]) -> None:
    cluster.green_status()
    lab.load(cluster.lab, "nginx", ["h1"])
    apps = [
        {"id": f"/{name}", "cmd": "echo HTTPS_PROXY=$HTTPS_PROXY; sleep 3600", "cpus": 0.05, "mem": 32, **own}
        for name, own in APPS.items()
    ]
    file = cluster.inventory.with_name("apps.json")
    file.write_text(json.dumps(apps))
    cluster.mesosctl("app", "apply", str(file))
    sleepers = cluster.sh("h1", "pgrep -xf 'sleep 3600'")

    use(cluster, OWN)
    assert "proxy-unreachable" in cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    use(cluster, proxies[1].url)
    said = cluster.mesosctl("proxy", "set", "--yes").stderr
    assert "previous proxy settings: /command, /docker\n" in said
    assert cluster.sh("h1", "pgrep -xf 'sleep 3600'") == sleepers
    cluster.mesosctl("plan")

    cluster.mesosctl("app", "restart", "/docker")
    assert f"HTTPS_PROXY={proxies[1].url}" in cluster.mesosctl("app", "logs", "/docker").stdout
    assert "/command still runs" in cluster.mesosctl("proxy", "show").stdout


def test_an_agent_that_kept_an_old_proxy_is_found_and_repaired(cluster: Cluster) -> None:
    profile = "/etc/mesos-agent-proxy.sh"
    cluster.sh("h1", f"cp {profile} /tmp/ours; echo export http_proxy={OWN} >{profile}; systemctl restart mesos-agent")
    cluster.green_status()
    cluster.sh("h1", f"cp /tmp/ours {profile}")
    assert f"{OWN}  not as declared" in cluster.mesosctl("proxy", "show", expect=ExitCode.FAILED).stdout
    broken = cluster.broken("-k", "proxy or reach_names")
    assert broken == {("h1", "test_agent_proxy"), ("h1", "test_tasks_reach_names_and_vips")}
    said = cluster.mesosctl("doctor", expect=ExitCode.FAILED).stdout
    assert "send the names of apps to the proxy" in " ".join(said.split())
    assert "agents have outdated proxy settings" in said
    cluster.mesosctl("restart", "mesos-agent", "--yes")
    cluster.mesosctl("doctor")


def test_an_old_proxy_is_found_in_the_real_environments(cluster: Cluster) -> None:
    cluster.sh("h1", "echo http_proxy=http://127.0.0.1:7 >>/etc/environment")
    cluster.sh("h1", "echo export https_proxy=http://127.0.0.1:8 >>/etc/profile")
    cluster.sh("h1", f"systemctl set-environment HTTP_PROXY={OWN}")
    overrides = cluster.report("proxy", "show", expect=ExitCode.FAILED)["overrides"]["h1"]
    cluster.sh("h1", "sed -i /_proxy=/d /etc/environment /etc/profile; systemctl unset-environment HTTP_PROXY")
    assert [override["message"] for override in overrides] == [
        "/etc/environment overrides the inventory's proxy for SSH commands: it sets 127.0.0.1:7",
        "/etc/profile overrides the inventory's proxy for login shells: it sets 127.0.0.1:8",
        "the variable HTTP_PROXY overrides the inventory's proxy for systemd's units: it sets 127.0.0.1:9",
    ]


def test_a_dead_proxy_fails_doctor(cluster: Cluster, proxies: tuple[LabProxy, LabProxy]) -> None:
    lab_proxy.stop(proxies[1].folder)
    assert "the proxy does not answer" in cluster.mesosctl("doctor", "--no-probe", expect=ExitCode.FAILED).stdout


def test_unset_reaches_every_service(cluster: Cluster) -> None:
    assert "/command, /docker" in cluster.mesosctl("proxy", "unset", "--yes").stderr
    cluster.sh("h1", "[ ! -e /root/.m2 ]")
    cluster.edit(lambda document: document.pop("proxy"))
    cluster.mesosctl("plan")
    cluster.mesosctl("proxy", "show")
