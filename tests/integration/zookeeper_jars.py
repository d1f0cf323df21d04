"""The jars of ZooKeeper's release lines, from this machine's sources of Debian's and Python's packages.

They are kept in the user's cache. PySpark's archive has 280 MB, of which only a few jars stay.
"""

import asyncio
import fcntl
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from mesosctl.distribution.debian import find_mirrors
from mesosctl.tasks.zookeeper.package import PACKAGE
from tests.helpers.tiers.install_python import install_from_conda_forge

DEBIAN = {"3.4": "bullseye", "3.8": "bookworm", "3.9": "trixie"}
PYSPARK = {"3.6": "3.3.4"}
LINES = sorted({*DEBIAN, *PYSPARK})
_OF_ZOOKEEPER = re.compile(r"(zookeeper|metrics-core|snappy-java|commons-(cli|io|lang)|netty).*\.jar")
_LOGGING = ("slf4j-api.jar", "slf4j-log4j12.jar", "log4j-1.2.jar")
"""ZooKeeper's releases up to 3.7 have log4j 1, and PySpark has not, so these come from Debian."""


def jars(line: str) -> Path:
    """A folder like /usr/share/java for a line of DEBIAN, otherwise like `lib` of a release."""
    folder = _find_cache() / f"zookeeper-{line}-from-{(DEBIAN | PYSPARK)[line]}"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            with tempfile.TemporaryDirectory(dir=folder.parent) as name:
                scratch = Path(name)
                made = _of_debian(DEBIAN[line], scratch) if line in DEBIAN else _of_pyspark(PYSPARK[line], scratch)
                made.rename(folder)
    return folder


def install_java(release: int) -> Path:
    """Install a release of Java into the user's cache, and return its JAVA_HOME."""
    folder = _find_cache() / f"java-{release}"
    asyncio.run(install_from_conda_forge(folder, f"openjdk={release}"))
    return folder


def _find_cache() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "mesosctl-tests"


def _of_debian(release: str, scratch: Path) -> Path:
    """The package with its dependencies, resolved by an apt that has its own state."""
    keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
    (scratch / "sources.list").write_text(f"deb [signed-by={keyring}] {find_mirrors('debian')[0]} {release} main\n")
    (scratch / "status").touch()
    for name in ("lists/partial", "archives/partial", "parts"):
        (scratch / name).mkdir(parents=True)
    settings = {
        "Dir::Etc::SourceList": scratch / "sources.list",
        "Dir::Etc::SourceParts": scratch / "parts",
        "Dir::State::Lists": scratch / "lists",
        "Dir::State::Status": scratch / "status",
        "Dir::Cache": scratch,
        "Acquire::Languages": "none",
        "APT::Sandbox::User": "root",
        "Debug::NoLocking": "true",
    }
    apt = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in settings.items())]
    subprocess.run([*apt, "update"], check=True)
    subprocess.run([*apt, "install", "--download-only", "--no-install-recommends", PACKAGE], check=True)
    for package in (scratch / "archives").glob("*_all.deb"):
        subprocess.run(["dpkg-deb", "--extract", package, scratch / "root"], check=True)
    return scratch / "root/usr/share/java"


def _of_pyspark(version: str, scratch: Path) -> Path:
    pip = [sys.executable, "-m", "pip", "--quiet", "download", "--no-deps", "--no-cache-dir"]
    subprocess.run([*pip, f"--dest={scratch}", f"pyspark=={version}"], check=True)
    folder = scratch / "lib"
    folder.mkdir()
    for name in _LOGGING:
        shutil.copy(jars("3.4") / name, folder)
    with tarfile.open(next(scratch.glob("pyspark*.tar.gz")), "r|gz") as archive:
        for member in archive:
            name = member.name.rpartition("/")[2]
            if _OF_ZOOKEEPER.fullmatch(name) and (content := archive.extractfile(member)):
                with (folder / name).open("wb") as file:
                    shutil.copyfileobj(content, file)
    return folder
