"""Recognizes a command that refers to a file which is not in the task's sandbox or image.

A task starts in an empty directory on an agent, its sandbox. Newcomers often expect it to start in their own folder.
"""

import posixpath
import re
import shlex
from collections.abc import Iterable
from pathlib import Path

from mesosctl.apps.inspection.causes.cause import (
    Cause,
    get_image,
    get_quotable_command,
    is_local_host,
    join_command,
    make_cause_with_fields,
)
from mesosctl.clients.answers import Spec
from mesosctl.support.snippets import format_snippet, format_yaml_lines

_WORD = re.compile(r"""[^\s;&|<>()='"]+""")
_MISSING_PROGRAM = re.compile(r"([^\s:]+): (?:command )?not found$")
_MISSING_FILE_PATTERNS = (
    r"can't open file '([^']+)'",  # Python
    r": No module named ([\w.]+)$",  # python -m
    r"Cannot find module '([^']+)'",  # Node.js
    r"Unable to access jarfile (\S+)",  # Java
    r"Could not open input file: (\S+)",  # PHP
    r"No such file or directory(?: --|:) '?([^\s']+)",  # Ruby, and Python's `open`
    r"(?:cannot open|[Cc]an't open|can't cd to) '?([^\s:']+)",  # dash and BusyBox
    r"'?([^\s:']+)'?: (?i:No such file or directory)",  # bash, and most C and Go programs
)


def explain_missing_file(spec: Spec, host: str, output: Iterable[str], folder: Path) -> Cause | None:
    """Return the cause if a crashed task's `output` complains about a missing file that the app's command names.

    `host` is the task's agent, and `folder` is the user's working directory, where the file may be.
    """
    words = set(map(_normalize_path, _WORD.findall(join_command(spec))))
    for line in output:
        program = _MISSING_PROGRAM.search(line)
        matches = (program, *(re.search(pattern, line) for pattern in _MISSING_FILE_PATTERNS))
        for path in (match[1] for match in matches if match):
            # Interpreters often report the absolute path of a file that the command gives as a relative one.
            named = [word for word in words if posixpath.normpath(path) == word or path.endswith(f"/{word}")]
            if not named:
                continue
            name = max(named, key=len)
            if program and "/" not in path:
                return _explain_missing_program(spec, host, name, folder)
            return _explain_file(spec, host, name, folder, is_module="No module named" in line)
    return None


def _normalize_path(word: str) -> str:
    """Return a word of a command as a path. A path in the sandbox becomes a relative one."""
    return posixpath.normpath(re.sub(r"^\$\{?MESOS_SANDBOX\}?/", "", word))


def _explain_missing_program(spec: Spec, host: str, name: str, folder: Path) -> Cause:
    """Return the cause for a command that the shell has not found in its PATH."""
    if image := get_image(spec):
        return Cause(problem=f"The image {image} has no program {name}.", advice="Install it in the image.")

    problem = f"There is no program {name} in the task's PATH on {host}."
    if spec.get("fetch") or (folder / name).is_file():
        return Cause(problem=problem, advice=f"To run a file in the task's own directory, write ./{name}.")
    return Cause(
        problem=problem,
        advice="Give its full path, install it on every agent, or run an image that has it:",
        lines=tuple(format_yaml_lines({"container": {"type": "DOCKER", "docker": {"image": "IMAGE"}}})),
    )


def _explain_file(spec: Spec, host: str, name: str, folder: Path, *, is_module: bool) -> Cause:
    if image := get_image(spec):
        return Cause(
            problem=f"{name} is not in the image {image}. A container does not see the files in your folder.",
            advice="Correct the path, or add the file in the image's Dockerfile and build the image again:",
            lines=(f"COPY {name.lstrip('/')} {name}",),
        )

    if spec.get("fetch") or spec.get("uris"):
        return Cause(
            problem=f"{name} is not among the files that `fetch` has put into the task's sandbox.",
            advice=f"If it is in a folder of an archive, include that folder in its path: FOLDER/{name}.",
        )

    if name.startswith("/"):
        problem = f"{name} does not exist on {host}, where the task runs."
        if not Path(name).exists():
            return Cause(problem=problem, advice="Correct the path, install it on every agent, or run an image.")
        return _suggest_archive(spec, problem, Path(name), folder)

    problem = f"{name} is not in the task's sandbox. A task starts in an empty directory, and not in your folder."
    file = folder / name
    if is_module:
        package = name.partition(".")[0]
        file = folder / (f"{package}.py" if (folder / f"{package}.py").exists() else package)

    cmd = _point_command_at_folder(spec, name, folder, is_module=is_module)
    if cmd and is_local_host(host) and file.exists():
        advice = "On a cluster, bring your code with `fetch` or in an image. On this machine, give the absolute path:"
        return make_cause_with_fields(problem, advice, {"cmd": cmd})
    return _suggest_archive(spec, problem, file, folder, is_named_relatively=not name.startswith(".."))


def _point_command_at_folder(spec: Spec, name: str, folder: Path, *, is_module: bool) -> str:
    """Return the app's command, changed so that it finds `name` in `folder`. Return "" if that cannot be done safely.

    The command does not change to the folder, because the app's relative volumes are in the sandbox.
    """
    cmd = get_quotable_command(spec)
    if cmd and is_module:
        return f"export PYTHONPATH={shlex.quote(str(folder))}; {cmd}"

    path = posixpath.normpath(folder / name)
    quoted_path = shlex.quote(path)
    # The name may be inside quotes already, where more quotes would end those.
    if quoted_path != path and re.search("['\"]", cmd):
        return ""
    return _WORD.sub(lambda word: quoted_path if _normalize_path(word[0]) == name else word[0], cmd)


def _suggest_archive(spec: Spec, problem: str, file: Path, folder: Path, *, is_named_relatively: bool = False) -> Cause:
    """Return the cause with the steps that bring `file` from the user's machine to the agents, in an archive."""
    file = Path(posixpath.normpath(file))
    archive = f"{posixpath.basename(spec.get('id') or 'code')}.tar.gz"
    if file.is_relative_to(folder) and file != folder:
        path_in_sandbox = file.relative_to(folder)
        contents = [path_in_sandbox.parts[0]]
    else:
        path_in_sandbox = Path(file.name)
        contents = ["-C", str(file.parent), file.name]

    renaming = "" if is_named_relatively else f"In the command, call it ./{path_in_sandbox}. "
    return Cause(
        problem=problem,
        advice="Build an image that has it, or pack it with any other files that it needs:"
        f"{format_snippet([shlex.join(['tar', '-czf', archive, *contents])])}\n"
        f"  Put the archive on a web server, or at the same absolute path on every agent. {renaming}"
        "Give the archive's URL or path in `fetch`, which unpacks it into the sandbox:",
        lines=tuple(format_yaml_lines({"fetch": [{"uri": f"https://files.example.com/{archive}"}]})),
    )
