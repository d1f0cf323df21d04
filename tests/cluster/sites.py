"""Turns a lab into a site that differs from the ideal one: by its names, its control machine or its bastion.

    with sites.with_names(lab, folder) as site:
        site.write_inventory(masters=["h1"], zookeepers=["h1"], slaves=["h2"], proxy=proxy.url)
        site.type("mesosctl bootstrap inventory.yaml")

This machine's own files stay as they are: a control machine that needs other ones has a mount namespace.
"""

from __future__ import annotations

import os
import pwd
import shlex
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

from mesosctl.errors import ExitCode
from mesosctl.lab import Lab
from tests.cluster.desk import Desk
from tests.lab_proxy import network_of
from tests.waiting import wait_for_port

ROOT = Path(__file__).parents[2]
DOMAIN = "site.test"
SUDO_ACCOUNT = "ops"
INSTALLED = "/opt/control"
"""Where mesosctl is on a lab host that is a control machine."""


@dataclass
class Site:
    """A lab, and a person at its control machine whose default SSH key opens the hosts."""

    lab: Lab
    desk: Desk
    entries: Mapping[str, str]
    """What this person types after `ssh`, for each lab host that can be part of a cluster."""

    def type(self, command: str, expect: int = ExitCode.OK) -> str:
        """What a command prints on the control machine."""
        return self.desk.type(command, expect)

    def write(self, name: str, text: str) -> None:
        """Save a file on the control machine."""
        self.type(f"printf %s {shlex.quote(text)} >{name}")

    def write_inventory(self, *, proxy: str | None = None, **lists: Sequence[str]) -> None:
        """The README's lines. Each list has names of lab hosts."""
        lines = [f"{key}: [{', '.join(self.entries[name] for name in names)}]\n" for key, names in lists.items()]
        self.write("inventory.yaml", "".join(lines) + (f"proxy: {proxy}\n" if proxy else ""))


def sh(lab: Lab, host: str, script: str, stdin: bytes | None = None) -> str:
    """The output of a script that root runs on a host, without SSH."""
    done = lab.exec(host, ["sh", "-ec", script], stdin=stdin)
    assert done.returncode == 0, f"{host}: `{script}` ended with {done.returncode}: {done.stderr.decode().strip()}"
    return done.stdout.decode()


def gateway(lab: Lab) -> str:
    """This machine's address in the lab's network."""
    return str(network_of(lab.hosts[0].address).network_address + 1)


def local_desk(lab: Lab, folder: Path, files: Mapping[str, str] | None = None) -> Desk:
    """A control machine on this one, with a home of its own. `files` are the texts that it sees at these paths."""
    home = folder / "home"
    (home / ".ssh").mkdir(parents=True)
    shutil.copy(lab.key, home / ".ssh/id_ed25519")

    # OpenSSH takes the home from the account, not from the environment.
    real_ssh_folder = Path(pwd.getpwuid(os.getuid()).pw_dir, ".ssh")
    real_ssh_folder.mkdir(mode=0o700, exist_ok=True)
    replacements = {real_ssh_folder: home / ".ssh"}
    for path, text in (files or {}).items():
        replacements[Path(path)] = replacement = folder / Path(path).name
        replacement.write_text(text)

    mounts = [shlex.join(["mount", "--bind", str(source), str(target)]) for target, source in replacements.items()]
    enter = " && ".join([*mounts, 'exec bash -c "$0"'])

    not_inherited = ("MESOSCTL_", "XDG_", "SSH_")
    environment = {name: value for name, value in os.environ.items() if not name.startswith(not_inherited)}
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    environment |= {"HOME": str(home), "PATH": path, "LC_ALL": "C.UTF-8"}
    return Desk(home, environment, runner=("unshare", "--mount", "sh", "-c", enter))


