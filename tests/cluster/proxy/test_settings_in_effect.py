"""A setting is in effect, not just in a file: every service of ours, on one secured host behind a proxy."""

import json
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from mesosctl import lab, tasks
from mesosctl.engine.run import Run
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.lab import ImageKind
from mesosctl.resources.types import ANY_SERVICE, Command, Resource, Service
from mesosctl.tasks.components import COMPONENTS
from mesosctl.transport.pool import open_transport
from tests.cluster import traced
from tests.cluster.by_hand import make_home
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab
from tests.helpers.sites import company_proxy, lab_proxy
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
INSTALL_LOCALE_AND_TCSH = (
    "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -qy install locales tcsh && "
    "localedef -i en_US -f UTF-8 en_US.UTF-8"
)
OLDER_SETTINGS = r"""
touch /etc/default/locale; cp /etc/maven/settings.xml /root/.bashrc /etc/default/locale /var/tmp
sed -i '0,/<proxies>/s||&<proxy><id>site</id><host>127.0.0.1</host><port>7</port></proxy>|' /etc/maven/settings.xml
cat >>/root/.bashrc <<'END'
case $- in *i*) ;; *) return ;; esac
printf -v no_proxy '%s,' 198.51.100.{1..9}
export no_proxy="${no_proxy%,}"
END
echo 'export HTTPS_PROXY=http://127.0.0.1:7' >/etc/profile.d/PROXY.sh
echo LANG=en_US.UTF-8 >/etc/default/locale
"""
SET_UP_BY_HAND = r"""
mkdir -p /usr/local/etc/mesos; cd /usr/local/etc/mesos
printf '%s\n' 'export http_proxy=http://CORP%5Cbob:made-up@proxy.test:3130/' 'export https_proxy=$http_proxy' \
    'export no_proxy=localhost,nexus,registry.corp.test:5000' >/etc/profile.d/proxy.sh
echo 'export MESOS_log_dir=/var/log/mesos/master' >mesos-master-env.sh
printf 'export %s\n' 'MESOS_work_dir=/home/$USER/work' 'MESOS_attributes="rack:$(touch /tmp/ran)"' \
    HADOOP_HOME=/opt/hadoop MESOS_log_dir=/var/log/mesos/agent >mesos-agent-env.sh
"""
UNUSUAL_LOGINS = {
    "dash": "usermod -s /bin/dash root",
    "tcsh": "usermod -s /bin/tcsh root",
    "prints and reads": "echo 'case $- in *i*) printf Welcome; read -r answer ;; esac' >>/root/.bashrc",
    "becomes another shell": "echo 'case $- in *i*) exec tcsh ;; esac' >>/root/.bashrc",
    "needs a terminal": "echo 'case $- in *i*) exec false ;; esac' >>/root/.bashrc",
    "adds an exception": "echo 'export no_proxy=$no_proxy,nexus ftp_proxy=$http_proxy' >>/root/.bashrc",
    "has the guide's gitproxy": "git config --file /root/.gitconfig core.gitproxy gitproxy",
}


@pytest.fixture(scope="module")
def host(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("readers", 1, ImageKind.BAKED) as made:
        made.exec("h1", ["sh", "-c", INSTALL_LOCALE_AND_TCSH]).check_returncode()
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


def test_init_takes_over_what_is_in_effect(host: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """This test comes first, because mesosctl must not manage the host yet."""
    monkeypatch.setenv("HOME", str(make_home(tmp_path, host.lab.key, host.lab.state.known_hosts)))
    host.sh("h1", SET_UP_BY_HAND)
    try:
        text = host.mesosctl("init", "--from", host.entry("h1"), "--output", "-").stdout
    finally:
        host.sh("h1", "rm -r /usr/local/etc/mesos /etc/profile.d/proxy.sh; [ ! -e /tmp/ran ]")

    proxy = yaml.safe_load(text)["proxy"]
    assert (proxy["https"], proxy["username"]) == ("http://proxy.test:3130/", "CORP\\bob")
    assert "nexus" in proxy["no_proxy"]["hosts"]
    for remark in ("sh:1: MESOS_work_dir", "sh:2: MESOS_attributes", "sh:3: HADOOP_HOME", "/var/log/mesos/agent"):
        assert remark in text


@pytest.fixture(scope="class")
def behind_squid(host: Cluster) -> Iterator[None]:
    with company_proxy.run_squids(str(lab_proxy.network_of(host.lab.hosts[0].address)[1])) as squid:
        url = str(squid.urls["open"])
        proxy = {"http": url, "https": url, "no_proxy": ".corp.test", "tools": {"packages": False}}
        host.edit(lambda document: document.update(proxy=proxy))
        yield
        host.mesosctl("proxy", "unset", "--yes")


@pytest.mark.usefixtures("behind_squid")
class TestOlderSettings:
    """These tests come early, because they need a host that has not been set up."""

    def test_those_that_win_are_disabled_or_fail_every_command(self, host: Cluster) -> None:
        host.sh("h1", OLDER_SETTINGS)
        for command in ("bootstrap -y -l prepare", "proxy set --yes", "proxy show", "proxy test", "verify -k proxy"):
            done = host.mesosctl(*command.split(), expect=ExitCode.FAILED)
            print(done.stdout, done.stderr)
            said = " ".join(f"{done.stdout} {done.stderr}".split())
            assert "/root/.bashrc overrides the inventory's proxy for login shells: it sets a no_proxy" in said, command
            assert "through 127.0.0.1:7, but should connect directly" in said, command
            assert "/etc/maven/settings.xml" in said, command
        assert "HTTPS_PROXY_disabled_by_mesosctl" in host.sh("h1", "cat /etc/profile.d/PROXY.sh")

        host.sh("h1", "cd /var/tmp; cp settings.xml /etc/maven; cp locale /etc/default; cp .bashrc /root")
        host.mesosctl("proxy", "set", "--yes")

    def test_squids_refusal_of_git_is_reported(self, host: Cluster) -> None:
        [trial] = host.report("proxy", "test", "git://example.com/")["trials"]["h1"]
        assert trial["message"].endswith("it forbids port 9418, so git:// will fail")

    @pytest.mark.parametrize("login", UNUSUAL_LOGINS)
    def test_a_harmless_login_passes(self, host: Cluster, login: str) -> None:
        host.sh("h1", UNUSUAL_LOGINS[login])
        try:
            shown = host.mesosctl("proxy", "show").stdout
        finally:
            host.sh("h1", "usermod -s /bin/bash root; cp /var/tmp/.bashrc /root; rm -f /root/.gitconfig")
        assert ("does not read /etc/profile.d" in shown) is (login == "tcsh")
        host.sh("h1", "[ ! -s /root/.bash_history ]")

    def test_an_ssh_user_with_sudo_sees_roots_login(self, host: Cluster) -> None:
        inventory = host.inventory.read_text()
        host.edit(lambda document: document["ssh"].update(user="ops", sudo=True))
        host.sh("h1", "echo unset https_proxy >>/root/.bashrc")
        try:
            [override] = host.report("proxy", "show", expect=ExitCode.FAILED)["overrides"]["h1"]
        finally:
            host.inventory.write_text(inventory)
            host.sh("h1", "cp /var/tmp/.bashrc /root")
        assert override["message"].endswith("for login shells: it sets no proxy")
        assert "/root/.bashrc:" in override["fix"]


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
