"""Turns a `DaemonChange` into the resource that writes daemon.json. The steps are functions of `daemon_writer.sh`.

A change is a transaction on one host. It is recorded as pending, the file is written, and the daemon reloads or
restarts. If the daemon rejects the file, the same steps lead back to the old one. A host gets its file only in its own
turn of a rolling restart, so a rejected file reaches no further host.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.purpose import Brief, Purpose, Topic
from mesosctl.model.shared_files import DATA_ROOT_DROP_IN
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import STATE_DIR, read_compact_script
from mesosctl.resources.types import Command, File, Resource
from mesosctl.settings.references import may_contain_secret
from mesosctl.tasks.docker import daemon_json, restart
from mesosctl.tasks.docker.daemon_change import DaemonChange, plan_reset
from mesosctl.tasks.docker.daemon_json import Settings
from mesosctl.tasks.docker.daemon_keys import DATA_ROOT, LIVE_RESTORE, MIRRORS, Needs, get_key
from mesosctl.tasks.docker.daemon_state import DaemonState
from mesosctl.tasks.proxy_overrides import commands as proxy_edits
from mesosctl.templates.filters import sh

_UNDO = "remove mesosctl's settings from Docker"
_LIVE_RESTORE_PURPOSE = Purpose(
    Topic.SYSTEM,
    "keep containers running while Docker restarts (live-restore)",
    _UNDO,
    brief=Brief("set up", "Docker's live-restore"),
)


def build_change_resources(cluster: Cluster, host: Host, facts: Facts, change: DaemonChange) -> list[Resource]:
    """Return the command that makes a change, or nothing if the facts already show that the host needs none."""
    engine = facts.docker_engine
    if change.old == change.new and not (change.needs or change.new.declared or engine.pending_change):
        return []

    script = _Script(facts, change, engine.settings)
    check, apply = script.format_check(), script.format_transaction()
    # An earlier stage disables an older proxy in the file, unless `--limit` skips that stage.
    for edit in proxy_edits.list_edits(cluster, host, facts):
        if edit.changes and edit.file.path == engine.config:
            edited = _Script(facts, _adopt_proxies(change, edit.text), edit.text)
            is_edited = proxy_edits.format_done_test(edit)
            check = f"if {is_edited}; then {edited.format_check()}; else {check}; fi"
            apply = f"if {is_edited}; then {edited.format_transaction()}; else {apply}; fi"

    # An empty engine serves nobody, and must have moved before the rest of the stage loads images into it.
    moves_at_once = bool(change.list_keys(Needs.NO_DATA)) and not engine.has_data
    command = FileCommand(
        name=f"{', '.join(change.needs) or 'settings'} in {engine.config}",
        check=script.preamble + check,
        apply=script.preamble + apply,
        restarts=engine.service if change.restarts and engine.running and not moves_at_once else "",
        files=tuple(File(path=path, content=text) for path, text in script.list_files(change.new).items() if text),
        diff="\n".join(_list_diff_lines(engine.config, change)),
        purpose=_describe_change(change, is_running=engine.running),
    )
    return [command]


def build_reset_resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the command whose reversal takes mesosctl's settings out. It must be reverted while the engine runs."""
    engine = facts.docker_engine
    change = plan_reset(cluster, engine)
    if change.old == change.new and not (engine.pending_change or engine.config in facts.ownership.paths):
        return []

    script = _Script(facts, change, engine.settings, keeps_drop_in=DATA_ROOT not in change.needs)
    may_restart = not engine.ours and not restart.explain_unavailable_live_restore(engine)
    command = Command(
        name=f"mesosctl's part of {engine.config}",
        check=":",
        apply=":",
        revert=script.preamble + script.format_transaction(),
        postponed=(engine.service,) if may_restart and change.list_keys(Needs.RESTART) else (),
    )
    return [command]


def _adopt_proxies(change: DaemonChange, text: str) -> DaemonChange:
    proxies = {"proxies": daemon_json.parse(text)["proxies"]}
    old, new = (replace(state, settings=state.settings | proxies) for state in (change.old, change.new))
    return replace(change, old=old, new=new)


def _describe_change(change: DaemonChange, *, is_running: bool) -> Purpose:
    if list(change.needs) == [LIVE_RESTORE] and change.new.settings.get(LIVE_RESTORE):
        return _LIVE_RESTORE_PURPOSE
    keys = ", ".join(change.needs) or "settings"
    if change.restarts and is_running:
        return Purpose(Topic.SERVICES, f"restart Docker to change its {keys}", _UNDO)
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


def _encode(text: str | None) -> str:
    return "-" if text is None else sh(proxy_edits.encode_text(text))


