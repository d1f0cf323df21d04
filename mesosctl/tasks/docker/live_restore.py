"""Decides whether Docker gets `live-restore` permanently, so that containers survive any restart of the engine.

A running daemon can reload this setting, so turning it on stops no container. The setting is in daemon.json, which
belongs to the operator, so mesosctl never overrides a value that the operator has set. When mesosctl adds the setting
itself, it creates a marker file to remember that. On hosts without the permanent setting, the module `restart` turns
live-restore on just for the duration of a restart.

If the setting is only a default, mesosctl adds it only to a file that it has created itself, and does
not put it back once somebody has removed it. Otherwise a program such as Puppet would keep restoring its own file, and
each time restart Docker without live-restore. A note then tells the operator which line the file's owner can add.

With live-restore, Docker does not stop its containers when the host shuts down, so the containers would be killed
abruptly. A systemd drop-in therefore turns the setting off again at shutdown.
"""

from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.purpose import UNMENTIONED, Purpose, Topic
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import Command, File, FileReverted, Resource
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.docker import daemon_json
from mesosctl.tasks.docker.daemon_keys import LIVE_RESTORE
from mesosctl.tasks.docker.daemon_state import DaemonState, is_free_for_defaults, read_state
from mesosctl.tasks.docker.repository import choose_engine_source
from mesosctl.templates import render
from mesosctl.templates.filters import sh

MARKER_FILE = f"{STATE_DIR}/docker-live-restore"
"""This file exists if mesosctl, and not the operator, has added `live-restore` to daemon.json."""
DROP_IN = "/etc/systemd/system/docker.service.d/mesosctl-shutdown.conf"
SHUTDOWN_SCRIPT = "/etc/docker/mesosctl-shutdown.sh"

# The shutdown files are written even if live-restore must stay off, so they do not promise it.
_SHUTDOWN_PURPOSE = Purpose(
    Topic.SYSTEM, "let Docker stop its containers at shutdown", "remove Docker's shutdown script", brief=UNMENTIONED
)


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the shutdown files or their removal, and a note if the host should have live-restore but cannot."""
    if daemon_json.is_unmanaged(cluster):
        return with_purpose(_SHUTDOWN_PURPOSE, _build_resources_for_unmanaged_file(cluster, host, facts))

    declared = cluster.merge_docker_settings(host).get(LIVE_RESTORE) if host.has(Role.AGENT) else None
    if not (declared or _is_wanted(cluster, host, facts)):
        return with_purpose(_SHUTDOWN_PURPOSE, _build_shutdown_removal(facts))

    engine = facts.docker_engine
    if syntax_error := daemon_json.find_syntax_error(engine.settings):
        note = f"live-restore stays as it is, because {engine.config} is not valid: {syntax_error}"
        return [make_note(_describe_setting(engine), note)]

    desired = with_purpose(_SHUTDOWN_PURPOSE, _build_shutdown_resources(facts))
    state = read_state(engine)
    is_automatic = declared is None and LIVE_RESTORE not in state.declared
    if is_automatic and _advise_owner(engine) and (obstacle := _find_obstacle(cluster, facts, state)):
        note = f"a restart of Docker by hand ends its containers; live-restore stays off, because {obstacle}"
        desired.append(make_note("Docker's live-restore", note))
    return desired


def update_setting(cluster: Cluster, host: Host, facts: Facts, state: DaemonState) -> DaemonState:
    """Return the state with or without mesosctl's live-restore. `state` must not include `docker.settings`."""
    if not _is_wanted(cluster, host, facts) or state.live_restore == "declared" or _is_set_by_site(state):
        state = remove_setting(state)
    if _is_wanted(cluster, host, facts) and not _find_obstacle(cluster, facts, state):
        return replace(state, settings=state.settings | {LIVE_RESTORE: True}, live_restore="on")

    # The shutdown script acts only if there is a record.
    if cluster.merge_docker_settings(host).get(LIVE_RESTORE) and not state.live_restore:
        return replace(state, live_restore="declared")
    return state


def remove_setting(state: DaemonState) -> DaemonState:
    """Return the state without the live-restore that mesosctl has added."""
    settings = dict(state.settings)
    if not _is_set_by_site(state):
        settings.pop(LIVE_RESTORE, None)
    return replace(state, settings=settings, live_restore="")


def _is_set_by_site(state: DaemonState) -> bool:
    if state.live_restore == "on":
        return state.settings.get(LIVE_RESTORE) is False
    # Releases up to 0.8 leave these words in the record if they are interrupted.
    return LIVE_RESTORE in state.settings and state.live_restore not in ("joining", "leaving")


def _find_obstacle(cluster: Cluster, facts: Facts, state: DaemonState) -> str:
    """Return why mesosctl must not add live-restore, or "" if it may."""
    engine = facts.docker_engine
    if facts.init != "systemd":
        return "without systemd, containers would not be stopped at shutdown"
    if _is_set_by_site(state):
        return f"{engine.config} sets it"
    if "--live-restore" in engine.flags:
        return "Docker's command line sets it"
    if engine.swarm:
        return "the engine is part of a swarm"

    if "docker.live_restore" in cluster.origins.defaulted:
        advice = 'You can add "live-restore": true to that file or to `docker.settings`'
        if state.live_restore == "on" and LIVE_RESTORE not in state.settings:
            return f"somebody has removed it from {engine.config}. {advice}"
        if not state.live_restore and not is_free_for_defaults(cluster, engine):
            return f"mesosctl leaves {engine.config} to its owner. {advice}"
    return ""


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
    return is_managed or engine.running or bool(engine.own_live_restore)


def _build_resources_for_unmanaged_file(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources for a host whose daemon.json the inventory leaves to another program.

    A setting that mesosctl has added earlier stays in the file. It still needs the shutdown files, unless the inventory
    turns live-restore off.
    """
    engine, is_wanted = facts.docker_engine, _is_wanted(cluster, host, facts)
    keeps_setting = is_wanted and engine.own_live_restore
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
    script = render(SHUTDOWN_SCRIPT, record=MARKER_FILE, config=engine.config, docker=engine.client or "docker")
    return [
        _build_daemon_reload_for_reset(engine),
        File(path=SHUTDOWN_SCRIPT, content=script, reread_by=(engine.service,)),
        File(path=DROP_IN, content=render(DROP_IN, script=SHUTDOWN_SCRIPT)),
        _build_daemon_reload(engine),
    ]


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
