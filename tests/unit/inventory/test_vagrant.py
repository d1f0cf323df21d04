"""inventory.vagrant.yaml is an inventory like any other, and the only place that says which machines there are."""

import os
import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from mesosctl.distribution.debian import Release
from mesosctl.inventory import spec_lists
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role

ROOT = Path(__file__).parents[3]
SERVER = {Role.ZOOKEEPER, Role.MASTER, Role.MARATHON}


def test_the_inventory_is_valid_and_has_five_hosts() -> None:
    cluster = load_inventory(ROOT / "inventory.vagrant.yaml")
    assert {host.name: set(host.roles) for host in cluster.hosts} == {
        **dict.fromkeys(("m1", "m2", "m3"), SERVER),
        "a1": {Role.AGENT},
        "a2": {Role.AGENT},
    }
    assert {(host.ssh.user, host.ssh.sudo) for host in cluster.hosts} == {("vagrant", True)}
    assert len({host.address for host in cluster.hosts}) == 5


def test_machines_are_named_nowhere_else() -> None:
    files = [ROOT / "Vagrantfile", *(file for file in (ROOT / "vagrant").rglob("*") if file.is_file())]
    cluster = load_inventory(ROOT / "inventory.vagrant.yaml")
    for file in files:
        words = set(re.findall(r"[\w.]+", file.read_text(errors="replace")))
        named = words & {word for host in cluster.hosts for word in (host.name, host.address)}
        assert not named, f"{file}: {named}"


def test_the_documentation_names_every_variable() -> None:
    pattern = r"MESOSCTL_VAGRANT_\w+"
    files = [ROOT / "Vagrantfile", ROOT / ".gitlab-ci.yml", *ROOT.glob("vagrant/*.rb")]
    read = {variable for file in files for variable in re.findall(pattern, file.read_text())}
    assert set(re.findall(pattern, (ROOT / "vagrant/README.md").read_text())) == read


def test_the_key_is_where_vagrant_has_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def key() -> Path | None:
        return load_inventory(ROOT / "inventory.vagrant.yaml").hosts[0].ssh.key

    monkeypatch.setenv("VAGRANT_HOME", str(tmp_path))
    assert key() == tmp_path / "mesosctl_key"
    monkeypatch.delenv("VAGRANT_HOME")
    assert key() == Path.home() / ".vagrant.d/mesosctl_key"


