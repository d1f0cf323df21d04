"""Root file systems with other versions of HAProxy, unbound, dehydrated, OpenSSL and the coreutils.

mmdebstrap makes them from this machine's source of Debian's packages. They are kept in the user's cache until their
recipe changes; delete one to get its release's latest packages. Needs root.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from dataclasses import dataclass
from pathlib import Path

from mesosctl.distribution.debian import find_mirrors, read_download_settings
from mesosctl.lab.image import MERGED_USR, remove_build_folder

PROGRAMS = ("haproxy", "unbound", "dehydrated", "openssl", "curl")
"""The packages under test."""
TOOLS = (
    "python3",
    "busybox",
    "ca-certificates",
    "iproute2",
    "iptables",
    "nftables",
    "netbase",
    "procps",
    "tinyproxy-bin",
)
"""What the tests use besides. python3 is there for its libraries, which this machine's Python needs too."""
_USE_RUST_COREUTILS = (
    'for program in "$1"/usr/lib/cargo/bin/coreutils/*; do ln -sf "${program#"$1"}" "$1/usr/bin/"; done'
)
_PEBBLE = ("pebble", "pebble-challtestsrv")
"""The ACME server is not under test, so every system uses this machine's."""
_ENTER = Path(__file__).with_name("enter.sh")
REPOSITORY = Path(__file__).parents[2]


@dataclass(frozen=True)
class System:
    name: str
    release: str
    older_release: str = ""
    older_programs: tuple[str, ...] = ()
    """These come from `older_release`."""
    rust_coreutils: bool = False
    programs: tuple[str, ...] = PROGRAMS

    def root(self) -> Path:
        """Its root file system, built first if it is missing."""
        options, sources = self._recipe()
        digest = hashlib.sha256(repr((options, sources)).encode()).hexdigest()[:12]
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "mesosctl-tests"
        cache.mkdir(parents=True, exist_ok=True)
        root = cache / f"system-{self.name}-{digest}"
        with (cache / f"system-{self.name}.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not root.exists():
                unfinished = root.with_suffix(".new")
                if unfinished.exists():
                    remove_build_folder(unfinished)
                _mmdebstrap(*options, self.release, str(unfinished), *sources)
                unfinished.rename(root)
        return root

    def run(self, *command: str, capture: bool = False) -> subprocess.CompletedProcess[str]:
        """Run a command in it, with this repository and this Python. The only network is a loopback of its own."""
        namespaces = ["unshare", "--mount", "--net", "--pid", "--kill-child"]
        environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8"}
        with tempfile.TemporaryDirectory() as scratch:
            return subprocess.run(
                [*namespaces, "sh", _ENTER, self.root(), scratch, "\n".join(_shared_paths()), *command],
                cwd=REPOSITORY,
                env=environment,
                stdin=subprocess.DEVNULL,
                capture_output=capture,
                text=True,
            )

    def versions(self) -> dict[str, str]:
        """Of the packages under test."""
        names = (*self.programs, "rust-coreutils" if self.rust_coreutils else "coreutils")
        query = self.run(
            "dpkg-query", "--show", "--showformat=${Package} ${source:Upstream-Version}\n", *names, capture=True
        )
        assert query.returncode == 0, query.stderr
        versions = dict(line.split() for line in query.stdout.splitlines())
        return {name: versions[name] for name in names}

    def _recipe(self) -> tuple[list[str], list[str]]:
        """The options of mmdebstrap, and apt's sources."""
        packages = [f"{name}/{self.older_release}" if name in self.older_programs else name for name in self.programs]
        options = ["--mode=root", "--format=directory", "--variant=essential", "--dpkgopt=force-unsafe-io"]
        options += [f"--aptopt={setting}" for setting in read_download_settings().splitlines()]
        if self.release == "bookworm":
            options.append(f"--hook-dir={MERGED_USR.with_name('merged-usr')}")
        if self.rust_coreutils:
            packages.append("rust-coreutils")
            options.append(f"--customize-hook={_USE_RUST_COREUTILS}")
        options.append(f"--include={','.join((*packages, *TOOLS))}")
        archive = find_mirrors("debian")[0]
        return options, [f"deb {archive} {release} main" for release in (self.release, self.older_release) if release]


SYSTEMS = (
    # Debian 11 itself can run neither this machine's Python nor the ingress: its HAProxy is 2.2.
    System("oldest", "bookworm", older_release="bullseye", older_programs=("unbound", "dehydrated")),
    System("debian13", "trixie"),
    # The combination of the RHEL 9 family: a dehydrated before 0.7.2, and an OpenSSL from 3.2 on.
    System("old-dehydrated", "trixie", older_release="bookworm", older_programs=("dehydrated",)),
    # Ubuntu 26.04 has this line of HAProxy, and these coreutils.
    System("unstable", "sid", rust_coreutils=True),
)
NEWEST_DOCKER = System("docker", "sid", programs=("docker.io", "docker-cli", "containerd", "runc"))
"""Debian 12's Docker lacks containerd's image store."""


def _shared_paths() -> list[str]:
    """What a system gets from this machine, outer folders first."""
    if sys.base_prefix == "/usr":
        python = [os.path.realpath(sys.executable), sysconfig.get_path("stdlib"), "/usr/bin/python3"]
    else:
        python = [sys.base_prefix]
    pebble = filter(None, map(shutil.which, _PEBBLE))
    return sorted({str(REPOSITORY), sys.prefix, *python, *pebble})


def _mmdebstrap(*arguments: str) -> None:
    done = subprocess.run(["mmdebstrap", *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, f"mmdebstrap failed: {done.stderr[-3000:]}"
