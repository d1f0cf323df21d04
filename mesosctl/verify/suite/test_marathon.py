"""The checks that `mesosctl verify` runs for Marathon: its service, its leader, and its registration with Mesos."""

from testinfra.host import Host

from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.verify.checks import check
from mesosctl.verify.http import Ask, ask_all, ask_leading_master
from mesosctl.verify.services import (
    assert_open_files_limit,
    assert_restarts_on_exit,
    assert_running,
    assert_starts_at_boot,
)

TITLE = "Marathon"


@check(Role.MARATHON)
def test_marathon_start_script(host: Host, cluster: Cluster) -> None:
    """Marathon's start script exists and has the cluster's settings"""
    script = host.file(f"{cluster.marathon.home}/bin/start-marathon")
    assert script.exists, f"{cluster.marathon.home}/bin/start-marathon is missing"
    assert script.mode & 0o111 == 0o111, f"it has the mode {script.mode:o}"
    assert f"--http_port {cluster.marathon.port}" in script.content_string, "it starts Marathon on another port"


@check(Role.MARATHON)
def test_marathon_starts_with_the_host(host: Host) -> None:
    """Marathon starts with the host"""
    assert_starts_at_boot(host, "marathon")


@check(Role.MARATHON)
def test_marathon_starts_again(host: Host) -> None:
    """Marathon starts again when its program ends"""
    assert_restarts_on_exit(host, "marathon")


@check(Role.MARATHON)
def test_marathon_answers(host: Host, node: Node, cluster: Cluster, ask: Ask) -> None:
    """Marathon runs and responds"""
    assert_running(host, "marathon")
    assert_open_files_limit(host, "marathon", cluster.limits.nofile)
    answer = ask(node, Role.MARATHON, "/ping")
    assert answer.status == 200, f"/ping answers {answer.status}"


@check(Role.MARATHON, once=True)
def test_one_marathon_leads(cluster: Cluster, ask: Ask) -> None:
    """One Marathon leads, and all name the same leader"""
    answers = ask_all(ask, cluster, Role.MARATHON, "/v2/leader")
    leaders = {name: answer.json.get("leader") for name, answer in answers.items() if answer.status == 200}
    assert leaders, "none leads"
    assert len(set(leaders.values())) == 1, f"they name {leaders}"


@check(Role.MARATHON, once=True)
def test_marathon_framework(cluster: Cluster, ask: Ask) -> None:
    """Marathon is an active framework of the leading master"""
    frameworks = ask_leading_master(ask, cluster, "/frameworks").json["frameworks"]
    active = [framework["name"] for framework in frameworks if framework["active"] and framework["name"] == "marathon"]
    assert len(active) == 1, f"it has {len(active)} of them"
