"""Which changes of its proxy settings restart Docker, and which wait for its next restart."""

import base64
import re
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.proxy import DOCKER_LOGIN_FILE, ProxyFiles
from mesosctl.inspection.proxy import proxy_settings
from mesosctl.model import Cluster, Host, NoProxy, Proxy, ProxyUrl, Role, Secret
from mesosctl.resources.program import Mode, compile_program
from mesosctl.resources.types import Block, File
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy import configuration as proxy_configuration
from mesosctl.tasks.proxy import docker as docker_proxy
from mesosctl.tasks.proxy import docker_nodes

URL = ProxyUrl("http", "proxy.corp", 3128)
EXCEPTIONS = NoProxy(hosts=("localhost", "10.9.9.9"))
NODES = {"a1": "10.0.0.1", "node2.corp": "10.0.0.2"}
RUNNING = DockerFacts(path="/usr/bin/dockerd", running=True, live_restore=True)
SYSTEMS = {
    "drop-in": replace(make_typical_facts("debian"), docker_engine=RUNNING),
    "sysconfig": replace(
        make_typical_facts("redhat"), docker_engine=RUNNING, docker_unit_files=(docker_proxy.SYSCONFIG,)
    ),
    "init script": replace(make_typical_facts("debian"), docker_engine=RUNNING, init="script"),
}
OTHER_NODES = {
    "joins": NODES | {"a3": "10.0.0.3"},
    "joins first": {"a0": "10.0.0.3"} | NODES,
    "leaves": {"a1": "10.0.0.1"},
    "moves": NODES | {"node2.corp": "fd00::2"},
}


def cluster(nodes=NODES, **changes):
    proxy = Proxy(http=URL, https=URL, username="ann", password=Secret("env:P", "50%"), no_proxy=EXCEPTIONS)
    hosts = tuple(Host(name=name, address=address, roles=frozenset({Role.AGENT})) for name, address in nodes.items())
    return Cluster(name="c", path=Path("i.yaml"), state_dir=Path("s"), hosts=hosts, proxy=replace(proxy, **changes))


def written(cluster, facts):
    """Docker's files after a run, by path."""
    resources = proxy_configuration.resources(cluster, cluster.host("a1"), facts)
    return {item.path: item.content for item in resources if isinstance(item, File | Block) and "docker" in item.path}


def planned(cluster, facts, files):
    facts = replace(facts, proxy_files=ProxyFiles(docker=files))
    resources = proxy_configuration.resources(cluster, cluster.host("a1"), facts)
    # A file that stays as it is restarts nothing.
    unchanged = (f"file {DOCKER_LOGIN_FILE}", files.get(DOCKER_LOGIN_FILE))
    return [item for item in resources if (item.id, getattr(item, "content", "")) != unchanged]


def restarts_docker(resources):
    return any("docker" in item.notify for item in resources if isinstance(item, File | Block))


@pytest.fixture(params=SYSTEMS.values(), ids=SYSTEMS)
def facts(request):
    return request.param


@pytest.mark.parametrize("nodes", OTHER_NODES.values(), ids=OTHER_NODES)
def test_other_nodes_are_written_and_wait_for_the_next_restart(facts, nodes):
    resources = planned(cluster(nodes), facts, written(cluster(), facts))

    assert not restarts_docker(resources)
    assert resources.count(docker_nodes.make_postponement_note()) == 1
    assert (docker_nodes.make_systemd_reload("docker") in resources) is (facts.init == "systemd")
    for path, content in written(cluster(nodes), facts).items():
        assert path == DOCKER_LOGIN_FILE or {*nodes, *nodes.values()} <= set(docker_nodes.parse_no_proxy(content))


@pytest.mark.parametrize("networks", [(), ("10.0.0.0/8",)], ids=["nodes listed", "nodes in a network"])
def test_an_upgrade_adds_the_zones_of_apps_without_a_restart(facts, networks, monkeypatch):
    def make_cluster():
        return cluster({"10.0.0.1": "10.0.0.1", "a1": "10.0.0.2"}, no_proxy=NoProxy(hosts=("a1",), cidrs=networks))

    with monkeypatch.context() as release_0_12:
        nodes = () if networks else ("10.0.0.1", "10.0.0.2")
        release_0_12.setattr(no_proxy, "list_added_for_docker", lambda *_: nodes)
        files = written(make_cluster(), facts)

    assert files != written(make_cluster(), facts)
    assert not restarts_docker(planned(make_cluster(), facts, files))


