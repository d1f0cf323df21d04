"""Helpers for building the Docker images of labs, which are throw-away hosts that run as containers on this machine.

`image.py` and `user_image.py` use these helpers to run build commands, log their output and report progress. A "recipe"
is everything that goes into an image. The recipe's hash is part of the image's tag, so a changed recipe causes a
rebuild.
"""

import hashlib
import os
import re
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from importlib import resources
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.lab.docker import DockerEngine, DockerError
from mesosctl.lab.state import MACHINE_STATE, Progress

BUILD_LOG = MACHINE_STATE / "build.log"
LOCAL_CERTIFICATES = Path("/usr/local/share/ca-certificates")
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
BUILDER_NOISE = ("--->", "Removing intermediate container", "The command '")
"""The prefixes of lines that Docker's builder prints after a failed step's own message.

These lines do not explain the failure.
"""
ERROR_LINES = ("E: ", "Error: ")
"""The prefixes of error messages from apt, mmdebstrap and dnf. The error is not always the last line of the output."""


class BuildError(MesosctlError):
    """An image that could not be built."""


def build_image(
    docker: DockerEngine, tag: str, build_input: bytes, progress: Progress, options: Sequence[str] = ()
) -> None:
    """Build an image with `docker build`, and tag it. Raises BuildError.

    `build_input` is a Dockerfile, or a tar archive with a Dockerfile and the files that it copies. `options` are
    additional options for `docker build`.
    """
    phases = {
        "Get:": "downloading packages",
        "Unpacking": "installing packages",
        "Setting up": "configuring packages",
        "Successfully built": "the image is ready",
    }

    # Build on this machine's own network, because the Docker engine that mesosctl starts has no default bridge. The
    # final `-` makes Docker read `build_input` from standard input. DOCKER_BUILDKIT=0 selects the classic builder,
    # which needs no plug-in.
    options = ["--network", "host", "--force-rm", *docker.make_cpu_share_options(), *options]
    run_step(
        docker.command("build", *options, "--tag", tag, "-"),
        phases=phases,
        progress=progress,
        environment={**os.environ, "DOCKER_BUILDKIT": "0"},
        stdin=build_input,
    )


def run_step(
    command: list[str],
    *,
    phases: Mapping[str, str] = frozendict(),
    progress: Progress = lambda text: None,
    environment: Mapping[str, str] | None = None,
    stdin: bytes = b"",
) -> None:
    """Run one command of an image build, and append its output to the build log.

    `phases` maps the prefix of an output line to a progress message. The message is reported when the first line with
    that prefix appears.

    Raises BuildError if the command fails. The error quotes the last error message in the output, or else the output's
    last line.
    """
    unreported_phases = dict(phases)
    last_line = last_error = ""
    with BUILD_LOG.open("ab") as log, tempfile.TemporaryFile() as source:
        log.write(f"$ {' '.join(command)}\n".encode())
        source.write(stdin)
        source.seek(0)

        with subprocess.Popen(
            command, env=environment, stdin=source, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as process:
            assert process.stdout is not None
            for raw in process.stdout:
                log.write(raw)
                line = COLOUR.sub("", raw.decode(errors="replace")).strip()
                if line and not line.startswith(BUILDER_NOISE):
                    last_line = line
                if line.startswith(ERROR_LINES):
                    last_error = line

                for prefix in [prefix for prefix in unreported_phases if line.startswith(prefix)]:
                    progress(unreported_phases.pop(prefix))

    if process.returncode:
        raise BuildError(
            f"the lab's image could not be built: {last_error or last_line}",
            where=Path(command[0]).name,
            fix=f"the log is {BUILD_LOG}",
        )


def has_image(docker: DockerEngine, tag: str) -> bool:
    return bool(docker.run("images", "--quiet", tag))


def remove_outdated_images(docker: DockerEngine, repository: str, current: set[str]) -> None:
    """Delete the images in `repository` whose tags are not in `current`.

    Docker refuses to delete an image that a lab still uses. That error is ignored, and the next build tries again.
    """
    for tag in docker.run("images", "--format", "{{.Repository}}:{{.Tag}}", repository).splitlines():
        if tag not in current:
            with suppress(DockerError):
                docker.run("rmi", tag)


def read_lab_file(name: str) -> bytes:
    """Return the content of a file in this package's `files` folder."""
    return resources.files("mesosctl.lab").joinpath("files", name).read_bytes()


def recipe_hash(*parts: str | bytes) -> str:
    """Return a short hash of the inputs of an image, for use in its tag."""
    digest = hashlib.sha256()
    for part in parts:
        data = part.encode() if isinstance(part, str) else part
        digest.update(b"%d:" % len(data) + data)
    return digest.hexdigest()[:12]


def list_local_certificates() -> list[Path]:
    """Return the CA certificates that an administrator has added to this machine."""
    return sorted(LOCAL_CERTIFICATES.glob("**/*.crt"))
