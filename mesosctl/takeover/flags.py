"""Finds the flags of Mesos' and Marathon's programs on hosts that were set up by hand.

A running process has them on its command line and in its environment. Those of a stopped program are in the guide's
environment files, or where Mesosphere's packages expect them: /etc/default, and a folder with a file for each flag.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

from mesosctl.settings.flags import LIBPROCESS
from mesosctl.takeover.survey import Survey, variables

FILES = {
    "mesos-master": (
        "/etc/default/mesos",
        "/etc/default/mesos-master",
        "/usr/local/etc/mesos/mesos-master-env.sh",
        "/etc/mesos/mesos-master-env.sh",
    ),
    "mesos-agent": (
        "/etc/default/mesos",
        "/etc/default/mesos-slave",
        "/etc/default/mesos-agent",
        "/usr/local/etc/mesos/mesos-slave-env.sh",
        "/usr/local/etc/mesos/mesos-agent-env.sh",
        "/etc/mesos/mesos-slave-env.sh",
        "/etc/mesos/mesos-agent-env.sh",
    ),
    "marathon": ("/etc/default/marathon",),
}
"""Files of variables; a later one wins."""
FOLDERS = {
    "mesos-master": ("/etc/mesos-master/",),
    "mesos-agent": ("/etc/mesos-slave/", "/etc/mesos-agent/"),
    "marathon": ("/etc/marathon/conf/",),
}
"""Folders with a file for each flag, named as the flag; `?name` and `?no-name` are switches."""
PREFIX = {"mesos-master": "MESOS_", "mesos-agent": "MESOS_", "marathon": "MARATHON_"}
NO_FLAGS = {"native_library", "native_java_library", "home", "app_jar", "args", "log_level", "jar"}
"""Variables with the prefix that are not flags."""
MESOSPHERE = {"LOGS": "log_dir", "PORT": "port", "IP": "ip", "CLUSTER": "cluster", "ISOLATION": "isolation"}
"""Variables of /etc/default that the start scripts of Mesosphere and Clusterd turn into flags."""
SHORT = {"ip": "LIBPROCESS_IP", "port": "LIBPROCESS_PORT"}


def flags(survey: Survey, program: str) -> dict[str, str] | None:
    """The flags of a program by name, "" for a switch of Marathon; None if the host does not have the program."""
    process = survey.process(program)
    if process:
        return _of_variables(process.environment, program) | _of_words(process.arguments, program)
    configured: dict[str, str] = {}
    there = False
    for path in FILES[program]:
        if path in survey.files:
            there = there or path.endswith("-env.sh")
            configured |= _of_variables(_sourced(survey.files[path]), program)
    for folder in FOLDERS[program]:
        for path, content in survey.files.items():
            if path.startswith(folder):
                # packages create these folders on every host
                there = there or survey.starts_at_boot(program)
                name, value = path.removeprefix(folder), content.strip()
                kind, _, item = name.partition("/")
                if item:  # a file for each attribute or resource
                    configured[kind] = ";".join(filter(None, (configured.get(kind), f"{item}:{value}")))
                else:
                    configured |= _of_words(
                        [f"--{name[1:]}"] if name.startswith("?") else [f"--{name}={value}"], program
                    )
    if there and program != "marathon" and not {"zk", "master"} & configured.keys():
        url = survey.files.get("/etc/mesos/zk", "").strip()  # Mesosphere's start script reads it
        if url:
            configured["zk" if program == "mesos-master" else "master"] = url
    return configured if there else None


def _of_variables(environment: Mapping[str, str], program: str) -> dict[str, str]:
    prefix, values = PREFIX[program], {}
    for flag, variable in SHORT.items():
        if variable in environment and program != "marathon":
            values[flag] = environment[variable]
    for name, value in environment.items():
        if name in MESOSPHERE and program != "marathon":
            values[MESOSPHERE[name]] = value
        if name.startswith(prefix) and name.removeprefix(prefix).lower() not in NO_FLAGS:
            values[name.removeprefix(prefix).lower()] = value
        elif name in LIBPROCESS and program != "marathon":
            values[name] = value
    return values


def _of_words(arguments: Sequence[str], program: str) -> dict[str, str]:
    """Parse the flags of a command line. Those of Marathon may have their value in the next word."""
    values: dict[str, str] = {}
    words = [word for word in arguments if word]
    for index, word in enumerate(words):
        match = re.fullmatch(r"--([A-Za-z][\w-]*)(?:=(.*))?", word, re.DOTALL)
        if not match:
            continue
        name, value = match[1], match[2]
        if value is not None:
            values[name] = value
        elif program == "marathon":
            following = words[index + 1] if index + 1 < len(words) else "--"
            values[name] = "" if following.startswith("--") else following
        elif name.startswith("no-"):
            values[name.removeprefix("no-")] = "false"
        else:
            values[name] = "true"
    return values


def _sourced(text: str) -> dict[str, str]:
    """The variables that a shell file sets, as far as they can be read without running it."""
    lines: list[str] = []
    for line in text.splitlines():
        try:
            words = shlex.split(line, comments=True)
        except ValueError:
            continue
        lines += _assignments(words)
    assigned = variables(lines)
    for name, value in assigned.items():
        assigned[name] = re.sub(r"\$\{?(\w+)\}?", lambda match: assigned.get(match[1], match[0]), value)
    return assigned


def _assignments(words: Iterable[str]) -> list[str]:
    return [word for word in words if re.match(r"[A-Za-z_]\w*=", word)]
