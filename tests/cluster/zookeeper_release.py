"""A release of ZooKeeper to install from, put together of the jars of this machine's own package."""

import re
import tarfile
import zipfile
from pathlib import Path

from mesosctl.tasks.zookeeper.package import TLS_JARS

SHARE = Path("/usr/share/java")
SERVER_SCRIPT = """\
#!/bin/bash
ZOOCFGDIR=$(dirname "$0")/../conf
settings=$ZOOCFGDIR/zookeeper-env.sh
[ ! -f "$settings" ] || . "$settings"
echo "The release's script would now start a server."
"""
"""A fake zkServer.sh. Like the real one, it first reads `zookeeper-env.sh`."""


def make(folder: Path, version: str = "3.8.0", share: Path = SHARE) -> Path:
    """The tarball, below `folder`, with all that the server's jar names in its manifest, the logging and TLS.

    It is called a release of `version`, whatever the jars in `share` are.
    """
    name = f"apache-zookeeper-{version}-bin"
    release = folder / f"{name}.tar.gz"
    jars: set[Path] = set()
    wanted = ["zookeeper.jar", "slf4j-log4j12.jar", "log4j-1.2.jar", *(f"{name}.jar" for name in TLS_JARS)]
    while wanted:
        jar = share / wanted.pop()
        if jar not in jars and jar.exists():
            jars.add(jar)
            wanted += _class_path(jar)
    script = folder / "zkServer.sh"
    script.write_text(SERVER_SCRIPT)
    script.chmod(0o755)
    with tarfile.open(release, "w:gz", compresslevel=1, dereference=True) as archive:
        archive.add(script, f"{name}/bin/zkServer.sh")
        for jar in sorted(jars):
            its_name = f"zookeeper-{version}.jar" if jar.name == "zookeeper.jar" else jar.name
            archive.add(jar, f"{name}/lib/{its_name}")
    return release


def _class_path(jar: Path) -> list[str]:
    """Names of the jars that a jar's manifest asks for (JAR File Specification, Class-Path; lines are folded)."""
    with zipfile.ZipFile(jar) as archive:
        try:
            manifest = archive.read("META-INF/MANIFEST.MF").decode().replace("\r\n ", "").replace("\n ", "")
        except KeyError:
            return []
    found = re.search(r"^Class-Path: *(.*)$", manifest, re.MULTILINE)
    return [word.rpartition("/")[2] for word in (found[1].split() if found else [])]
