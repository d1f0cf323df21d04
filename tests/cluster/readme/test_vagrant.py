"""What docs/local.md says about Vagrant, with the provider docker: `vagrant up`, and then the usual commands.

Two machines go through it, named by an inventory of the test's own: five take longer, and tell nothing more of Vagrant.
"""

import json
import re
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import pytest
import yaml

from mesosctl.inventory.load import load_inventory
from mesosctl.lab import ImageKind
from tests.cluster.vagrant_desk import FULL_INVENTORY, INVENTORY, NETWORK, ROOT, Desk, read_job
from tests.conftest import LabFactory
from tests.helpers.sites import lab_proxy
from tests.helpers.tiers.demo import get, readme_inventory

BUILD = (sys.executable, "-S", str(ROOT / "vagrant" / "build.py"), "docker")
"""Without installed packages, like the Python that sudo finds after `pipx install`."""


@pytest.fixture(scope="module")
def engine_socket(make_lab: LabFactory) -> str | None:
    """Vagrant talks to the engine that the labs are on, which has the image of their hosts. A lab keeps it running."""
    return make_lab("vagrant", 1, ImageKind.BAKED).docker.socket


@pytest.fixture
def desk(engine_socket: str | None, tmp_path: Path) -> Iterator[Desk]:
    engine = {"DOCKER_HOST": engine_socket} if engine_socket else {}
    made = Desk(tmp_path, VAGRANT_DEFAULT_PROVIDER="docker", **engine)
    made.write_inventory(masters=[f"{NETWORK}.11"], zookeepers=[f"{NETWORK}.11"], agents=[f"a1={NETWORK}.21"])
    try:
        yield made
    finally:
        made.run("vagrant", "destroy", "--force", "--parallel")


def add_machine_of_another_project(desk: Desk, machine_id: str) -> None:
    """Enter a machine called `unrelated` into Vagrant's index of all the user's machines."""
    project = desk.home / "another-project"
    project.mkdir()
    (project / "Vagrantfile").write_text('Vagrant.configure("2") { |config| config.vm.define "unrelated" }')
    machine = {"name": "unrelated", "provider": "docker", "state": "running", "vagrantfile_path": str(project)}

    index = desk.home / ".vagrant.d/data/machine-index/index"
    index.parent.mkdir(parents=True)
    index.write_text(json.dumps({"version": 1, "machines": {machine_id: machine}}))


def test_the_chain(desk: Desk) -> None:
    # Vagrant also accepts the beginning of an id. In all commands below, `a1` must still mean the agent.
    add_machine_of_another_project(desk, machine_id="a1" * 16)

    said = desk.run("vagrant", "status", "--machine-readable", MESOSCTL_INVENTORY=FULL_INVENTORY)
    states = dict(re.findall(r"^\d+,(\w+),state,(\w+)$", said, re.MULTILINE))
    assert states == {host.name: "not_created" for host in load_inventory(ROOT / FULL_INVENTORY).hosts}

    desk.run(*BUILD)
    desk.type("git init --quiet && git add --all")
    said = {line: desk.type(line) for line in read_job()}
    assert "status vagrant: green" in said["mesosctl start-cluster"]
    assert "verify vagrant: passed" in said["mesosctl verify --junit report.xml"]
    assert desk.run("git", "ls-files", "--modified", "--others", "--exclude-standard") == ""

    cases = ElementTree.parse(desk.folder / "report.xml").iter("testcase")
    passed = {case.attrib["classname"] for case in cases if case.find("skipped") is None}
    assert "vagrant.a1.Proxy" in passed
    assert "created /usr/bin/gitproxy on 2 hosts" in said["mesosctl proxy set --yes"]
    [task] = re.findall(rf"{NETWORK}\.21:\d+", said["mesosctl app apply examples/nginx.json"])
    assert "Welcome to nginx!" in get(f"http://{task}/")
    requests = desk.run("mesosctl", "exec", "--limit", "master", "journalctl --unit=vagrant-proxy")
    assert "/nginx_" in requests, "the agent fetched the package without the proxy"

    assert "insecure" not in desk.run("mesosctl", "exec", "cat ~vagrant/.ssh/authorized_keys")
    keys = desk.known_keys()
    assert set(keys) == {f"{NETWORK}.11", f"{NETWORK}.21"}

    desk.run("vagrant", "destroy", "--force", "a1")
    desk.run("vagrant", "up", "a1")
    anew = desk.known_keys()
    assert [address for address in keys if keys[address] != anew[address]] == [f"{NETWORK}.21"]
    assert desk.run("mesosctl", "exec", "-i", INVENTORY, "--limit", "a1", "true")

    another_key = "ssh-keygen -q -t ed25519 -N '' -f other && sudo cp other.pub /etc/ssh/ssh_host_ed25519_key.pub"
    desk.run("vagrant", "ssh", "a1", "-c", f"{another_key} && sudo rm /etc/ssh/ssh_host_ecdsa_key.pub")
    assert "NOT THE EXPECTED ONE" in desk.run("vagrant", "up", "a1", expect=1)
    assert desk.known_keys() == anew


@pytest.mark.slow
def test_vagrant_up_ends_with_a_running_cluster_whose_logs_can_be_kept(desk: Desk, tmp_path: Path) -> None:
    said = desk.run("vagrant", "up", expect=1, MESOSCTL_VAGRANT_RELEASE="unbuilt")
    assert "sudo python3.15 vagrant/build.py docker unbuilt" in said
    assert "box.rb" not in said, "there is a backtrace"

    desk.run(*BUILD)
    assert "status vagrant: green" in desk.run("vagrant", "up", MESOSCTL_VAGRANT_PROVISION="1")

    with lab_proxy.running(f"{NETWORK}.11", tmp_path / "proxy") as company:
        assert company.password not in desk.run("vagrant", "up", MESOSCTL_VAGRANT_PROXY=company.url)
        desk.run("vagrant/nginx.sh")
        assert any("/nginx_" in request for request in company.requests())

    desk.run("vagrant/logs.sh")
    logs = desk.folder / "build/logs"
    assert {file.name for file in logs.iterdir()} == {f"{NETWORK}.11.tar.gz", "a1.tar.gz"}
    with tarfile.open(logs / "a1.tar.gz") as archive:
        journal = archive.extractfile("./journal.txt")
        assert journal
        assert b"mesos-agent" in journal.read()
        assert any(name.startswith("./mesos/") for name in archive.getnames())


@pytest.mark.slow
def test_the_inventory_of_the_readme_needs_only_vagrants_login(desk: Desk, tmp_path: Path) -> None:
    addresses = [f"{NETWORK}.{number}" for number in (11, 12, 13, 21, 22)]
    login = yaml.safe_dump({"ssh": yaml.safe_load((ROOT / FULL_INVENTORY).read_text())["ssh"]})
    inventory = desk.folder / INVENTORY
    desk.run(*BUILD)
    inventory.write_text(readme_inventory(addresses, "") + login)
    up, *commands = read_job()
    desk.type(up)  # makes the network in which the proxy listens
    with lab_proxy.running(addresses[0], tmp_path / "proxy") as proxy:
        inventory.write_text(readme_inventory(addresses, proxy.url) + login)
        said = "".join(desk.type(line) for line in commands)
        assert re.search(r"verify \S+: passed", said)
        assert any("/nginx_" in request for request in proxy.requests())
