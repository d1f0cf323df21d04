"""The desk at which mesosctl is typed: on this machine, or on a host of the lab.

This machine's own files stay as they are: a desk that needs other ones has a mount namespace.
"""

import os
import pwd
import shlex
import subprocess
import sys
import sysconfig
from collections.abc import Mapping
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

from mesosctl.lab import Lab
from tests.cluster.desk import Desk
from tests.helpers.sites import host_libraries

ROOT = Path(__file__).parents[2]
INSTALLED = "/opt/control"
"""Where mesosctl is on a lab host that is a control machine."""

Mounts = Mapping[Path, Path]
"""Paths of this machine, and what a desk sees in their place."""


def sh(lab: Lab, host: str, script: str, stdin: bytes | None = None) -> str:
    """The output of a script that root runs on a host, without SSH."""
    done = lab.exec(host, ["sh", "-ec", script], stdin=stdin)
    assert done.returncode == 0, f"{host}: `{script}` ended with {done.returncode}: {done.stderr.decode().strip()}"
    return done.stdout.decode()


def local_desk(home: Path, mounts: Mounts) -> Desk:
    not_inherited = ("MESOSCTL_", "XDG_CONFIG_", "XDG_DATA_", "XDG_RUNTIME_", "XDG_STATE_", "SSH_")
    environment = {name: value for name, value in os.environ.items() if not name.startswith(not_inherited)}
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    environment |= {"HOME": str(home), "PATH": path, "LC_ALL": "C.UTF-8"}
    return Desk(home, environment, runner=(*with_mounts(mounts), "bash", "-c"))


def with_mounts(mounts: Mounts) -> list[str]:
    """The words that go before a command, so that it sees these mounts."""
    steps = [shlex.join(["mount", "--bind", str(source), str(target)]) for target, source in mounts.items()]
    return ["unshare", "--mount", "sh", "-c", " && ".join([*steps, 'exec "$@"']), "sh"]


def real_ssh_folder() -> Path:
    """OpenSSH takes the home from the account, not from the environment."""
    folder = Path(pwd.getpwuid(os.getuid()).pw_dir, ".ssh")
    folder.mkdir(mode=0o700, exist_ok=True)
    return folder


def desk_on_host(lab: Lab, host: str, account: str, home: Path) -> Desk:
    """The account gets the files of `home/.ssh`, and this machine's cached libraries for the hosts."""
    install_mesosctl(lab, host)
    home_there = sh(lab, host, f"echo ~{account}").strip()
    files = subprocess.check_output(["tar", "-c", "-C", home, ".ssh"])
    sh(lab, host, f"cd {home_there}; tar -x; chown -R {account}: .ssh", files)
    libraries = host_libraries.ensure_cached()
    store = f"mkdir -p .cache/mesosctl; cat >.cache/mesosctl/{libraries.name}; chown -R {account}: .cache"
    sh(lab, host, f"cd {home_there}; {store}", libraries.read_bytes())

    # As at every desk, the keyboard is a terminal and the screen is not.
    without_colours = 'bash -c "$0" 2>&1 | cat'
    options = ("--interactive", "--tty", f"--user={account}", f"--workdir={home_there}", "--env=LC_ALL=C.UTF-8")
    shell = lab.docker.command("exec", *options, lab.host(host).container, "bash", "-o", "pipefail", "-c")
    return Desk(home, os.environ, runner=(*shell, without_colours))


def install_python(lab: Lab, host: str) -> str:
    """Copy this Python to a host, whose own is too old, and return its path. It is not on the host's PATH."""
    program = f"bin/python{sysconfig.get_python_version()}"
    files = subprocess.check_output(["tar", "-c", "--exclude=site-packages", "-C", sys.base_prefix, program, "lib"])
    sh(lab, host, f"mkdir -p {INSTALLED}-python; tar -x -C {INSTALLED}-python", files)
    return f"{INSTALLED}-python/{program}"


def install_mesosctl(lab: Lab, host: str) -> None:
    """Copy the working tree's package to a host, with the dependencies that it has here, and with this Python."""
    packages = f"{INSTALLED}/lib/python{sysconfig.get_python_version()}/site-packages"
    sh(lab, host, f"{install_python(lab, host)} -m venv --without-pip {INSTALLED}; test -d {packages}")

    dependencies = sorted(_files_of_dependencies("mesosctl"))
    sources = ["-C", sysconfig.get_path("purelib"), *dependencies, "-C", str(ROOT), "mesosctl"]
    sh(lab, host, f"tar -x -C {packages}", subprocess.check_output(["tar", "-c", "--hard-dereference", *sources]))

    launcher = f'#!/bin/sh\nexec {INSTALLED}/bin/python -m mesosctl "$@"\n'
    sh(lab, host, "cat >/usr/local/bin/mesosctl; chmod +x /usr/local/bin/mesosctl", launcher.encode())


def _files_of_dependencies(project: str) -> set[str]:
    """What they have at the top of site-packages."""
    names = set()
    for requirement in map(Requirement, metadata.requires(project) or ()):
        if not requirement.marker or requirement.marker.evaluate({"extra": ""}):
            names |= {file.parts[0] for file in metadata.files(requirement.name) or ()}
            names |= _files_of_dependencies(requirement.name)
    return names - {"..", "__pycache__"}
