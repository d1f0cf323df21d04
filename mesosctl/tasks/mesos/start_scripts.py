"""Replaces Apache Mesos' start and stop scripts, such as mesos-start-cluster.sh, with mesosctl's own.

Apache's scripts do not know about the systemd units. They stop programs with `killall`, and systemd then starts them
again. The replacements are the scripts that ship with the bundled runtime.
"""

from mesosctl.resources.program import read_script
from mesosctl.resources.types import File, FileReverted

SCRIPTS = {
    "sbin/mesos-daemon.sh": "mesos-daemon.sh",
    **{
        f"sbin/mesos-{verb}-{name}.sh": f"mesos-{verb}-{name.replace('slaves', 'agents')}.sh"
        for verb in ("start", "stop")
        for name in ("cluster", "masters", "agents", "slaves")
    },
}
"""Maps each script's path below `mesos.prefix` to the name of the bundled script that is installed there.

The names are the same, except that the scripts for "slaves", the old word for agents, are copies of the scripts for
agents.
"""
LIBRARY = "lib/mesosctl/deploy.sh"
"""The shell code that the scripts share. They look for it relative to their own folder."""


def install_scripts(prefix: str) -> list[File]:
    """Return the files to write on a host: the scripts and their library.

    A script of Apache Mesos that is overwritten can be restored with `revert_scripts`.
    """
    return [
        File(path=f"{prefix}/{LIBRARY}", content=read_script(f"distribution/prefix/{LIBRARY}")),
        *(
            File(path=f"{prefix}/{path}", content=read_script(f"distribution/prefix/sbin/{name}"), mode="0755")
            for path, name in SCRIPTS.items()
        ),
    ]


def revert_scripts(prefix: str) -> list[FileReverted]:
    """Return the resources that remove mesosctl's scripts, and restore the scripts of Apache Mesos that they
    replaced.
    """
    return [FileReverted(path=f"{prefix}/{path}") for path in (*SCRIPTS, LIBRARY)]
