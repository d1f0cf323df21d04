"""Composes the shell code that checks and makes a `DaemonChange`, from the functions of `daemon_script.sh`.

A change is a transaction on one host. It is recorded as pending, the file is written, and the daemon reloads or
restarts. If the daemon rejects the file, or containers or the site's units no longer start, the same steps lead back to
the old one.
"""

import json
from collections.abc import Iterable, Iterator

from mesosctl.facts import Facts
from mesosctl.model.shared_files import DATA_ROOT_DROP_IN
from mesosctl.resources.program import STATE_DIR, read_compact_script
from mesosctl.support.text import encode_text
from mesosctl.tasks.docker import container_probe, daemon_json, restart
from mesosctl.tasks.docker.daemon_change import DaemonChange
from mesosctl.tasks.docker.daemon_json import Settings
from mesosctl.tasks.docker.daemon_keys import DATA_ROOT, LIVE_RESTORE, MIRRORS, Needs, find_competing_flag, get_key
from mesosctl.tasks.docker.daemon_state import DaemonState
from mesosctl.templates.filters import sh


def _encode(text: str | None) -> str:
    return "-" if text is None else sh(encode_text(text))


class DaemonScript:
    """The shell code for one change. `text` is what the host's file contains when that code runs."""

    def __init__(self, facts: Facts, change: DaemonChange, text: str | None, *, keeps_drop_in: bool = False) -> None:
        self._engine = engine = facts.docker_engine
        self._change = change
        self._text = text
        self._keys = list(change.needs)
        self._starts_engine = change.restarts and not (engine.running or engine.restarting)

        has_data_root = DATA_ROOT in {*change.old.declared, *change.new.declared, *change.needs}
        self._has_drop_in = has_data_root and facts.init == "systemd" and not keeps_drop_in

        # Containers survive only if both the old daemon and the new one have live-restore.
        self._keeps_containers = change.restarts and bool(engine.path) and not change.drain_reason
        self._during_restart: Settings = {}
        if self._keeps_containers and "--live-restore" not in engine.flags:
            self._during_restart = {LIVE_RESTORE: True}
            self._keys.append(LIVE_RESTORE)

        self.preamble = f"manager={facts.init} {restart.format_preamble(engine)}"
        self.preamble += read_compact_script("tasks/docker/daemon_script.sh")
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
        """Return a test of whether the files, the records and the running daemon have the new state."""
        new = self._change.new
        files = self.list_files(new) | {f"{STATE_DIR}/{name}": text for name, text in new.format_records().items()}
        tests = [f"has_text {sh(path)} {_encode(text)}" for path, text in files.items()]
        return " && ".join(['[ ! -e "$PENDING" ]', *tests, *self._list_confirmations()])

    def format_transaction(self, *, is_tested: bool = True) -> str:
        """Return the code that defines the steps of `change_settings`, and calls it.

        Without `is_tested`, the change stays even if containers or units no longer start.
        """
        old, new = self._change.old, self._change.new
        tests = ["keeps_units_running"] if is_tested else []
        if is_tested and set(self._change.needs) - {LIVE_RESTORE}:
            tests.insert(0, "keeps_starting_containers")

        steps: dict[str, Iterable[str]] = {
            "prepare_change": self._list_preparation(),
            "activate_new": [*self._list_activation(new), *self._list_confirmations()],
            "test_new": tests,
            "reload_new": self._list_final_reload(new),
            "commit_new": self._list_commit(new),
            "activate_old": self._list_rollback(),
            "reload_old": self._list_final_reload(old),
            "commit_old": self._list_commit(old),
        }
        functions = "".join(f"{name}() {{ {' && '.join(calls) or ':'}; }}\n" for name, calls in steps.items())
        outcome = "$config is as it was" if self._engine.path else "Docker now runs without them in $config"
        variables = f'old_outcome="{outcome}" keeps_containers={"1" if self._keeps_containers else ""}'
        return f"{container_probe.read_functions()}{functions}{variables}\nchange_settings"

    def _list_preparation(self) -> Iterator[str]:
        """Yield the steps that record the change as pending, and protect the containers."""
        old, new = self._change.old, self._change.new
        store_old_settings = f'store "$_file" {self._encode_settings(old.settings | self._during_restart)}'

        yield f"require_text {_encode(self._text)}"
        if self._change.drain_reason:
            yield "require_no_containers"
        if self._engine.pending_change:
            # The new record will no longer explain what the interrupted run has written.
            yield store_old_settings
        yield f'store "$PENDING" {_encode(old.format_pending(new.settings, self._keys))}'
        if new.is_created:
            yield ': >"$S/docker-settings.created"'

        if self._starts_engine:
            yield 'record "started $service"'
        if self._keeps_containers and self._engine.version:
            yield store_old_settings
            yield "keep_containers && hold_ports"

    def _list_rollback(self) -> Iterator[str]:
        old = self._change.old
        if self._starts_engine and self._engine.path:
            # An engine that was stopped stays so. With the old file, it might take a harmful network.
            yield 'control "$manager" stop "$service" 2>/dev/null'
            yield from self._list_drop_in_steps(old)
        else:
            yield from self._list_activation(old)

    def _list_activation(self, state: DaemonState) -> Iterator[str]:
        """Yield the steps after which the daemon runs with the settings of a state."""
        yield from self._list_drop_in_steps(state)
        if self._change.restarts:
            yield f"restart_with {self._encode_settings(state.settings | self._during_restart)}"
        elif self._keys or self._change.old.declared != self._change.new.declared:
            yield f"reload_with {self._encode_settings(self._collect_reload_defaults() | state.settings)}"

    def _list_final_reload(self, state: DaemonState) -> Iterator[str]:
        """Yield the step that ends a temporary live-restore. A restart after it would stop the containers."""
        if state.settings | self._during_restart != state.settings:
            yield f"reload_with {self._encode_settings({LIVE_RESTORE: False} | state.settings)}"

    def _collect_reload_defaults(self) -> Settings:
        """Return Docker's own values for the changed keys, because a reload ignores a key that the file lacks."""
        keys = [key for key in self._keys if not find_competing_flag(key, self._engine.flags)]
        return {key: get_key(key).default for key in keys if get_key(key).needs is Needs.RELOAD}

    def _list_drop_in_steps(self, state: DaemonState) -> Iterator[str]:
        if self._has_drop_in:
            yield f"store_drop_in {DATA_ROOT_DROP_IN} {_encode(self.list_files(state)[DATA_ROOT_DROP_IN])}"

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
        """Yield the steps that write a state's final file and its records, and end the transaction."""
        yield f'store "$_file" {_encode(self.list_files(state)[self._engine.config])}'
        yield from (f'store "$S/{name}" {_encode(text)}' for name, text in state.format_records().items())
        if not state.is_created:
            yield "disown_config"
        awaits_installation = state.declared and not (self._engine.path or self._change.restarts)
        yield ': >"$UNTESTED"' if awaits_installation else 'rm -f "$UNTESTED"'
        yield 'rm "$PENDING"'

    def _encode_settings(self, settings: Settings) -> str:
        return _encode(daemon_json.edit(self._text, settings))
