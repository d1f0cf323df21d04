"""Leaves Docker's `live-restore` on, so that containers survive any restart of the engine.

A running daemon reloads the setting, so turning it on ends no container. daemon.json belongs to the operator: the key
is ours by record, and one that they have set wins. `live_restore.sh` has the commands, and decides on the host, because
the engine of a new host does not exist before the run.

Under live-restore, Docker would leave its containers to be killed when the host shuts down. A drop-in therefore turns
the setting off again at that moment. Hosts without the setting get the temporary switch of `restart`.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Command, File, FileReverted, Resource
from mesosctl.tasks.docker import containers, daemon_json, restart
from mesosctl.tasks.docker.repository import source
from mesosctl.templates import render
from mesosctl.templates.filters import sh

RECORD = f"{STATE_DIR}/docker-live-restore"
DROP_IN = "/etc/systemd/system/docker.service.d/mesosctl-shutdown.conf"
SCRIPT = "/etc/docker/mesosctl-shutdown.sh"


class DropIn(NamedTuple):
    script: str


class Shutdown(NamedTuple):
    record: str
    config: str
    docker: str


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """They come after the engine has started, and after the mirrors, which expect the file as the facts have it."""
    engine = facts.docker_engine
    if not _is_wanted(cluster, host, facts):
        return _removal(facts)
    if mistake := daemon_json.mistake(engine.settings):
        note = f"note: live-restore stays as it is, because {engine.config} is not valid: {mistake}"
        return [Command(name=_name(engine), check=f"echo {sh(note)}", apply=":")]

    head = _head(engine)
    setting = FileCommand(
        name=_name(engine),
        check=f"{head}is_settled_for_good",
        apply=f"{head}turn_on_for_good",
        revert=f"{head}remove_own_setting",
        revert_if=f"[ -e {RECORD} ]",
    )
    return [*_at_shutdown(facts), setting]


def without_own_setting(engine: DockerFacts, text: str) -> str:
    """The text of daemon.json as `remove_own_setting` leaves it."""
    if not engine.has_own_live_restore or daemon_json.parse(text).get("live-restore") is not True:
        return text
    setting = r'\s*"live-restore"\s*:\s*true'
    return re.sub(rf"{setting}\s*,|,?{setting}", "", text)


def _is_wanted(cluster: Cluster, host: Host, facts: Facts) -> bool:
    has_docker_tasks = host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers
    if not (cluster.docker.live_restore and has_docker_tasks and cluster.can(Capability.DOCKER_RESTART)):
        return False
    engine = facts.docker_engine
    return source(cluster, facts) != "none" or engine.running or engine.has_own_live_restore


def _at_shutdown(facts: Facts) -> list[Resource]:
    if facts.init != "systemd":
        return []
    engine = facts.docker_engine
    script = Shutdown(record=RECORD, config=engine.config, docker=engine.client or "docker")
    return [
        _unit_reload_at_reset(engine),
        File(path=SCRIPT, content=render(SCRIPT[1:], script), reread_by=(engine.service,)),
        File(path=DROP_IN, content=render(DROP_IN[1:], DropIn(SCRIPT))),
        _unit_reload(engine),
    ]


def _removal(facts: Facts) -> list[Resource]:
    engine = facts.docker_engine
    desired: list[Resource] = []
    if engine.has_own_live_restore:
        remove = f"{_head(engine)}remove_own_setting"
        name, is_ours = f"removal of {_name(engine)}", f"[ -e {RECORD} ]"
        desired.append(Command(name=name, check=f"! {is_ours}", apply=remove, revert=remove, revert_if=is_ours))
    if files := [FileReverted(path=path) for path in (DROP_IN, SCRIPT) if path in facts.ownership.paths]:
        desired += [_unit_reload_at_reset(engine), *files, _unit_reload(engine)]
    return desired


def _unit_reload(engine: DockerFacts) -> Command:
    """The drop-in notifies no service, because that would make the next run restart Docker."""
    is_loaded = _is_loaded(engine)
    return Command(
        name="systemd knows how Docker stops at shutdown",
        check=f"if [ -e {DROP_IN} ]; then {is_loaded}; else ! {is_loaded}; fi",
        apply="systemctl daemon-reload",
    )


def _unit_reload_at_reset(engine: DockerFacts) -> Command:
    """It precedes the files, because a reset goes backwards."""
    name, reload = "systemd's copy of the drop-in for shutdowns", "systemctl daemon-reload"
    return Command(name=name, check=":", apply=":", revert=reload, revert_if=_is_loaded(engine))


def _is_loaded(engine: DockerFacts) -> str:
    return f"systemctl show -p ExecStop {sh(engine.service)}.service | grep -qF {SCRIPT}"


def _name(engine: DockerFacts) -> str:
    return f"live-restore in {engine.config}"


def _head(engine: DockerFacts) -> str:
    variables = f"service={sh(engine.service)} docker={sh(engine.client or 'docker')} config={sh(engine.config)}"
    return f"{variables}\n{restart.functions()}{containers.script('live_restore.sh')}"
