"""Gives AppArmor's parser to a Docker engine that starts no container without it, such as Debian 12's.

The parser's package is not installed, because it enforces the profiles of all other packages: at once, at each boot,
and whenever one of them is upgraded. Podman and LXC also confine their containers as soon as they find a parser. So the
parser is copied out of its package, into a folder that is only on dockerd's PATH.
"""

import posixpath
import re
import shlex
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.docker import PARSER, PARSER_DROP_IN
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.purpose import Brief, Purpose, Topic
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import AroundRestart, Command, File, PackageProgram, Resource
from mesosctl.tasks.common.notes import format_note, make_note
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.tasks.docker import containers, restart
from mesosctl.tasks.docker.first_start import build_drop_in_reload
from mesosctl.tasks.docker.removal import format_uninstallation_test
from mesosctl.tasks.docker.repository import choose_engine_source
from mesosctl.templates import render

_FAILING_VERSION = re.compile(r"20\.10\.\d+\+dfsg|(\d+:)?23\.0\.0-")
"""Matches Debian's builds of 20.10, and Docker's 23.0.0. Other engines do without AppArmor if it has no parser."""
_FOLDER = posixpath.dirname(PARSER)
_BIN_FOLDER = f"{_FOLDER}/bin"
_WRAPPER = f"{_BIN_FOLDER}/apparmor_parser"
_PURPOSE = Purpose(
    Topic.SYSTEM,
    "give Docker its own copy of AppArmor's parser, which confines only containers",
    "delete Docker's copy of AppArmor's parser",
    brief=Brief("set up", "AppArmor's parser for Docker"),
)


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that must come before the engine's packages. The site's own engine only gets a warning."""
    engine = facts.docker_engine
    desired = [_make_removal(facts)] if engine.apparmor_paths else []
    if not host.has(Role.AGENT) or not (engine.apparmor_paths or is_parser_missing(cluster, facts)):
        return desired

    if _may_provide_parser(cluster, facts):
        return [*desired, *_provide_parser(cluster, host, facts)]
    if is_parser_missing(cluster, facts):
        warning = f"warning: Docker cannot start containers without AppArmor's parser; {format_advice(cluster, facts)}"
        desired.append(make_note("AppArmor's parser", warning))
    return desired


def is_parser_missing(cluster: Cluster, facts: Facts) -> bool:
    """Return whether the host's engine, or the one that it will get, starts no container for want of the parser."""
    engine = facts.docker_engine
    if engine.path:
        return engine.lacks_apparmor_parser and bool(_FAILING_VERSION.match(engine.package_version))
    is_old_debian = facts.os_id == "debian" and facts.os_version in ("11", "12")
    return engine.lacks_apparmor_parser and is_old_debian and choose_engine_source(cluster, facts) == "os"


def format_advice(cluster: Cluster, facts: Facts) -> str:
    """Return how the operator gives the parser to an engine that lacks it."""
    if _may_provide_parser(cluster, facts):
        return "run `mesosctl bootstrap`, which gives Docker the parser from the package apparmor"
    return (
        "run `sudo apt-get install apparmor` on the host. That also confines the host's other programs that have a "
        "profile in /etc/apparmor.d, from their next start on"
    )


def _may_provide_parser(cluster: Cluster, facts: Facts) -> bool:
    engine = facts.docker_engine
    is_ours = engine.ours or not engine.path or bool(engine.apparmor_paths)
    return is_ours and facts.init == "systemd" and choose_engine_source(cluster, facts) != "none"


def _provide_parser(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the parser, its wrapper, the drop-in, and the restart with which a running engine gets its new PATH."""
    engine = facts.docker_engine
    desired = [
        _make_writer("the parser's wrapper", File(path=_WRAPPER, content=render(_WRAPPER, parser=PARSER), mode="0755")),
        _make_writer("Docker's PATH", File(path=PARSER_DROP_IN, content=render(PARSER_DROP_IN, folder=_BIN_FOLDER))),
        *build_drop_in_reload(engine, PARSER_DROP_IN),
    ]
    # The package never counts as installed, so a bundle would send it again if it were always listed.
    if PARSER not in engine.apparmor_paths:
        proxy = list_package_manager_variables(cluster)
        desired.insert(0, PackageProgram(names=("apparmor",), manager="apt", proxy=proxy, path=PARSER))

    desired = [replace(item, purpose=_PURPOSE) for item in desired]
    if engine.running and engine.lacks_apparmor_parser:
        tasks_fail = containers.has_tasks_that_fail_on_restart(cluster, host)
        desired += [_make_restart_request(facts), *restart.resources(facts, tasks_fail_on_restart=tasks_fail)]
    return desired


def _make_writer(subject: str, file: File) -> Resource:
    """Return the command that writes a file. `reset` would delete a `File` even if the engine stays."""
    print_content, new = f"printf %s {shlex.quote(file.content)}", f"{file.path}.new"
    # `durable` syncs a file to the disk. It is defined in resources/changes/prelude.sh.
    return FileCommand(
        name=f"{subject} in {file.path}",
        check=f"{print_content} | cmp -s - {file.path}",
        apply=f"umask 022 && mkdir -p {posixpath.dirname(file.path)} && {print_content} >{new} && "
        f"chmod {file.mode} {new} && durable {new} && mv {new} {file.path}",
        files=(file,),
    )


def _make_restart_request(facts: Facts) -> Resource:
    """Return the command that asks for a restart while the daemon has its old PATH, also after an interrupted run."""
    # This defines `daemon_pid`, and `due`, which tests whether a restart of Docker has already been requested.
    restart_functions = restart.format_preamble(facts.docker_engine)
    has_new_path = f'grep -qsF {_BIN_FOLDER} "/proc/$(daemon_pid)/environ"'
    # If the daemon has started since, the site overrides the drop-in, and another restart would not help.
    has_started_since = f"[ -e {PARSER_DROP_IN} ] && [ /run/docker.pid -nt {PARSER_DROP_IN} ]"
    warn = format_note(
        "warning: no container starts, because the host sets Docker's PATH. "
        f"Add {_BIN_FOLDER} to it, drain the agent, and restart Docker"
    )
    return AroundRestart(
        name="request for a restart with Docker's new PATH",
        check=f"{restart_functions}{has_new_path} || due || {{ {has_started_since} && {warn}; }}",
        apply=":",
        notify=(facts.docker_engine.service,),
        purpose=_PURPOSE,
    )


def _make_removal(facts: Facts) -> Resource:
    """Return the command whose reversal deletes these files, unless the engine stays installed for the site."""
    return Command(
        name="AppArmor's parser for Docker",
        check=":",
        apply=":",
        revert_if=format_uninstallation_test(facts.docker_engine, "apt"),
        revert=f"delete_tree {_FOLDER} && rm -f {PARSER_DROP_IN} && "
        f"{{ rmdir {posixpath.dirname(PARSER_DROP_IN)} 2>/dev/null || :; }}",
        purpose=_PURPOSE,
    )
