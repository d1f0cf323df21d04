"""Finds the flags of a Mesos master, a Mesos agent or Marathon on a host that was set up by hand.

The input is a `Survey`, which has the host's processes and configuration files. The flags of a running program are read
from its command line and its environment. The flags of a stopped program are read from files, and the layout of these
files depends on how the program was installed. A build of Apache Mesos has shell files named `*-env.sh`. Mesosphere's
packages have files in /etc/default, and a folder with one file for each flag.
"""

import re
from collections.abc import Iterator, Mapping, Sequence

from mesosctl.settings.flags import LIBPROCESS_VARIABLES
from mesosctl.takeover.survey import Survey
from mesosctl.tasks.proxy.overrides import shell_syntax, shell_values
from mesosctl.tasks.proxy.overrides.edits import find_line, format_location
from mesosctl.tasks.proxy.overrides.shell_values import Assignment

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

    A flag of Marathon that takes no value is returned with the value "". For Mesos, "" is a value that cannot be known
    without running the host's files. `list_omissions` names those.
    """
    process = survey.process(program)
    if process:
        return _parse_variables(process.environment, program) | _parse_arguments(process.arguments, program)

    last = {assignment.name: assignment for _, assignment in _list_assignments(survey, program)}
    variables = {name: assignment.value for name, assignment in last.items() if assignment.is_known}
    unknown = {name: "" for name in last if name not in variables and program != "marathon"}
    configured = _parse_variables(unknown | variables, program)

    # An `-env.sh` file is written by the operator, so it shows that the program is meant to run on this host.
    is_configured = any(path in survey.files and path.endswith("-env.sh") for path in VARIABLE_FILES[program])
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

    has_zookeeper_address = configured.get("zk") or configured.get("master")
    if is_configured and program != "marathon" and not has_zookeeper_address:
        # Mesosphere's start script reads the ZooKeeper address from this file.
        url = survey.files.get("/etc/mesos/zk", "").strip()
        if url:
            configured["zk" if program == "mesos-master" else "master"] = url
    return configured if is_configured else None


def list_omissions(survey: Survey, program: str) -> Iterator[str]:
    """Yield a remark for each line of a program's shell files whose effect `find_flags` does not return.

    A remark has the line's place and not its text, which may contain a password.
    """
    is_running = survey.process(program) is not None
    for path, assignment in _list_assignments(survey, program):
        name, text = assignment.name, survey.files[path]
        place = f"{path}:{find_line(text, assignment.key_span[0])}"
        if "/etc/mesos/zk" in assignment.value:
            continue  # `find_flags` reads that file

        if not _parse_variables({name: ""}, program):
            exported = (variable.partition("=")[0] for variable in shell_syntax.list_exported_variables(text))
            is_only_a_part = re.search(rf"\$\{{?{name}\b", text) and name not in exported
            if not is_only_a_part:
                yield f"{place}: {name} is left out, because it is not a flag of {program}"
        elif not (assignment.is_known or is_running):
            yield f"{place}: {name} is left out, because a program, a condition or another variable decides its value"

    for path in VARIABLE_FILES[program]:
        text = survey.files.get(path, "")
        commands = (command for command in shell_syntax.list_commands(text) if not command.only_assigns)
        if lines := [find_line(text, command.words[0].start()) for command in commands]:
            yield f"{format_location(path, lines)}: commands are left out, and mesosctl will not run them"


def _list_assignments(survey: Survey, program: str) -> Iterator[tuple[str, Assignment]]:
    """Yield the assignments in a program's shell files, each with its file's path."""
    known: dict[str, str] = {}
    for path in VARIABLE_FILES[program]:
        for assignment in shell_values.list_assignments(survey.files.get(path, ""), known):
            known[assignment.name] = assignment.value
            if not assignment.is_known:
                del known[assignment.name]
            yield path, assignment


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