@pytest.mark.needs("ruby")
@pytest.mark.parametrize(
    "text",
    [
        "name: 2026-01-01\nhosts:\n  a: &a {address: 192.0.2.1, roles: [master, zookeeper, agent]}\n"
        "  b: {<<: *a, address: 192.0.2.2, roles: [agent]}\n",
        "masters: [192.0.2.1]\nzookeepers: [192.0.2.1]\nslaves: [192.0.2.2, 192.0.2.3]\nmarathon: {port: 8081}\n",
        "masters: 192.0.2.1\nagents: b=ops@192.0.2.2, 192.0.2.3:22\ningress: [b, 192.0.2.4]\nmonitors: m=192.0.2.1\n",
        "masters: 192.0.2.1-3\nagents: ops@192.0.2.9-192.0.2.11:22, 192.0.2.[20:21]\n",
        "hosts: {a: {address: 192.0.2.1, roles: [master]}}\nagents: [a, b=192.0.2.2]\nmonitors: 192.0.2.1-3\n",
        (ROOT / "inventory.vagrant.yaml").read_text().partition("ssh:")[0],
    ],
)
def test_the_vagrantfile_reads_what_mesosctl_reads(text: str, tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"
    inventory.write_text(text)
    show = "require ARGV[0]; Machines.read(ARGV[1]).each { |machine| puts machine.to_a.join(' ') }"
    command = ["ruby", "-e", show, str(ROOT / "vagrant/machines.rb"), str(inventory)]
    machines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    hosts = load_inventory(inventory).hosts
    assert sorted(machines) == sorted(
        f"{host.name} {host.address} {host.ssh.user.replace('root', 'vagrant')}" for host in hosts
    )


def chosen_inventory(folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Prints the inventory that the Vagrantfile reads if Vagrant runs in a folder."""
    command = ["ruby", "-r", str(ROOT / "vagrant/machines.rb"), "-e", "print Machines.inventory(ARGV[0])", str(ROOT)]
    environment = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


@pytest.mark.needs("ruby")
def test_one_variable_names_the_inventory_for_vagrant_and_mesosctl(tmp_path: Path) -> None:
    (tmp_path / "small.yaml").write_text((ROOT / "inventory.vagrant.yaml").read_text())
    assert chosen_inventory(tmp_path).stdout == str(ROOT / "inventory.vagrant.yaml")
    assert chosen_inventory(tmp_path, MESOSCTL_INVENTORY="small.yaml").stdout == str(tmp_path / "small.yaml")
    assert "typo.yaml does not exist" in chosen_inventory(tmp_path, MESOSCTL_INVENTORY="typo.yaml").stderr


@pytest.mark.needs("ruby")
def test_the_hosts_of_a_real_cluster_become_machines_only_on_request(tmp_path: Path) -> None:
    real = tmp_path / "production.yaml"
    real.write_text("masters: [192.0.2.1]\nagents: [192.0.2.2]\n")
    left_alone = chosen_inventory(tmp_path, MESOSCTL_INVENTORY=str(real))
    assert left_alone.stdout == str(ROOT / "inventory.vagrant.yaml")
    assert "does not log in with mesosctl_key" in left_alone.stderr

    requested = chosen_inventory(tmp_path, MESOSCTL_INVENTORY="other.yaml", MESOSCTL_VAGRANT_INVENTORY=str(real))
    assert (requested.stdout, requested.stderr) == (str(real), "")


def test_the_build_needs_no_installed_package(tmp_path: Path) -> None:
    command = [sys.executable, "-I", "-S", str(ROOT / "vagrant/build.py")]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert (done.returncode, "vagrant/build.py docker" in done.stderr) == (64, True), done.stderr


def test_the_manual_shows_the_commands_of_the_ci_job() -> None:
    section = (ROOT / "docs/verify.md").read_text().partition("## Verify a cluster in CI")[2].partition("\n## ")[0]
    block = section.partition("```sh\n")[2].partition("```")[0]
    typed = [line.partition("#")[0].strip() for line in block.splitlines()]
    _, *commands = yaml.safe_load((ROOT / ".gitlab-ci.yml").read_text())["vagrant"]["script"]
    assert typed == [
        "export MESOSCTL_INVENTORY=inventory.vagrant.yaml",
        "sudo python3.15 vagrant/build.py docker",
        "vagrant up --provider=docker",
        *commands,
    ]


def test_no_gitlab_job_waits_for_a_private_runner_unless_it_is_switched_on():
    switches = {"vagrant": "MESOSCTL_VAGRANT_RUNNER", "debian-12": "MESOSCTL_PRIVATE_RUNNER"}
    document = yaml.safe_load((ROOT / ".gitlab-ci.yml").read_text())
    jobs = [document.get(job.get("extends"), {}) | job for name, job in document.items() if not name.startswith(".")]
    private_jobs = [job for job in jobs if "tags" in job]
    assert 0 < len(private_jobs) < len(jobs)

    for job in private_jobs:
        [tag], [rule] = job["tags"], job["rules"]
        assert rule["if"].startswith(f'${switches[tag]} == "true" &&')


def test_the_vagrantfile_knows_every_list() -> None:
    known = re.findall(r"LISTS = %w\[(.*)\]", (ROOT / "vagrant/machines.rb").read_text())[0].split()
    assert set(known) == {
        *spec_lists.ALSO_SECTIONS,
        *(name for key in spec_lists.KEYS for name in (key.name, *key.synonyms)),
    }


def box(provider: str, release: str, choice: str = "") -> list[str]:
    """The name and the address of the box that the Vagrantfile uses."""
    show = "require ARGV[0]; puts Box.source(ARGV[2], ARGV[3], ARGV[4], ARGV[1]).to_a.compact"
    command = ["ruby", "-e", show, str(ROOT / "vagrant/box.rb"), str(ROOT), provider, release, *choice.split()]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()


@pytest.mark.needs("ruby")
@pytest.mark.parametrize("release", Release)
def test_libvirt_starts_from_the_box_that_is_built(release: Release, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", sys.path.copy())  # the script changes both
    monkeypatch.setattr(sys, "dont_write_bytecode", sys.dont_write_bytecode)
    built = runpy.run_path(str(ROOT / "vagrant/build.py"))["box_file"](release)
    assert box("libvirt", release) == [built.stem, str(built)]


@pytest.mark.needs("ruby")
def test_only_a_box_given_by_name_has_no_address() -> None:
    assert box("virtualbox", "bookworm")[1].startswith("https://cloud-images.ubuntu.com/")
    assert box("libvirt", "bookworm", "ours/debian") == ["ours/debian"]
    local, remote = (box("libvirt", "bookworm", choice) for choice in ("package.box", "https://a.example/package.box"))
    assert (local[1], remote[1]) == (str(ROOT / "package.box"), "https://a.example/package.box")
    assert local[0] != remote[0]


@pytest.mark.needs("ruby")
@pytest.mark.parametrize(
    ("arguments", "stops"),
    [
        (":virtualbox, nil, 'arm64 Darwin'", True),
        (":virtualbox, nil, 'x86_64 xnu/RELEASE_ARM64_T6000'", True),
        (":libvirt, nil, 'aarch64 #1 SMP'", True),
        (":libvirt, nil, 'x86_64 #1 SMP'", False),
        (":virtualbox, 'ours/arm', 'arm64 Darwin'", False),
        (":docker, nil", False),
    ],
)
def test_a_box_for_another_processor_is_not_started(arguments: str, stops: bool) -> None:
    command = ["ruby", "-r", str(ROOT / "vagrant/box.rb"), "-e", f"print Box.wrong_processor({arguments})"]
    advice = subprocess.check_output(command, text=True)
    assert (bool(advice), "MESOSCTL_VAGRANT_BOX" in advice) == (stops, stops)
