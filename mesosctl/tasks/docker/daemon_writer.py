"""Turns a `DaemonChange` into the resources that write daemon.json, and words it for the plan.

A host gets its file only in its own turn of a rolling restart, so a rejected file reaches no further host.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.purpose import Brief, Purpose, Topic
from mesosctl.model.shared_files import DATA_ROOT_DROP_IN
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Command, File, Resource
from mesosctl.settings.references import may_contain_secret
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.docker import container_probe, daemon_json, daemon_notes, restart
from mesosctl.tasks.docker.daemon_change import DaemonChange, plan_first_start, plan_reset
from mesosctl.tasks.docker.daemon_keys import DATA_ROOT, LIVE_RESTORE, Needs
from mesosctl.tasks.docker.daemon_script import DaemonScript

_ScriptFactory = Callable[[Facts, DaemonChange, str | None], DaemonScript]

_UNDO = "remove mesosctl's settings from Docker"
_LIVE_RESTORE_PURPOSE = Purpose(
    Topic.SYSTEM,
    "keep containers running while Docker restarts (live-restore)",
    _UNDO,
    brief=Brief("set up", "Docker's live-restore"),
)


class ProxyEdit(NamedTuple):
    """An edit with which an earlier stage disables an older proxy in daemon.json."""

    text: str
    """The file's content afterwards."""
    done_test: str
    """A shell command that succeeds once the edit has been made."""


def build_change_resources(facts: Facts, change: DaemonChange, proxy_edit: ProxyEdit | None) -> list[Resource]:
    """Return the command that makes a change, or nothing if the facts already show that the host needs none."""
    engine = facts.docker_engine
    if change.old == change.new and not (change.needs or change.new.declared or engine.pending_change):
        return []

    script = DaemonScript(facts, change, engine.settings)
    check, apply = _format_scripts(facts, change, proxy_edit, DaemonScript)

    # An empty engine serves nobody, and must have moved before the rest of the stage loads images into it.
    moves_at_once = bool(change.list_keys(Needs.NO_DATA)) and not engine.has_data
    command = FileCommand(
        name=f"{', '.join(change.needs) or 'settings'} in {engine.config}",
        check=script.preamble + check,
        apply=script.preamble + apply,
        restarts=engine.service if change.restarts and engine.running and not moves_at_once else "",
        reread_by=(engine.service,) if engine.running and change.needs else (),
        files=tuple(File(path=path, content=text) for path, text in script.list_files(change.new).items() if text),
        diff="\n".join(_list_diff_lines(engine.config, change)),
        goes_first=not engine.path,
        purpose=_describe_change(change, facts),
    )
    return [command, *(make_note(*note) for note in daemon_notes.list_notes(engine, change))]


def build_first_start(facts: Facts, change: DaemonChange, proxy_edit: ProxyEdit | None) -> list[Resource]:
    """Return the command that follows an engine's installation, and reverts `docker.settings` if they do not work."""
    engine = facts.docker_engine
    if engine.path or not change.new.declared:
        return []

    preamble = _make_first_start_script(facts, change, engine.settings).preamble
    check, apply = _format_scripts(facts, change, proxy_edit, _make_first_start_script)
    is_running = f"daemon_pid >/dev/null && answers && {check}"
    # An engine that its package has started needs only the test.
    shortcut = f'if {is_running} && starts_container; then rm -f "$UNTESTED"; exit; fi\n'
    command = Command(
        name=f"first start of Docker with {engine.config}",
        check=f'{preamble}[ ! -e "$UNTESTED" ] && {is_running}',
        apply=preamble + container_probe.read_functions() + shortcut + apply,
        purpose=_describe_change(change, facts),
    )
    return [command]


def build_reset_resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the command whose reversal takes mesosctl's settings out. It must be reverted while the engine runs."""
    engine = facts.docker_engine
    change = plan_reset(cluster, engine)
    if change.old == change.new and not (engine.pending_change or engine.config in facts.ownership.paths):
        return []

    script = DaemonScript(facts, change, engine.settings, keeps_drop_in=DATA_ROOT not in change.needs)
    may_restart = not (engine.ours or change.restarts or restart.explain_unavailable_live_restore(engine))
    command = Command(
        name=f"mesosctl's part of {engine.config}",
        check=":",
        apply=":",
        revert=script.preamble + script.format_transaction(is_tested=False),
        postponed=(engine.service,) if may_restart and change.list_keys(Needs.RESTART) else (),
    )
    if edit := change.old.declared.get(DATA_ROOT):
        undo = f"{_UNDO}, but keep the folder {edit['after']}"
        command = replace(command, purpose=Purpose(Topic.SYSTEM, "change Docker's settings", undo))
    return [command]


def _make_first_start_script(facts: Facts, change: DaemonChange, text: str | None) -> DaemonScript:
    """Return the script for the host as it will be once `change` has been written."""
    engine = replace(facts.docker_engine, is_config_ours=change.new.is_created, pending_change={})
    written = daemon_json.edit(text, change.new.settings)
    return DaemonScript(replace(facts, docker_engine=engine), plan_first_start(change.new, engine), written)


def _format_scripts(
    facts: Facts, change: DaemonChange, proxy_edit: ProxyEdit | None, make_script: _ScriptFactory
) -> tuple[str, str]:
    """Return the check and the transaction, for whichever text the file has when they run."""
    script = make_script(facts, change, facts.docker_engine.settings)
    check, apply = script.format_check(), script.format_transaction()

    # `--limit` may skip the stage that makes the edit.
    if proxy_edit:
        edited = make_script(facts, _adopt_proxies(change, proxy_edit.text), proxy_edit.text)
        check = f"if {proxy_edit.done_test}; then {edited.format_check()}; else {check}; fi"
        apply = f"if {proxy_edit.done_test}; then {edited.format_transaction()}; else {apply}; fi"
    return check, apply


def _adopt_proxies(change: DaemonChange, text: str) -> DaemonChange:
    proxies = {"proxies": daemon_json.parse(text)["proxies"]}
    old, new = (replace(state, settings=state.settings | proxies) for state in (change.old, change.new))
    return replace(change, old=old, new=new)


def _describe_change(change: DaemonChange, facts: Facts) -> Purpose:
    if list(change.needs) == [LIVE_RESTORE] and change.new.settings.get(LIVE_RESTORE):
        return _LIVE_RESTORE_PURPOSE
    keys = ", ".join(change.needs) or "settings"
    if DATA_ROOT in change.needs and DATA_ROOT in change.new.declared and facts.init == "systemd":
        keys += f" (and write {DATA_ROOT_DROP_IN})"

    is_running = facts.docker_engine.running
    if change.restarts and is_running:
        return Purpose(Topic.SERVICES, f"restart Docker to change its {keys}", _UNDO)
    if change.needs and is_running:
        return Purpose(Topic.SYSTEM, f"reload Docker to change its {keys}", _UNDO)
    return Purpose(Topic.SYSTEM, f"change Docker's {keys}", _UNDO)


def _list_diff_lines(path: str, change: DaemonChange) -> Iterator[str]:
    """Yield a diff of only the keys that change, because the site's other keys may hold passwords."""
    if change.needs:
        yield from (f"--- {path}", f"+++ {path}")
    for key in change.needs:
        for sign, state in (("-", change.old), ("+", change.new)):
            if key in state.settings:
                value = json.dumps(state.settings[key])
                yield f'{sign}  "{key}": {"***" if may_contain_secret(key, value) else value}'
