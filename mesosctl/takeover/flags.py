"""Finds the flags of a Mesos master, a Mesos agent or Marathon on a host that was set up by hand.

The input is a `Survey`, which has the host's processes and configuration files. The flags of a running program are read
from its command line and its environment. The flags of a stopped program are read from files, and the layout of these
files depends on how the program was installed. A build of Apache Mesos has shell files named `*-env.sh`. Mesosphere's
packages have files in /etc/default, and a folder with one file for each flag.
"""

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

from mesosctl.settings.flags import LIBPROCESS_VARIABLES
from mesosctl.takeover.survey import Survey, parse_variables

VARIABLE_FILES = {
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
"""The shell files that set each program's variables. A later file overrides an earlier one."""
FLAG_FOLDERS = {
    "mesos-master": ("/etc/mesos-master/",),
    "mesos-agent": ("/etc/mesos-slave/", "/etc/mesos-agent/"),
    "marathon": ("/etc/marathon/conf/",),
}
"""The folders in which each file is one flag: the file's name is the flag's name, and its content is the value.

Files named `?name` and `?no-name` stand for the boolean flags `--name` and `--no-name`.
"""
VARIABLE_PREFIXES = {"mesos-master": "MESOS_", "mesos-agent": "MESOS_", "marathon": "MARATHON_"}
NON_FLAG_VARIABLES = {"native_library", "native_java_library", "home", "app_jar", "args", "log_level", "jar"}
"""Variables that have a program's prefix, but are not flags. They are listed in lower case, without the prefix."""
START_SCRIPT_VARIABLES = {"LOGS": "log_dir", "PORT": "port", "IP": "ip", "CLUSTER": "cluster", "ISOLATION": "isolation"}
"""Maps variables of /etc/default to flags, as the start scripts in Mesosphere's and Clusterd's packages do."""
LIBPROCESS_VARIABLE_BY_FLAG = {"ip": "LIBPROCESS_IP", "port": "LIBPROCESS_PORT"}
"""Flags of Mesos that can also be set by a variable of libprocess, which is Mesos' networking library."""


def find_flags(survey: Survey, program: str) -> dict[str, str] | None:
    """Return a program's flags by name, or None if the program is neither running nor configured on the host.

    A flag of Marathon that takes no value is returned with the value "".
    """
    process = survey.process(program)
    if process:
        return _parse_variables(process.environment, program) | _parse_arguments(process.arguments, program)

    configured: dict[str, str] = {}
    is_configured = False
    for path in VARIABLE_FILES[program]:
        if path in survey.files:
            # An `-env.sh` file is written by the operator, so it shows that the program is meant to run on this host.
            is_configured = is_configured or path.endswith("-env.sh")
            configured |= _parse_variables(_read_shell_variables(survey.files[path]), program)

    for folder in FLAG_FOLDERS[program]:
        for path, content in survey.files.items():
            if path.startswith(folder):
                # Packages create these folders on every host. So a folder shows that the program is meant to run here
                # only if the program also starts at boot.
                is_configured = is_configured or survey.starts_at_boot(program)
                name, value = path.removeprefix(folder), content.strip()
                subfolder, _, item = name.partition("/")
                if item:
                    # A subfolder has one file for each attribute or resource. They are joined as `a:1;b:2`.
                    configured[subfolder] = ";".join(filter(None, (configured.get(subfolder), f"{item}:{value}")))
                else:
                    is_switch = name.startswith("?")
                    argument = f"--{name[1:]}" if is_switch else f"--{name}={value}"
                    configured |= _parse_arguments([argument], program)

    has_zookeeper_address = "zk" in configured or "master" in configured
    if is_configured and program != "marathon" and not has_zookeeper_address:
        # Mesosphere's start script reads the ZooKeeper address from this file.
        url = survey.files.get("/etc/mesos/zk", "").strip()
        if url:
            configured["zk" if program == "mesos-master" else "master"] = url
    return configured if is_configured else None


def _parse_variables(environment: Mapping[str, str], program: str) -> dict[str, str]:
    """Return the flags that a program's environment variables set, such as `work_dir` for MESOS_WORK_DIR."""
    prefix = VARIABLE_PREFIXES[program]
    is_mesos = program != "marathon"
    flags: dict[str, str] = {}

    for flag, variable in LIBPROCESS_VARIABLE_BY_FLAG.items():
        if is_mesos and variable in environment:
            flags[flag] = environment[variable]

    for name, value in environment.items():
        if is_mesos and name in START_SCRIPT_VARIABLES:
            flags[START_SCRIPT_VARIABLES[name]] = value
        if name.startswith(prefix) and name.removeprefix(prefix).lower() not in NON_FLAG_VARIABLES:
            flags[name.removeprefix(prefix).lower()] = value
        elif is_mesos and name in LIBPROCESS_VARIABLES:
            # These variables of libprocess have no equivalent flag, so they are returned under their own names.
            flags[name] = value
    return flags


def _parse_arguments(arguments: Sequence[str], program: str) -> dict[str, str]:
    """Return the flags on a command line.

    For Mesos, `--name` means true and `--no-name` false. For Marathon, the value may be in the next word.
    """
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


def _read_shell_variables(text: str) -> dict[str, str]:
    """Return the variables that a shell file sets, as far as that can be told without running it."""
    assignments: list[str] = []
    for line in text.splitlines():
        try:
            words = shlex.split(line, comments=True)
        except ValueError:
            continue
        assignments += _find_assignments(words)

    assigned = parse_variables(assignments)
    # Expand the references to other variables of the file.
    for name, value in assigned.items():
        assigned[name] = re.sub(r"\$\{?(\w+)\}?", lambda match: assigned.get(match[1], match[0]), value)
    return assigned


def _find_assignments(words: Iterable[str]) -> list[str]:
    return [word for word in words if re.match(r"[A-Za-z_]\w*=", word)]
