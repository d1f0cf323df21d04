"""The collection in a site's own playbook repository: an INI inventory with unrelated hosts, a vault, and -vvvv.

The tests build on each other. h1 is the server, h2 an agent that joins and leaves, and h3 somebody else's database.
"""

import json
import re
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from mesosctl.ansible.variables import DEFAULT_CLUSTER_NAME
from mesosctl.lab import ImageKind
from mesosctl.model.state import state_home
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_of
from tests.cluster.playbooks import ROLES, run
from tests.conftest import LabFactory
from tests.helpers.leaks import assert_no_secret
from tests.helpers.toolkit.without_defaults import turn_off_defaults

pytestmark = pytest.mark.slow

PROXY_PASSWORD = "from-the-vault-7Qx"
HOSTS = """\
[zookeeper]
h3 ansible_host={h3}

[mesos_servers]
h1 ansible_host={h1}

[mesos_agent]
h1
{agents}

[spare]
h2 ansible_host={h2}
"""
VARIABLES = {
    "mesosctl_groups": {"zookeeper": "mesos_servers", "mesos_master": "mesos_servers", "marathon": "mesos_servers"},
    "mesosctl_cluster": {
        "secure": True,
        "proxy": {
            "http": "http://127.0.0.1:9",
            "username": "anna",
            "password": "{{ vault_proxy_password }}",
            "tools": {"packages": False},
        },
    },
    "ansible_user": "ops",
    "ansible_become": True,
}
APP = {
    "id": "/rows",
    "cmd": "exec sleep 100000",
    "cpus": 0.1,
    "mem": 32,
    "constraints": [["hostname", "LIKE", "h2"]],
}
FILES = (
    "find /etc /root /home /usr/local /var/lib/mesosctl -type f ! -name 'lock*' ! -path '*/.ansible/*' "
    "-exec md5sum {} + 2>/dev/null | sort"
)
"""Prints a sum of every file that a playbook could change."""


@dataclass
class Repository:
    cluster: Cluster
    folder: Path
    sockets: str

    def list_agents(self, *agents: str) -> None:
        addresses = {host.name: host.address for host in self.cluster.lab.hosts}
        (self.folder / "hosts").write_text(HOSTS.format(**addresses, agents="\n".join(agents)))

    def ansible(self, *command: str, works: bool = True, **environment: str) -> str:
        own = {"ANSIBLE_SSH_CONTROL_PATH_DIR": self.sockets, "PWD": str(self.folder)}
        return run(list(command), self.folder, self.cluster.environment() | own | environment, works=works)

    def play(self, *arguments: str, playbook: str = "mesosctl.cluster.site", works: bool = True) -> str:
        """The log of a playbook, which must contain no secret."""
        log = self.ansible("ansible-playbook", playbook, "-vvvv", "--diff", *arguments, works=works)
        assert_no_secret(log, state_home() / DEFAULT_CLUSTER_NAME, PROXY_PASSWORD)
        return log

    def export(self) -> None:
        self.play("-e", f"mesosctl_file={self.cluster.inventory}", playbook="mesosctl.cluster.inventory")
        self.cluster.mesosctl("hosts", "trust", "--yes")

    def files(self, *hosts: str) -> list[str]:
        return [self.cluster.sh(host, FILES) for host in hosts]

    def process_of(self, host: str, service: str) -> str:
        return self.cluster.sh(host, f"systemctl show -p MainPID --value {service}").strip()


