"""The safety checks for Mesos and Marathon on a real host, whose files are those that `bootstrap` writes: each layout
that the inventory allows, also when the inventory declares another one by now."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from mesosctl.engine.claim_conflicts import add_occupants
from mesosctl.engine.gather import gather
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.network import NetworkFacts
from mesosctl.lab import Lab
from mesosctl.model import (
    Authentication,
    Cluster,
    Credentials,
    DockerSettings,
    Host,
    MarathonSettings,
    Mesos,
    MesosAgent,
    MesosMaster,
    Proxy,
    ProxyUrl,
    Role,
    Secret,
    Tls,
    Zookeeper,
)
from mesosctl.model.distribution import MesosPackages
from mesosctl.resources.program import APPLY, Mode, compile_program
from mesosctl.resources.types import Resource
from mesosctl.tasks import safety_checks
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.mesos import configuration as mesos
from mesosctl.tasks.mesos import service as mesos_service

HOST = Host(name="h1", address="10.0.0.1", roles=frozenset({Role.MASTER, Role.AGENT, Role.MARATHON}))
OTHER = Host(name="h2", address="10.0.0.2", roles=frozenset({Role.ZOOKEEPER, Role.MASTER}), zookeeper_id=1)
WORK = "/srv/guards/mesos"
DATA = f"""
mkdir -p {WORK}/replicated_log {WORK}/agent/volumes/roles/r/v
touch {WORK}/replicated_log/CURRENT
printf 'started %s\\n' mesos-master marathon >>/var/lib/mesosctl/manifest
run={WORK}/agent/meta/slaves/S1/frameworks/F/executors/web.1/runs
mkdir -p $run/old/tasks/web.0 $run/now/tasks/web.1
echo TASK_RUNNING >$run/now/tasks/web.1/task.updates
touch $run/old/executor.sentinel
ln -sfn now $run/latest
ln -sfn S1 {WORK}/agent/meta/slaves/latest
printf '\\012\\001' >{WORK}/agent/meta/slaves/S1/slave.info
"""
"""What Apache Mesos leaves: a replicated log, one task that runs and one that has ended, and a persistent volume."""


def declared(prefix: str, home: str) -> Cluster:
    master, agent = MesosMaster(work_dir=WORK), MesosAgent(work_dir=f"{WORK}/agent")
    return Cluster(
        name="c",
        path=Path("i"),
        state_dir=Path("s"),
        hosts=(HOST, OTHER),
        mesos=Mesos(prefix=prefix, quorum=2, master=master, agent=agent),
        marathon=MarathonSettings(home=home),
        distribution="preinstalled",
    )


@pytest.fixture
def set_up(plain_host: Lab) -> Iterator[Callable[..., None]]:
    """Writes the configuration of a cluster to the host, which looks as if its Mesos had run; gone after the test."""
    used: list[tuple[list[Resource], str]] = []

    def run(text: str) -> None:
        done = plain_host.exec("h1", ["sh", "-s"], stdin=text.encode())
        assert done.returncode == 0, done.stdout.decode() + done.stderr.decode()

    def apply(resources: list[Resource], mode: Mode) -> None:
        run(compile_program(resources, mode, nonce="f00dcafe", step_timeout=60))

    def set_up(made: Cluster, init: str = "systemd") -> None:
        its = replace(make_typical_facts("debian"), init=init)
        modules = (mesos, mesos_service, marathon)
        resources = [item for module in modules for item in module.resources(made, HOST, its)]
        programs = [f"{made.mesos.prefix}/sbin/mesos-{name}" for name in ("master", "agent")]
        programs.append(f"{made.marathon.home}/bin/start")
        used.append((resources, " ".join(programs)))
        apply(resources, APPLY)
        run(f"{DATA}for path in {used[-1][1]}; do mkdir -p ${{path%/*}}; echo ELF >$path; done")

    yield set_up
    for resources, programs in used:
        run(f"rm -f {programs}")
        apply(resources, Mode(write=True, revert=True))
    run("rm -rf /srv/guards; sed -i '/^started /d' /var/lib/mesosctl/manifest")


def facts(lab: Lab, made: Cluster) -> Facts:
    def execute(program: str, line: Callable[[str], None]) -> None:
        done = lab.exec("h1", ["sh", "-s"], stdin=program.encode())
        assert not done.stderr, done.stderr.decode()
        for text in done.stdout.decode().splitlines():
            line(text)

    # the addresses of these inventories are made up
    return replace(add_occupants(made, HOST, gather(made, HOST, execute), execute), network=NetworkFacts())


def refused(lab: Lab, made: Cluster) -> dict[str, str]:
    """What each refusal says, by id. The other hosts of the cluster are new."""
    return changes_to_validate(made, facts(lab, made))


def changes_to_validate(made: Cluster, its: Facts) -> dict[str, str]:
    everything = {host.name: make_typical_facts("debian") for host in made.hosts} | {"h1": its}
    return {refusal.id: refusal.text for refusal in safety_checks.find_refusals(made, everything)}


def changes(made: Cluster) -> dict[str, Cluster]:
    """An inventory for each refusal, made from the one that the host was set up by."""

    def mesos(**keys: Any) -> Cluster:
        return replace(made, mesos=replace(made.mesos, **keys))

    def agent(**keys: Any) -> Cluster:
        return mesos(agent=replace(made.mesos.agent, **keys))

    elsewhere = (HOST, replace(OTHER, name="h9", address="10.0.0.9"))
    asking = Authentication(credentials={"operator": Secret("env:X", "x")}, operators="none")
    return {
        "agent-identity": agent(port=6051),
        "agent-containers": agent(containerizers=("mesos",)),
        "agent-authentication": agent(flags={"authenticate_http_executors": "true"}),
        "agent-removed": replace(made, hosts=(replace(HOST, roles=HOST.roles - {Role.AGENT}), OTHER)),
        "agent-tls": mesos(tls=Tls(certificate="c", key="k")),
        "framework-authentication": mesos(authentication=asking),
        "marathon-removed": replace(made, hosts=(replace(HOST, roles=HOST.roles - {Role.MARATHON}), OTHER)),
        "mesos-distribution": replace(made, distribution="bundled"),
        "mesos-master-left": replace(made, hosts=elsewhere),
        "mesos-quorum-to-one": replace(
            mesos(quorum=1), hosts=(HOST, replace(OTHER, roles=frozenset({Role.ZOOKEEPER})))
        ),
        "zookeeper-replaced": replace(made, hosts=elsewhere),
    }


LAYOUTS = [
    ("/usr/local", "/usr/local/marathon", "systemd"),
    ("/usr", "/srv/guards/marathon", "systemd"),
    ("/srv/guards/prefix", "/opt/marathon", "systemd"),
    ("/usr", "/usr/local/marathon", "script"),
]


@pytest.mark.parametrize(("prefix", "home", "init"), LAYOUTS)
def test_each_layout(plain_host: Lab, set_up: Callable[..., None], prefix: str, home: str, init: str) -> None:
    made = declared(prefix, home)
    set_up(made, init)
    its = facts(plain_host, made)
    assert changes_to_validate(made, its) == {}
    for refusal, other in changes(made).items():
        assert refusal in changes_to_validate(other, its)
    principal = replace(made, marathon=replace(made.marathon, flags={"mesos_authentication_principal": "m"}))
    assert changes_to_validate(principal, its) == {}
    alone = safety_checks.find_refusals(principal, {"h1": its})
    assert "marathon-principal" in [refusal.id for refusal in alone], "the other agents would tell the former one"
    changed = replace(  # what is in place counts, although the inventory names other places by now
        made,
        distribution=MesosPackages(("mesos",)),
        mesos=replace(
            made.mesos,
            prefix="/srv/guards/new",
            quorum=3,
            master=MesosMaster(work_dir="/srv/guards/other"),
            agent=MesosAgent(work_dir="/srv/guards/another"),
        ),
        marathon=MarathonSettings(home="/srv/guards/new/marathon", zk_path="/other"),
        hosts=(
            HOST,
            OTHER,
            replace(OTHER, name="h3", address="10.0.0.3"),
            replace(OTHER, name="h4", address="10.0.0.4"),
        ),
    )
    found = refused(plain_host, changed)
    assert sorted(found) == [
        "agent-work-dir",
        "marathon-zk-path",
        "mesos-distribution",  # no Marathon of Apache's in the new place: the bundled one would run
        "mesos-quorum-step",
        "mesos-registry",
    ]
    assert found["agent-work-dir"].endswith("These tasks would end: web.1. 1 persistent volume would be lost")


def test_credentials_of_zookeeper(plain_host: Lab, set_up: Callable[..., None]) -> None:
    """The address with them is in a file of its own, and for Marathon among other secrets."""

    def made(password: str) -> Cluster:
        credentials = Credentials("user", Secret("env:X", password))
        plain = declared("/usr/local", "/usr/local/marathon")
        return replace(plain, zookeeper=Zookeeper(credentials=credentials), mesos=replace(plain.mesos, quorum=1))

    set_up(made("it's"))
    assert refused(plain_host, made("it's")) == {}
    assert list(refused(plain_host, made("other"))) == ["zookeeper-login"]
    grown = replace(made("it's"), mesos=replace(made("it's").mesos, quorum=2))
    assert list(refused(plain_host, grown)) == ["mesos-quorum-from-one"]
    assert list(refused(plain_host, replace(made("it's"), marathon=MarathonSettings(zk_path="/other")))) == [
        "marathon-zk-path"
    ]


def test_a_damaged_file_is_reported(plain_host: Lab, set_up: Callable[..., None]) -> None:
    made = declared("/usr", "/usr/local/marathon")
    set_up(made)
    plain_host.exec("h1", ["sh", "-c", "echo 'if then' >>/etc/mesos/mesos-agent-env.sh"])
    assert list(refused(plain_host, made)) == ["mesos-unread"]


def test_software_that_does_not_fit(plain_host: Lab) -> None:
    """An old release without Python, and settings of Maven that nobody can merge into."""
    made = replace(declared("/usr/local", "/usr/local/marathon"), distribution="bundled", hosts=(HOST,))
    proxied = replace(made, proxy=Proxy(http=ProxyUrl("http", "proxy", 3128)))
    break_it = """
    mkdir -p /root/.m2 && echo '<settings>' >/root/.m2/settings.xml
    cp /usr/lib/os-release /srv/os-release && sed -i '/^VERSION_ID=/s/=.*/=11/' /usr/lib/os-release
    chmod -x /usr/bin/python3.* 2>/dev/null || :
    """
    mend_it = """
    rm -r /root/.m2
    cat /srv/os-release >/usr/lib/os-release && rm /srv/os-release
    chmod +x /usr/bin/python3.* 2>/dev/null || :
    """
    assert refused(plain_host, proxied) == {}
    plain_host.exec("h1", ["sh", "-c", break_it])
    try:
        assert sorted(refused(plain_host, proxied)) == ["maven-settings", "mesos-python"]
    finally:
        plain_host.exec("h1", ["sh", "-c", mend_it])


SOURCE = """Types: deb
URIs: https://download.docker.com/linux/debian
Suites: bookworm
Components: test
Signed-By: /etc/apt/keyrings/vendor.asc
"""


@pytest.mark.parametrize(
    ("path", "content", "refusal"),
    [
        ("/usr/local/bin/docker", "#!/bin/sh\necho podman version 4.3.1\n", "docker-engine"),
        ("/snap/docker/current/bin/dockerd", "", "docker-engine"),
        ("/etc/apt/sources.list.d/vendor.sources", SOURCE, "docker-channel"),
    ],
)
def test_docker_that_agents_cannot_use(plain_host: Lab, path: str, content: str, refusal: str) -> None:
    made = replace(declared("/usr/local", "/usr/local/marathon"), hosts=(HOST,), docker=DockerSettings(source="docker"))
    assert refused(plain_host, made) == {}
    put = f"mkdir -p {Path(path).parent} && cat >{path} && chmod 755 {path}"
    plain_host.exec("h1", ["sh", "-c", put], stdin=content.encode())
    try:
        assert list(refused(plain_host, made)) == [refusal]
    finally:
        plain_host.exec("h1", ["sh", "-c", f"rm -r {path} /snap"])