class _Script:
    """The shell code for one change. `text` is what the host's file contains when that code runs."""

    def __init__(self, facts: Facts, change: DaemonChange, text: str | None, *, keeps_drop_in: bool = False) -> None:
        self._engine = engine = facts.docker_engine
        self._change = change
        self._text = text
        self._keys = list(change.needs)

        has_data_root = DATA_ROOT in {*change.old.declared, *change.new.declared, *change.needs}
        self._has_drop_in = has_data_root and facts.init == "systemd" and not keeps_drop_in

        # Containers survive only if both the old daemon and the new one have live-restore.
        self._keeps_containers = change.restarts and not change.drain_reason
        self._during_restart: Settings = {}
        if self._keeps_containers and "--live-restore" not in engine.flags:
            self._during_restart = {LIVE_RESTORE: True}
            self._keys.append(LIVE_RESTORE)

        self.preamble = f"manager={facts.init} {restart.format_preamble(engine)}"
        self.preamble += read_compact_script("tasks/docker/daemon_writer.sh")
        if self._keeps_containers:
            self.preamble += read_compact_script("tasks/docker/published_ports.sh")

    def list_files(self, state: DaemonState) -> dict[str, str | None]:
        """Return the text of daemon.json and of the drop-in by path. None means that the file must not exist."""
        is_deleted = self._engine.is_config_ours and not (state.settings or state.is_created)
        files = {self._engine.config: None if is_deleted else daemon_json.edit(self._text, state.settings)}
        if self._has_drop_in:
            root = state.declared.get(DATA_ROOT, {}).get("after")
            files[DATA_ROOT_DROP_IN] = root and f"# Written by mesosctl.\n[Unit]\nRequiresMountsFor={root}\n"
        return files

    def format_check(self) -> str:
        new = self._change.new
        files = self.list_files(new) | {f"{STATE_DIR}/{name}": text for name, text in new.format_records().items()}
        tests = [f"has_text {sh(path)} {_encode(text)}" for path, text in files.items()]
        return " && ".join(['[ ! -e "$PENDING" ]', *tests, *self._list_confirmations()])

    def format_transaction(self) -> str:
        old, new = self._change.old, self._change.new
        forward = [*self._list_activation(new), *self._list_confirmations()]
        if self._engine.running or self._engine.restarting or not self._change.restarts:
            back = self._list_activation(old)
        else:
            # An engine that was stopped stays so. With the old file, it might take a harmful network.
            back = ['control "$manager" stop "$service" 2>/dev/null', *self._list_drop_in_steps(old)]
        finish = "release_ports; settle" if self._keeps_containers else ":"

        lines = [
            "began=$(date +%s.%6N)",
            f"{' && '.join(self._list_preparation())} || exit",
            f"if {' && '.join(forward)}; then {' && '.join(self._list_commit(new))} || exit; {finish}; exit; fi",
            "show_rejection",
            f"if {' && '.join([*back, *self._list_commit(old)])}",
            'then echo "$config is as it was. Correct the inventory or that file, and run this again"',
            'else echo "The previous settings are back, but Docker fails with them too: journalctl -u $service"; fi',
            f"{finish}; exit 1",
        ]
        return "\n".join(lines)

    def _list_preparation(self) -> Iterator[str]:
        old, new = self._change.old, self._change.new
        yield f"require_text {_encode(self._text)}"
        if self._change.drain_reason:
            yield "require_no_containers"
        if self._engine.pending_change:
            # The new record will no longer explain what the interrupted run has written.
            yield f'store "$_file" {self._encode_settings(old.settings | self._during_restart)}'
        yield f'store "$PENDING" {_encode(old.format_pending(new.settings, self._keys))}'
        if new.is_created:
            yield ': >"$S/docker-settings.created"'

        if self._change.restarts and not (self._engine.running or self._engine.restarting):
            yield 'record "started $service"'
        if self._keeps_containers and self._engine.version:
            yield f'store "$_file" {self._encode_settings(old.settings | self._during_restart)}'
            yield "keep_containers && hold_ports"

    def _list_activation(self, state: DaemonState) -> list[str]:
        """Return the steps after which the daemon runs with the settings of a state."""
        steps = self._list_drop_in_steps(state)
        if self._change.restarts:
            settings = state.settings | self._during_restart
            steps.append(f"restart_with {self._encode_settings(settings)}")
            if settings != state.settings:
                steps.append(f"reload_with {self._encode_settings({LIVE_RESTORE: False} | state.settings)}")
            return steps

        # Docker refuses a key that is also on its command line, where a list has its name in the singular.
        keys = [key for key in self._keys if not any(key.startswith(flag[2:-1]) for flag in self._engine.flags)]
        defaults = {key: get_key(key).default for key in keys if get_key(key).needs is Needs.RELOAD}
        has_news = self._keys or self._change.old.declared != self._change.new.declared
        return [*steps, f"reload_with {self._encode_settings(defaults | state.settings)}" if has_news else ":"]

    def _list_drop_in_steps(self, state: DaemonState) -> list[str]:
        if not self._has_drop_in:
            return []
        return [f"store_drop_in {DATA_ROOT_DROP_IN} {_encode(self.list_files(state)[DATA_ROOT_DROP_IN])}"]

    def _list_confirmations(self) -> Iterator[str]:
        """Yield a test for each changed setting that `docker info` shows."""
        for key, needs in self._change.needs.items():
            value, field = self._change.new.settings.get(key), get_key(key).reported_as
            if value is None or (needs > Needs.RELOAD and not self._change.restarts):
                continue
            if key == MIRRORS:
                yield from (f"reports RegistryConfig.Mirrors {sh(mirror)}" for mirror in self._change.new.mirrors)
            elif key == DATA_ROOT:
                yield f'reports {field} "$(readlink -m {sh(value)})"'
            elif field and value != "":
                yield f"reports {field} {sh(value if isinstance(value, str) else json.dumps(value))}"

    def _list_commit(self, state: DaemonState) -> Iterator[str]:
        yield f'store "$_file" {_encode(self.list_files(state)[self._engine.config])}'
        yield from (f'store "$S/{name}" {_encode(text)}' for name, text in state.format_records().items())
        if not state.is_created:
            yield "disown_config"
        yield 'rm "$PENDING"'

    def _encode_settings(self, settings: Settings) -> str:
        return _encode(daemon_json.edit(self._text, settings))
