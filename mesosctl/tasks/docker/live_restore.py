"""Turns Docker's `live-restore` on permanently, so that containers survive any restart of the engine.

A running daemon can reload this setting, so turning it on stops no container. The setting is in daemon.json, which
belongs to the operator, so mesosctl never overrides a value that the operator has set. When mesosctl adds the setting
itself, it creates a marker file to remember that. On hosts without the permanent setting, the module `restart` turns
live-restore on just for the duration of a restart.

If the setting is only a default of the edition, mesosctl adds it only to a file that it has created itself, and does
not put it back once somebody has removed it. Otherwise a program such as Puppet would keep restoring its own file, and
each time restart Docker without live-restore. A note then tells the operator which line the file's owner can add.

With live-restore, Docker does not stop its containers when the host shuts down, so the containers would be killed
abruptly. A systemd drop-in therefore turns the setting off again at shutdown.

A new host has no engine yet when the facts are gathered. So the decisions are made later, on the host, by these
functions of `live_restore.sh`:

    is_settled_for_good   tests whether nothing is left to do
    turn_on_for_good      adds the setting, and has the daemon reload it
    remove_own_setting    removes the setting, if mesosctl has added it
"""

from __future__ import annotations

import re
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.purpose import UNMENTIONED, Brief, Purpose, Topic
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import STATE_DIR, read_compact_script
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import Command, File, FileReverted, Resource
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.docker import daemon_json, restart
from mesosctl.tasks.docker.repository import choose_engine_source
from mesosctl.templates import render
from mesosctl.templates.filters import sh

MARKER_FILE = f"{STATE_DIR}/docker-live-restore"
"""This file exists if mesosctl, and not the operator, has added `live-restore` to daemon.json."""
DROP_IN = "/etc/systemd/system/docker.service.d/mesosctl-shutdown.conf"
SHUTDOWN_SCRIPT = "/etc/docker/mesosctl-shutdown.sh"

_TURN_OFF = "turn off Docker's live-restore"
_PURPOSE = Purpose(
    Topic.SYSTEM,
    "keep containers running while Docker restarts (live-restore)",
    _TURN_OFF,
    brief=Brief("set up", "Docker's live-restore"),
)
# The shutdown files are written even if the host then finds that live-restore must stay off, so they do not promise it.
_SHUTDOWN_PURPOSE = Purpose(
    Topic.SYSTEM, "let Docker stop its containers at shutdown", "remove Docker's shutdown script", brief=UNMENTIONED
)
_REMOVAL_PURPOSE = Purpose(Topic.SYSTEM, _TURN_OFF, _TURN_OFF)


class DropInValues(NamedTuple):
    """The values for the template of the systemd drop-in."""

    script: str


class ShutdownScriptValues(NamedTuple):
    """The values for the template of the script that runs when the host shuts down."""

    record: str
    """The path of the marker file."""
    config: str
    """The path of daemon.json."""
    docker: str
    """The `docker` command."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that turn live-restore on, or that remove mesosctl's setup if the host should not have it.

    These resources must be applied after the engine has started. They must also come after the command that sets the
    registry mirrors (see `registries.py`). That command expects daemon.json to be unchanged since the facts were
    gathered.
    """
    engine = facts.docker_engine
    if daemon_json.is_unmanaged(cluster):
        return with_purpose(_SHUTDOWN_PURPOSE, _build_resources_for_unmanaged_file(cluster, host, facts))
    if not _is_wanted(cluster, host, facts):
        return with_purpose(_REMOVAL_PURPOSE, _build_removal_resources(facts))
    if syntax_error := daemon_json.find_syntax_error(engine.settings):
        note = f"note: live-restore stays as it is, because {engine.config} is not valid: {syntax_error}"
        return [Command(name=_describe_setting(engine), check=f"echo {sh(note)}", apply=":")]

    is_default = "docker.live_restore" in cluster.origins.edition
    preamble = f"is_default={'1' if is_default else ''} own_keys={sh('|'.join(daemon_json.OWN_KEYS))}\n"
    if engine.live_restore:
        preamble += "was_in_effect=1\n"
    preamble += _build_preamble(engine)
    setting = FileCommand(
        name=_describe_setting(engine),
        check=f"{preamble}is_settled_for_good",
        apply=f"{preamble}turn_on_for_good",
        revert=f"{preamble}remove_own_setting",
        revert_if=f"[ -e {MARKER_FILE} ]",
        purpose=_PURPOSE,
    )
    return [*with_purpose(_SHUTDOWN_PURPOSE, _build_shutdown_resources(facts)), setting]


def strip_own_setting(engine: DockerFacts, text: str) -> str:
    """Return the text of daemon.json without the live-restore key that mesosctl has added.

    This predicts the result of the shell function `remove_own_setting`.
    """
    if not engine.has_own_live_restore or daemon_json.parse(text).get("live-restore") is not True:
        return text
    setting = r'\s*"live-restore"\s*:\s*true'
    return re.sub(rf"{setting}\s*,|,?{setting}", "", text)