@pytest.fixture(scope="module")
def site(make_lab: LabFactory, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Repository]:
    folder = tmp_path_factory.mktemp("repository")
    roles = {"h1": "master", "h2": "agent", "h3": "agent"}
    with (
        cluster_of(make_lab, "insite", roles, ImageKind.BAKED, folder) as cluster,
        tempfile.TemporaryDirectory() as sockets,  # their paths would be too long in the folder
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setenv("MESOSCTL_PROXY_PASSWORD", PROXY_PASSWORD)
        cluster.inventory.unlink()
        repository = Repository(cluster, folder, sockets)
        _set_up(repository)
        yield repository


def _set_up(site: Repository) -> None:
    folder = site.folder
    (folder / "ansible.cfg").write_text(
        "[defaults]\ninventory = hosts\nvault_password_file = word\ncollections_path = collections\n"
        f"private_key_file = {site.cluster.lab.key}\n"
        "[ssh_connection]\n"
        f"ssh_common_args = -o UserKnownHostsFile={folder}/known -o StrictHostKeyChecking=accept-new\n"
    )
    (folder / "word").write_text("word")
    (folder / "group_vars/all").mkdir(parents=True)
    variables = VARIABLES | {"mesosctl_cluster": turn_off_defaults(VARIABLES["mesosctl_cluster"])}
    (folder / "group_vars/all/mesos.yml").write_text(yaml.safe_dump(variables))
    (folder / "group_vars/all/vault.yml").write_text(f"vault_proxy_password: {PROXY_PASSWORD}\n")
    site.list_agents()

    site.ansible("ansible-vault", "encrypt", "group_vars/all/vault.yml")
    site.ansible("ansible-galaxy", "collection", "build", str(ROLES.parent))
    site.ansible("ansible-galaxy", "collection", "install", "--offline", str(next(folder.glob("*.tar.gz"))))


def changes(log: str) -> dict[str, int]:
    """How many tasks changed something, for the hosts where any did."""
    counts = re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", log, re.MULTILINE)
    return {host: int(count) for host, count in counts if count != "0"}


def test_the_installation_leaves_unrelated_hosts_alone(site: Repository) -> None:
    before = site.files("h2", "h3")

    log = site.play()

    assert changes(log).keys() == {"h1"}
    assert site.files("h2", "h3") == before
    assert not any(f"<{site.cluster.lab.host(name).address}>" in log for name in ("h2", "h3")), "not even a login"


def test_nothing_is_left_to_do_for_a_second_run_or_for_mesosctl(site: Repository) -> None:
    site.export()
    site.cluster.mesosctl("plan")
    assert changes(site.play()) == {}


def test_an_agent_that_is_added_with_limit_waits_for_a_whole_run(site: Repository) -> None:
    site.list_agents("h2")
    server = site.files("h1")

    log = site.play("--limit", "h2")
    assert "The agent of h2 was installed but not started" in log
    assert site.process_of("h2", "mesos-agent") == "0"
    assert site.files("h1") == server

    site.play()
    site.export()
    site.cluster.green_status()


@pytest.mark.parametrize("arguments", [(), ("--limit", "h1"), ("--tags", "mesos_master"), ("--check",)], ids=str)
def test_a_busy_agent_cannot_leave_its_group(site: Repository, arguments: tuple[str, ...]) -> None:
    (site.folder / "app.json").write_text(json.dumps(APP))
    site.cluster.mesosctl("app", "apply", str(site.folder / "app.json"), "--yes", "--stable", "0")
    site.list_agents()
    before = site.files("h1", "h2")

    log = site.play(*arguments, works=False)

    assert "These tasks would keep running outside the cluster: rows." in log
    assert "add -e mesosctl_accept=agent-removed" in log
    assert site.files("h1", "h2") == before


def test_nor_can_it_be_deleted_from_the_inventory_while_one_role_runs_serially(site: Repository) -> None:
    """Only the master can tell what it does."""
    hosts = site.folder / "hosts"
    hosts.write_text(hosts.read_text().partition("[spare]")[0])
    play = {"hosts": "mesos_servers", "serial": 1, "gather_facts": False, "roles": ["mesosctl.cluster.mesos_master"]}
    (site.folder / "masters.yml").write_text(yaml.safe_dump([play]))
    before = site.files("h1")

    assert "[agent-removed]" in site.play(playbook="masters.yml", works=False)

    assert site.files("h1") == before
    site.cluster.green_status()


def test_the_handlers_restart_their_services_on_the_notified_host(site: Repository) -> None:
    site.list_agents("h2")
    handlers = {"mesos-agent": "Restart the agent", "docker": "Restart Docker"}
    task = {"ansible.builtin.raw": "true", "changed_when": "inventory_hostname == 'h2'", "notify": [*handlers.values()]}
    roles = ["mesosctl.cluster.docker", "mesosctl.cluster.mesos_agent"]
    play = {"hosts": "mesos_agent", "gather_facts": False, "roles": roles, "tasks": [task]}
    (site.folder / "own.yml").write_text(yaml.safe_dump([play]))
    before = {(host, service): site.process_of(host, service) for host in ("h1", "h2") for service in handlers}

    site.play(playbook="own.yml")

    restarted = {place for place, process in before.items() if site.process_of(*place) != process}
    assert restarted == {("h2", "mesos-agent"), ("h2", "docker")}
    site.cluster.green_status()


def test_an_idle_agent_that_leaves_its_group_loses_its_service(site: Repository) -> None:
    site.cluster.mesosctl("app", "destroy", APP["id"], "--yes")
    site.list_agents()

    site.play()

    assert site.process_of("h2", "mesos-agent") == "0"
    site.export()
    site.cluster.mesosctl("plan")
