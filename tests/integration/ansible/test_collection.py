"""The Ansible collection, installed from its archive into a playbook repository of its own."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

import mesosctl
from mesosctl.ansible.variables import SETTINGS

ROOT = Path(__file__).parents[3]
BIN = Path(sys.executable).parent


def run(folder: Path, *command: str, works: bool = True) -> str:
    """What a program of Ansible prints in a folder."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("ANSIBLE_", "MESOSCTL_"))}
    own = {
        "ANSIBLE_COLLECTIONS_PATH": str(folder / "collections"),
        "ANSIBLE_NOCOLOR": "1",
        "LC_ALL": "C.UTF-8",
        "MESOSCTL_STATE": str(folder / "state"),
    }
    # The roles would take a Marathon that another test runs on the default port for the host's own.
    isolated = ["unshare", "--net"] if os.geteuid() == 0 else []
    done = subprocess.run(
        [*isolated, str(BIN / command[0]), *command[1:]],
        cwd=folder,
        env={**kept, **own, "PATH": f"{BIN}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=300,
    )
    assert (done.returncode == 0) is works, done.stdout
    return done.stdout


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A playbook repository with the collection, and this machine as its only host."""
    folder = tmp_path_factory.mktemp("repository")
    run(folder, "ansible-galaxy", "collection", "build", str(ROOT), "--output-path", str(folder))
    archive = next(folder.glob("mesosctl-cluster-*.tar.gz"))
    run(folder, "ansible-galaxy", "collection", "install", "--offline", str(archive))
    (folder / "hosts").write_text("localhost ansible_connection=local\n")
    return folder


def test_the_collection_has_the_version_of_mesosctl(repository: Path) -> None:
    assert yaml.safe_load((ROOT / "galaxy.yml").read_text())["version"] == mesosctl.__version__
    home = repository / "collections/ansible_collections/mesosctl/cluster"
    assert {path.name for path in home.iterdir()} == {
        "FILES.json",
        "LICENSE",
        "MANIFEST.json",
        "meta",
        "playbooks",
        "plugins",
        "roles",
    }


def test_the_role_proxy_alone_sets_nothing_but_the_proxy(repository: Path) -> None:
    """With settings in Ansible's variables, one of them from a vault, on a host that belongs to no cluster."""
    (repository / "word").write_text("word")
    secret = run(
        repository, "ansible-vault", "encrypt_string", "--vault-id", "word", "s3cret", "--name", "proxy_secret"
    )
    settings = "{proxy: {http: 'http://127.0.0.9:3128', username: me, password: '{{ proxy_secret }}'}}"
    (repository / "group_vars").mkdir()
    (repository / "group_vars/all.yml").write_text(
        f"{secret[secret.index('proxy_secret:') :]}\n{SETTINGS}: {settings}\n"
    )
    (repository / "proxy.yml").write_text("[{hosts: all, gather_facts: false, roles: [mesosctl.cluster.proxy]}]")
    command = ["ansible-playbook", "-i", "hosts", "--vault-id", "word", "proxy.yml", "--check", "--diff", "-v"]
    screen = run(repository, *command)
    changes = re.findall(r'"((?:file|block|directory|package|service) [^"]+)"', screen)
    assert "file /etc/profile.d/proxy.sh: create" in changes
    assert not [change for change in changes if re.search(r"hosts|limits|mesos-|zookeeper", change)]
    assert "s3cret" not in screen
    lines = screen.splitlines()
    assert {"--- /etc/profile.d/proxy.sh", "--- /etc/wgetrc"} <= set(lines), "a diff starts in a line of another"
    assert "file /root/.m2/settings.xml: content differs; it is secret and not shown" in lines

    wrong = run(repository, *command, "-e", "{mesosctl_cluster: {proxy: {htp: x}}}", works=False)
    assert "mesosctl_cluster.proxy.htp: unknown key" in wrong


def test_the_playbook_site_is_found_by_its_name(repository: Path) -> None:
    screen = run(repository, "ansible-playbook", "-i", "hosts", "mesosctl.cluster.site", "--list-tasks")
    assert "Run the agents" in screen
