"""Decides what `reset` and `remove` do to a Docker engine, and says what that means for the site.

An engine that mesosctl has installed is uninstalled. One that it has only started or enabled is stopped, unless the
site has containers or units on it.
"""

import posixpath
from collections.abc import Sequence

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import (
    AroundRestart,
    Command,
    File,
    Resource,
    Service,
    ServiceRemoved,
    concerns_foreign_service,
)
from mesosctl.tasks.common.notes import format_note
from mesosctl.tasks.docker import daemon_change, daemon_json, first_start, restart
from mesosctl.templates.filters import sh


def adjust_resources(resources: Sequence[Resource], facts: Facts) -> list[Resource]:
    """Return a step's resources without the stop of an engine that stays, or the restart of one that does not."""
    engine = facts.docker_engine
    resources = [adjusted for item in resources for adjusted in _adjust_drop_in(item, facts)]
    if not (engine.running or engine.restarting):
        return resources
    if _is_leaving(engine):
        return [item for item in resources if engine.restarting or not concerns_foreign_service(item, revert=True)]
    return [_make_handover(engine) if _stops_engine(item, engine) else item for item in resources]


def build_warnings(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the resource that names what ends with the engine, or what the reload of a remaining engine damages."""
    engine = facts.docker_engine
    if engine.ours and engine.running:
        script = _format_uninstallation_warning(facts)
    elif engine.is_damaged_by_reload and not _is_leaving(engine) and _reloads(cluster, engine):
        script = format_note(restart.describe_reload_damage(engine))
    else:
        return []
    # Other commands print no notes while they are undone.
    return [AroundRestart(name="effects on the site's containers", check=script, apply=":")]


def _is_leaving(engine: DockerFacts) -> bool:
    may_serve_site = engine.site_containers or engine.dependent_units or not engine.version
    return engine.ours or (engine.is_started_by_us and not may_serve_site)


def format_uninstallation_test(engine: DockerFacts, manager: str) -> str:
    """Return a shell test of whether the engine is gone. In a dry run, one that would be removed is still there."""
    would_be_removed = f'(w=0 differs=; unpackages 0 {sh(manager)} {sh(engine.package)}; [ -n "$differs" ])'
    return f"{{ [ ! -e {sh(engine.path)} ] || {would_be_removed}; }}"


def _adjust_drop_in(item: Resource, facts: Facts) -> list[Resource]:
    """Return the resource, or for the protection of the bridges, commands that keep it while Docker is installed."""
    path = first_start.get_drop_in_path(facts.docker_engine)
    if not (isinstance(item, File) and item.path == path):
        return [item]

    is_ours, forget = f"recorded 'created {path}'", f"forget 0 'created {path}'"
    is_gone = format_uninstallation_test(facts.docker_engine, facts.package_manager)
    deletion = Command(
        name=path,
        check=f"{is_ours} && {is_gone}",
        apply="false",
        revert=f"rm -f {path} && {forget} && ascend 0 {path}",
        purpose=first_start.PURPOSE,
    )
    handover = Command(
        name=f"mesosctl's record of {path}",
        check=f"{is_ours} && ! {is_gone}",
        apply="false",
        revert=f"{forget} && forget 0 'created {posixpath.dirname(path)}'",
        purpose=Purpose(Topic.SYSTEM, undo="keep the protection of the host's bridges, because Docker stays"),
    )
    return [deletion, handover]


def _stops_engine(item: Resource, engine: DockerFacts) -> bool:
    is_engine = isinstance(item, Service | ServiceRemoved) and item.name == engine.service
    return is_engine and not concerns_foreign_service(item)


def _make_handover(engine: DockerFacts) -> Command:
    started, enabled = (sh(f"{deed} {engine.service}") for deed in ("started", "enabled"))
    return Command(
        name="mesosctl's record of having started Docker",
        check=f"recorded {started} || recorded {enabled}",
        apply="false",
        revert=f"forget 0 {started} && forget 0 {enabled}",
        purpose=Purpose(Topic.SERVICES, undo="leave Docker running for the host's other containers and units"),
    )


def _reloads(cluster: Cluster, engine: DockerFacts) -> bool:
    if daemon_json.is_unmanaged(cluster) or daemon_change.find_file_error(cluster, engine):
        return False
    return daemon_change.plan_reset(cluster, engine).ends_with_reload(engine)


def _format_uninstallation_warning(facts: Facts) -> str:
    engine = facts.docker_engine
    names = ", ".join((*engine.site_containers, *engine.dependent_units))
    warning = f"warning: mesosctl has installed Docker, and removing it ends these other containers and units ({names})"
    warn = format_note(warning) if names else ":"
    if engine.is_started_by_us:
        return warn

    # The package stays if the site needs it, which only the host can tell.
    stays = format_note("Docker keeps running, and uses any proxy and settings of mesosctl until it restarts")
    return f"if {format_uninstallation_test(engine, facts.package_manager)}; then {warn}; else {stays}; fi"
