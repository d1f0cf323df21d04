"""Recognizes mistakes in `fetch`: a path that the agent does not have, and a program that is not executable."""

import posixpath
import re
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import urlsplit

from mesosctl.apps.inspection.causes.cause import Cause, is_local_host
from mesosctl.clients.answers import Spec
from mesosctl.support.snippets import format_yaml_lines

_PATH_FAILURE = re.compile(r"Failed to fetch '(?:file://)?([^':]+)': .*(?:No such file|A relative path was passed)")
_FOLDER_FAILURE = re.compile(r"Failed to fetch '(?:file://)?([^':]+)': .*Is a directory")
_REFUSED_PROGRAM = re.compile(r"sh: (?:(?:line )?\d+: |exec: )*(\S+): Permission denied$")


def explain_unfetchable_path(host: str, message: str, folder: Path) -> Cause | None:
    """Return the cause if the `message` of a failed launch says that a path in `fetch` is not on the agent `host`.

    `folder` is the user's working directory.
    """
    if match := _FOLDER_FAILURE.search(message):
        return Cause(
            problem=f"{match[1]} is a folder, and `fetch` copies only files.",
            advice="Pack it into a .tar.gz or .zip file, and fetch that. The agent unpacks it.",
        )

    match = _PATH_FAILURE.search(message)
    if not match:
        return None

    path = match[1]
    own_file = folder / path
    if not is_local_host(host):
        where = "exists on your machine, but not" if own_file.exists() else "does not exist"
        return Cause(
            problem=f"{path} {where} on {host}. `fetch` runs on the agent, and uploads nothing from your machine.",
            advice="Copy the file to the same absolute path on every agent, or give its URL on a web server:",
            lines=tuple(format_yaml_lines({"fetch": [{"uri": f"https://files.example.com/{own_file.name}"}]})),
        )

    if not own_file.exists():
        return Cause(problem=f"{own_file} does not exist.", advice="Correct the path in `fetch`.")
    return Cause(
        problem=f"`fetch` does not look for {path} in your folder.",
        advice="Give its absolute path:",
        lines=tuple(format_yaml_lines({"fetch": [{"uri": str(own_file)}]})),
    )


def explain_unexecutable_file(spec: Spec, output: Iterable[str]) -> Cause | None:
    """Return the cause if a crashed task's `output` shows that the shell could not run a fetched file."""
    refused = {posixpath.basename(match[1]) for match in map(_REFUSED_PROGRAM.search, output) if match}
    for index, entry in enumerate(spec.get("fetch") or ()):
        name = posixpath.basename(entry.get("destPath") or urlsplit(entry["uri"]).path)
        if name in refused and not entry.get("executable"):
            return Cause(
                problem=f"{name} cannot be run, because a fetched file is not executable by default.",
                advice="Add this to its entry in `fetch`:",
                lines=("executable: true",),
                changes={f"fetch.{index}.executable": True},
            )
    return None