class NameServer:
    """unbound on this machine's address in the lab's network. It knows the site's names, and asks nobody else."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self._address = gateway(lab)
        self._settings = folder / "unbound.conf"
        self._process: subprocess.Popen[bytes] | None = None
        self.resolv_conf = f"nameserver {self._address}\nsearch {DOMAIN}\n"

    def serve(self, addresses: Mapping[str, str]) -> None:
        """From now on, answer with these addresses of short names."""
        self.stop()
        settings = [
            f"interface: {self._address}",
            "access-control: 0.0.0.0/0 allow",  # Docker masquerades the questions of this machine
            'username: ""',
            'chroot: ""',
            'pidfile: ""',
            "use-syslog: no",
            "verbosity: 0",
            'local-zone: "." static',
            f'local-zone: "{DOMAIN}." static',
        ]
        for name, address in addresses.items():
            settings.append(f'local-data: "{name}.{DOMAIN}. 1 A {address}"')
            settings.append(f'local-data-ptr: "{address} {name}.{DOMAIN}"')
        self._settings.write_text("server:\n" + "".join(f"  {line}\n" for line in settings))

        self._process = subprocess.Popen(["unbound", "-d", "-c", self._settings])
        wait_for_port(53, self._address, self._process)

    def stop(self) -> None:
        if self._process:
            self._process.terminate()
            self._process.wait()


@dataclass
class NamedSite(Site):
    name_server: NameServer


@contextmanager
def with_names(lab: Lab, folder: Path) -> Iterator[NamedSite]:
    """Hosts are listed by their full names. Each knows its own from the line that Debian's installer writes."""
    name_server = NameServer(lab, folder)
    try:
        name_server.serve({host.name: host.address for host in lab.hosts})
        for host in lab.hosts:
            lines = f"127.0.0.1\tlocalhost\n127.0.1.1\t{host.name}.{DOMAIN}\t{host.name}\n"
            sh(lab, host.name, "cat >/etc/hosts", lines.encode())
            sh(lab, host.name, "cat >/etc/resolv.conf", name_server.resolv_conf.encode())

        desk = local_desk(lab, folder, {"/etc/resolv.conf": name_server.resolv_conf})
        yield NamedSite(lab, desk, {host.name: f"{host.name}.{DOMAIN}" for host in lab.hosts}, name_server)
    finally:
        name_server.stop()


@contextmanager
def on_first_master(lab: Lab, folder: Path) -> Iterator[Site]:
    """The control machine is h1, and its root runs mesosctl. Hosts are listed by their addresses."""
    install_mesosctl(lab, "h1")
    sh(lab, "h1", "umask 077; cat >/root/.ssh/id_ed25519", lab.key.read_bytes())

    # As at every desk, the keyboard is a terminal and the screen is not.
    without_colours = 'bash -c "$0" 2>&1 | cat'
    options = ("--interactive", "--tty", "--workdir=/root", "--env=LC_ALL=C.UTF-8")
    shell = lab.docker.command("exec", *options, lab.host("h1").container, "bash", "-o", "pipefail", "-c")
    desk = Desk(folder, os.environ, runner=(*shell, without_colours))
    yield Site(lab, desk, {host.name: host.address for host in lab.hosts})


def install_mesosctl(lab: Lab, host: str) -> None:
    """Copy the working tree's package to a host, with the dependencies that it has here. The Pythons must match."""
    packages = f"{INSTALLED}/lib/python{sysconfig.get_python_version()}/site-packages"
    sh(lab, host, f"python3 -m venv --without-pip {INSTALLED}; test -d {packages}")

    sources = ["-C", sysconfig.get_path("purelib"), *sorted(_installed_names("mesosctl")), "-C", str(ROOT), "mesosctl"]
    sh(lab, host, f"tar -x -C {packages}", subprocess.check_output(["tar", "-c", "--hard-dereference", *sources]))

    launcher = f'#!/bin/sh\nexec {INSTALLED}/bin/python -m mesosctl "$@"\n'
    sh(lab, host, "cat >/usr/local/bin/mesosctl; chmod +x /usr/local/bin/mesosctl", launcher.encode())


def _installed_names(project: str) -> set[str]:
    """What a project and its dependencies have at the top of site-packages, without the link to the working tree."""
    distribution = metadata.distribution(project)
    names = {file.parts[0] for file in distribution.files or ()}
    names = {name for name in names if not name.startswith(("..", "__pycache__", "__editable__"))}
    for requirement in map(Requirement, distribution.requires or ()):
        if not requirement.marker or requirement.marker.evaluate({"extra": ""}):
            names |= _installed_names(requirement.name)
    return names


@contextmanager
def behind_bastion(lab: Lab, folder: Path) -> Iterator[Site]:
    """The last host is a bastion, and the only one that this machine reaches. The others are listed by aliases of
    ~/.ssh/config. Root cannot log in anywhere."""
    *hosts, bastion = lab.hosts
    for host in lab.hosts:
        configure_sshd(lab, host.name, "PermitRootLogin no")
    for host in hosts:
        hide(lab, host.name)

    desk = local_desk(lab, folder)
    aliases = {host.name: f"prod-{host.name}" for host in hosts}
    blocks = [f"Host gate\n  HostName {bastion.address}\n"]
    blocks += [f"Host {aliases[host.name]}\n  HostName {host.address}\n  ProxyJump gate\n" for host in hosts]
    (desk.folder / ".ssh/config").write_text("\n".join([*blocks, f"Host *\n  User {SUDO_ACCOUNT}\n"]))
    yield Site(lab, desk, aliases)


def configure_sshd(lab: Lab, host: str, setting: str) -> None:
    sh(lab, host, f"echo {shlex.quote(setting)} >>/etc/ssh/sshd_config.d/00-site.conf; systemctl reload ssh")


def hide(lab: Lab, host: str) -> None:
    """Drop every connection from this machine to a host, until it reboots. The host still reaches this machine."""
    sh(lab, host, f"iptables -t raw -I PREROUTING -s {gateway(lab)} -p tcp --syn -j DROP")
