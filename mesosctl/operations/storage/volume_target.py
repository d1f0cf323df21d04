"""Prepares a host to receive an app's persistent volumes: checks the disk space, and pulls the app's Docker images.

`volume_moves.py` does this while the app's instance is still running, so that an unsuitable destination causes no
downtime.
"""

import shlex
from collections import Counter
from collections.abc import Sequence

from mesosctl.clients.requirements import Image
from mesosctl.clients.volumes import Volume
from mesosctl.engine.command import PATH
from mesosctl.errors import MesosctlError
from mesosctl.model import Host
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.storage.volume_data import connect_to_host
from mesosctl.support.text import printable
from mesosctl.tasks.mesos.flags import agent_flags

TIMEOUT_SECONDS = 1800.0
"""The time limit for measuring a volume, and for pulling an image."""
# Prints the bytes that a volume uses. The exit status of du is ignored, because du fails if a file vanishes, and the
# task is still running.
_USED_BYTES_SCRIPT = "cd {path} && du --summarize --one-file-system --block-size=1 . | cut -f1"
# Prints the number of a volume's device, and on a second line the bytes that are free on it.
_FREE_BYTES_SCRIPT = "stat --format=%d {path} && echo $(($(stat --file-system --format='%a * %S' {path})))"
# Pulls `{image}` through the Docker socket `{socket}`. `{may_be_cached}` is the command `true` or `false`. If it is
# `true` and the host already has the image, the script exits at once. `{logins}` is Docker's config with the registry
# credentials, either as a path or as JSON. The script copies that config into a temporary folder for the pull. While
# copying, sed rewrites the names of Docker Hub: the agent accepts several names, but Docker's client looks only for
# `https://index.docker.io/v1/`.
_PULL_SCRIPT = """\
export DOCKER_HOST=unix://{socket}
! {may_be_cached} || ! docker image inspect -- {image} >/dev/null 2>&1 || exit 0
folder=$(mktemp -d) || exit
trap 'rm -r "$folder"' EXIT
logins={logins}
case $logins in
/*) cat "$logins" ;;
*) printf %s "$logins" ;;
esac | sed -E 's#"(index[.]|registry-1[.])?docker[.]io"#"https://index.docker.io/v1/"#' >"$folder/config.json"
docker --config "$folder" pull --quiet -- {image} </dev/null"""


class UnfitTarget(MesosctlError):
    """An instance cannot move to the chosen agent now. The instance has not been stopped."""


class _ScriptFailed(MesosctlError):
    pass


def require_space(context: ClusterReader, copies: Sequence[tuple[Volume, Volume]]) -> None:
    """Raise UnfitTarget unless the data of each source volume fits on the disk of its target volume.

    `copies` has pairs of source and target. The free space is measured on the host, because a disk reservation in Mesos
    does not guarantee that the space is really free.
    """
    needed: Counter[str] = Counter()
    for source, target in copies:
        *_, used = _run_script(context, source.host, _USED_BYTES_SCRIPT.format(path=shlex.quote(source.path)))
        *_, device, free = _run_script(context, target.host, _FREE_BYTES_SCRIPT.format(path=shlex.quote(target.path)))
        needed[device] += int(used)
        if needed[device] > int(free):
            raise UnfitTarget(
                f"it has {needed[device] / 2**20:.0f} MB of data, and only {int(free) / 2**20:.0f} MB are free on "
                f"{target.host}",
                fix=f"free some space there (`mesosctl volume list --limit {target.host}` shows its volumes and trash)",
            )


def provide_image(context: ClusterReader, host: Host, app: str, image: Image) -> None:
    """Pull an image onto a host, with the Docker socket and the registry credentials of the host's agent.

    A cached image is enough, unless the app is set to always pull. Raises UnfitTarget if the pull fails. If the app may
    have its own registry credentials, a failed pull only causes a warning.
    """
    flags = agent_flags(context.cluster, host)
    script = _PULL_SCRIPT.format(
        socket=shlex.quote(flags.get("docker_socket", "/var/run/docker.sock")),
        may_be_cached="false" if image.is_always_pulled else "true",
        image=shlex.quote(image.name),
        logins=shlex.quote(flags.get("docker_config", "{}").removeprefix("file://")),
    )

    try:
        _run_script(context, host.name, script)
    except _ScriptFailed as error:
        problem = f"{host.name} cannot pull {printable(image.name)}: {error.what}"
        if not image.may_have_login:
            fix = f"bring the registry or that tag back, or give the app another image: mesosctl app update {app} FILE"
            raise UnfitTarget(problem, fix=fix) from None
        # The app's own credentials are secrets that only its task gets, so the task may still be able to pull the
        # image. If the task's pull fails too, the move is undone, and the instance returns to its original volume.
        context.events.warn(f"{app}: {problem}. Its task will try again with the app's own login")


def _run_script(context: ClusterReader, host: str, script: str) -> list[str]:
    """Run a shell script on a host, and return the lines of its output. Raises `_ScriptFailed` if it fails."""
    lines: list[str] = []
    with connect_to_host(context, host) as connection:
        result = connection.run(f"export PATH={PATH} LC_ALL=C\n{script}\n", lines.append, timeout=TIMEOUT_SECONDS)

    if result.exit_status != 0:
        last_error_line = result.errors.strip().rpartition("\n")[2]
        reason = printable(last_error_line) or f"exit status {result.exit_status}"
        raise _ScriptFailed(reason, where=host, fix="correct that, then run this again")
    return lines