@pytest.mark.parametrize("listed", ["10.0.0.1,10.0.0.2", "10.0.0.1,node2.corp,gone.corp"])
def test_the_files_of_release_0_5_are_replaced_without_a_restart(facts, listed):
    def of_earlier_release(content):
        content = content.replace(",".join(no_proxy.list_added_for_docker(cluster())), listed)
        return re.sub(r"# Nodes at the end.*\n", "", content)

    files = {path: of_earlier_release(content) for path, content in written(cluster(), facts).items()}
    assert not restarts_docker(planned(cluster(), facts, files))


@pytest.mark.parametrize(
    "changes",
    [
        {"https": ProxyUrl("http", "other.corp", 3128)},
        {"password": Secret("env:P", "new")},
        {"no_proxy": NoProxy(hosts=("localhost",))},
        {"no_proxy": replace(EXCEPTIONS, domains=("corp",))},
        {"no_proxy": replace(EXCEPTIONS, nodes=False)},
    ],
    ids=["address", "password", "last exception removed", "exception added", "no nodes"],
)
def test_any_other_change_restarts_docker_even_if_a_node_joins_too(facts, changes):
    resources = planned(cluster(OTHER_NODES["joins"], **changes), facts, written(cluster(), facts))
    assert restarts_docker(resources)
    assert docker_nodes.make_postponement_note() not in resources


def test_a_line_that_was_added_by_hand_causes_no_restart(facts):
    files = written(cluster(), facts)
    files |= {path: f"{content}Environment=A=b\n" for path, content in files.items() if path != DOCKER_LOGIN_FILE}
    assert not restarts_docker(planned(cluster(OTHER_NODES["joins"]), facts, files))


def test_restoring_any_missing_setting_restarts_docker(facts):
    files = written(cluster(), facts)
    settings = [(path, line) for path, text in files.items() for line in re.findall(r"(?m)^[^#\n].*\n", text)]
    assert settings

    for path, line in settings:
        assert restarts_docker(planned(cluster(), facts, files | {path: files[path].replace(line, "")})), line


def test_a_second_run_announces_and_reloads_nothing(facts):
    resources = planned(cluster(), facts, written(cluster(), facts))
    assert not {docker_nodes.make_postponement_note(), docker_nodes.make_systemd_reload("docker")} & set(resources)


def test_a_revert_restarts_docker():
    facts = SYSTEMS["drop-in"]
    resources = planned(cluster(), facts, written(cluster(), facts))
    program = compile_program(resources, Mode(write=True, revert=True), nonce="n", step_timeout=1)
    assert re.search(rf"(?m)^restore \d+ {docker_proxy.DROP_IN} \S+ docker$", program)


@pytest.mark.parametrize(
    ("running", "is_written", "passes"),
    [
        ("localhost,10.9.9.9,10.0.0.1,10.0.0.7", True, True),
        ("localhost,10.9.9.9,10.0.0.1,10.0.0.7", False, False),
        ("localhost,10.0.0.1", True, False),
        ("localhost,10.9.9.9,10.0.0.0/8", True, False),
    ],
)
def test_proxy_show_excuses_only_nodes_that_wait(running, is_written, passes):
    answer = PrintedValues("-")
    answer.add_line("- tool docker")
    answer.add_line(f"- setting docker NoProxy {running}")
    for path, content in written(
        cluster() if is_written else cluster(OTHER_NODES["leaves"]), make_typical_facts("debian")
    ).items():
        answer.add_line(f"- docker_proxy {path} {base64.b64encode(content.encode()).decode()}")

    settings = proxy_settings.parse_tool_settings(cluster(), cluster().host("a1"), answer)
    assert [setting.as_declared for setting in settings if setting.key == "NoProxy"] == [passes]
