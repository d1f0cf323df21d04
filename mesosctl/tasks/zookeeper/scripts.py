"""Installs the commands `zkServer.sh` and `zkCli.sh`, which readers of ZooKeeper's manual expect to find.

mesosctl writes its own versions, because the originals are missing or unsuitable. Debian's `libzookeeper-java` has
neither script. The scripts in a release tarball are not on the PATH, and know nothing about the service or TLS.

The server reads none of the files that are written here, so changing them restarts nothing.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, FileReverted
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.zookeeper import package, service, tls
from mesosctl.tasks.zookeeper.java import find_java_home
from mesosctl.templates import render

SERVER_SCRIPT = "/usr/local/bin/zkServer.sh"
CLIENT_SCRIPT = "/usr/local/bin/zkCli.sh"
CLIENT_CONF = "/etc/zookeeper/cli"
"""The folder with the client's own logging settings, which keep the client from writing into the server's log."""
CLIENT_LOGGING = (f"{CLIENT_CONF}/log4j.properties", f"{CLIENT_CONF}/logback.xml")


def build_files(cluster: Cluster, host: Host, facts: Facts, *, zoo_cfg: str, launcher: str) -> list[File]:
    """Return the scripts and their settings files. A script is left out if it would overwrite somebody else's file."""
    has_systemd = facts.init == "systemd"
    class_path = ":".join([CLIENT_CONF, *package.list_jars(cluster, facts, with_tls=True)])
    java_home = find_java_home(cluster, host, facts)

    server_script = render(
        SERVER_SCRIPT,
        zoo_cfg=zoo_cfg,
        launcher=launcher,
        has_systemd=has_systemd,
        class_path=class_path,
        java_home=java_home,
        log=service.log_file(cluster),
    )
    client_script = render(
        CLIENT_SCRIPT,
        zoo_cfg=zoo_cfg,
        truststore=tls.TRUSTSTORE,
        java_home=java_home,
        address=bracket_ipv6(host.address),
        class_path=class_path,
    )
    # The release tarball's own scripts source this file first.
    release_hook = render(
        package.RELEASE_HOOK,
        zoo_cfg=zoo_cfg,
        release_conf=f"{package.HOME}/conf",
        server_script=SERVER_SCRIPT,
        service_command="systemctl start|stop|status zookeeper" if has_systemd else "/etc/init.d/zookeeper",
    )

    files = [
        *(File(path=path, content=render(path)) for path in CLIENT_LOGGING),
        File(path=SERVER_SCRIPT, content=server_script, mode="0755"),
        File(path=CLIENT_SCRIPT, content=client_script, mode="0755"),
        File(path=package.RELEASE_HOOK, content=release_hook),
    ]
    return [file for file in files if not _is_foreign(file.path, facts)]


def remove_files(facts: Facts) -> list[FileReverted]:
    """Return the resources that remove these files from a host that no longer runs ZooKeeper."""
    paths = (*CLIENT_LOGGING, SERVER_SCRIPT, CLIENT_SCRIPT, package.RELEASE_HOOK)
    return [FileReverted(path=path) for path in paths if not _is_foreign(path, facts)]


def _is_foreign(path: str, facts: Facts) -> bool:
    """Whether the host already has a script of this name that mesosctl did not install."""
    return path.rpartition("/")[2] in facts.zookeeper.foreign_scripts