def _is_wanted(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether the host should have live-restore turned on permanently."""
    has_docker_tasks = host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers
    tasks_can_survive_restart = cluster.can(Capability.DOCKER_RESTART)
    if not (cluster.docker.live_restore and has_docker_tasks and tasks_can_survive_restart):
        return False

    # If mesosctl does not manage the engine, add the setting only while the engine is running. But keep a setting that
    # mesosctl has already added.
    engine = facts.docker_engine
    is_managed = choose_engine_source(cluster, facts) != "none"
    return is_managed or engine.running or engine.has_own_live_restore


def _build_resources_for_unmanaged_file(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources for a host whose daemon.json the inventory leaves to another program.

    A setting that mesosctl has added earlier stays in the file. It still needs the shutdown files, unless the inventory
    turns live-restore off.
    """
    engine, is_wanted = facts.docker_engine, _is_wanted(cluster, host, facts)
    keeps_setting = is_wanted and engine.has_own_live_restore
    desired = _build_shutdown_resources(facts) if keeps_setting else _build_shutdown_removal(facts)
    if is_wanted and (advice := _advise_owner(engine)):
        desired.append(make_note(_describe_setting(engine), f"a restart of Docker stops all containers. {advice}"))
    return desired


def _advise_owner(engine: DockerFacts) -> str:
    """Return how the owner of daemon.json can let containers survive a restart, or "" if they already would.

    Both the running daemon and the next one need live-restore. The next one gets it from the file or from a flag.
    """
    is_valid = not daemon_json.find_syntax_error(engine.settings)
    is_in_file = is_valid and daemon_json.parse(engine.settings).get("live-restore") is True
    if not (is_in_file or engine.has_live_restore_flag):
        return f'mesosctl leaves {engine.config} to its owner, who can add "live-restore": true to prevent that'
    if engine.live_restore is False:
        return f"Docker has not read live-restore from {engine.config} yet, so run `systemctl reload {engine.service}`"
    return ""


def _build_shutdown_resources(facts: Facts) -> list[Resource]:
    """Return the script and the systemd drop-in that let Docker stop its containers when the host shuts down."""
    if facts.init != "systemd":
        return []

    engine = facts.docker_engine
    values = ShutdownScriptValues(record=MARKER_FILE, config=engine.config, docker=engine.client or "docker")
    return [
        _build_daemon_reload_for_reset(engine),
        File(path=SHUTDOWN_SCRIPT, content=render(SHUTDOWN_SCRIPT, values), reread_by=(engine.service,)),
        File(path=DROP_IN, content=render(DROP_IN, DropInValues(SHUTDOWN_SCRIPT))),
        _build_daemon_reload(engine),
    ]


def _build_removal_resources(facts: Facts) -> list[Resource]:
    """Return the resources that remove the setting and the shutdown files, if mesosctl has added them."""
    engine = facts.docker_engine
    desired: list[Resource] = []
    if engine.has_own_live_restore:
        remove = f"{_build_preamble(engine)}remove_own_setting"
        name = f"removal of {_describe_setting(engine)}"
        is_ours = f"[ -e {MARKER_FILE} ]"
        desired.append(Command(name=name, check=f"! {is_ours}", apply=remove, revert=remove, revert_if=is_ours))
    return [*desired, *_build_shutdown_removal(facts)]


def _build_shutdown_removal(facts: Facts) -> list[Resource]:
    """Return the resources that remove the shutdown script and its drop-in, if mesosctl has written them."""
    engine = facts.docker_engine
    files = [FileReverted(path=path) for path in (DROP_IN, SHUTDOWN_SCRIPT) if path in facts.ownership.paths]
    return [_build_daemon_reload_for_reset(engine), *files, _build_daemon_reload(engine)] if files else []


def _build_daemon_reload(engine: DockerFacts) -> Command:
    """Return the command that runs `systemctl daemon-reload` after the drop-in has been added or removed.

    mesosctl normally triggers this reload by marking the unit's service as changed. But it also restarts changed
    services, and Docker must not be restarted for this drop-in.

    The check succeeds if systemd has loaded the drop-in exactly when the file exists.
    """
    is_loaded = _build_drop_in_test(engine)

    # A drop-in that was loaded in the facts still is, unless this program has had to write its file again.
    was_loaded = any(SHUTDOWN_SCRIPT in command for command in engine.stop_commands)
    shortcut = '[ -z "$has_changed" ] || ' if was_loaded else ""
    return Command(
        name="systemd knows how Docker stops at shutdown",
        check=f"if [ -e {DROP_IN} ]; then {shortcut}{is_loaded}; else ! {is_loaded}; fi",
        apply="systemctl daemon-reload",
    )


def _build_daemon_reload_for_reset(engine: DockerFacts) -> Command:
    """Return a command that does nothing when applied, and runs `systemctl daemon-reload` when it is reverted.

    `mesosctl reset` reverts resources in reverse order. So this command must be listed before the shutdown files, in
    order to run after they are deleted.
    """
    return Command(
        name="systemd's copy of the drop-in for shutdowns",
        check=":",
        apply=":",
        revert="systemctl daemon-reload",
        revert_if=_build_drop_in_test(engine),
    )


def _build_drop_in_test(engine: DockerFacts) -> str:
    """Return a shell test of whether systemd has loaded the drop-in."""
    return f"systemctl show -p ExecStop {sh(engine.service)}.service | grep -qF {SHUTDOWN_SCRIPT}"


def _describe_setting(engine: DockerFacts) -> str:
    return f"live-restore in {engine.config}"


def _build_preamble(engine: DockerFacts) -> str:
    """Return the shell variables and functions that precede each call of a function in live_restore.sh."""
    variables = f"service={sh(engine.service)} docker={sh(engine.client or 'docker')} config={sh(engine.config)}"
    return f"{variables}\n{restart.read_restart_script()}{read_compact_script('tasks/docker/live_restore.sh')}"
