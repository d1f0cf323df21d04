"""Shows how an operation changes the settings that were last applied, and stores the new ones on the hosts.

Each host keeps its own copy, which is written only after a run has succeeded there. So the comparison is also right for
a colleague's clone, and after `--limit`, a failure or Ctrl-C.

A copy has no secrets, but a keyed hash of each. The key is random, and only the masters store it, so that every
operator finds it. A copy alone therefore confirms no guess. Root on a master could test guesses against that master's
own copy, but its files have those secrets in plain text anyway.
"""

import secrets
import time
from collections.abc import Collection, Sequence
from dataclasses import replace

import msgspec

from mesosctl.engine.probe import ask_without_failing
from mesosctl.inventory import applied
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.applied_settings import AppliedSettings, AppliedValue, SettingChange, SettingsByScope
from mesosctl.model.report import Status
from mesosctl.operations.base import Plan, PlannedRun
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.resources.program import APPLIED_SETTINGS, DIGEST_KEY, STATE_DIR
from mesosctl.settings.cautions import is_removed
from mesosctl.support.text import host_list
from mesosctl.templates.filters import sh


def find_changes(run: PlannedRun, hosts: Collection[str] | None = None) -> list[SettingChange]:
    """Return how a run's settings differ from those that its hosts, or only these `hosts`, have stored."""
    cluster = run.context.cluster
    selected = (host for host in run.context.limit.hosts if run.components and (hosts is None or host.name in hosts))
    components = {host.name: run.components | _list_proxy_stages(run, host) for host in selected}
    new = applied.list_settings(cluster, components, _find_digest_key(run.context))
    return applied.compare_settings(cluster, {name: _get_stored(run.context, name).scopes for name in new}, new)


def _list_proxy_stages(run: PlannedRun, host: Host) -> set[str]:
    """Return the stages that apply some of a scope's settings to a host. These are shown, but not stored as applied."""
    context, names = run.context, {scope.proxy_stage for scope in applied.SCOPES.values()}
    steps = (step for step in run.steps if step.stage.name in names and host.name in context.facts)
    return {step.stage.name for step in steps if step.resources(context.cluster, host, context.facts[host.name])}


def show_changes(run: PlannedRun, plan: Plan) -> list[SettingChange]:
    """Show and return the changed settings of the hosts that a plan's first run changes."""
    context, dry_run = run.context, plan.report
    names = [host.name for host in context.reached_hosts]
    if plan.steps and not dry_run and find_changes(run):
        # A run on only the edited hosts could be refused, because some changes are safe only on the whole cluster.
        dry_run = context.dry_run_steps(run.steps)
        if dry_run.interrupted:
            raise KeyboardInterrupt
    if dry_run:
        names = [name for name in names if name in dry_run.hosts and dry_run.hosts[name].count(Status.PENDING)]

    stored = {name: _get_stored(context, name) for name in names if not context.facts[name].is_new_host}
    # Every run needs at least one scope that concerns all hosts.
    needed = {name for name, scope in applied.SCOPES.items() if scope.component in run.components and not scope.role}
    if lacking := [name for name in stored if needed - stored[name].scopes.keys()]:
        context.events.warn(
            f"note: no earlier settings are stored on {host_list(lacking, 60)}, so edits are not listed"
        )

    if changes := find_changes(run, stored):
        since = min(stored[name].time for change in changes for name in change.hosts)
        context.events.show_setting_changes(since, changes)
    return changes


def select_edits(context: ClusterReader, run: PlannedRun, changes: Sequence[SettingChange]) -> list[SettingChange]:
    """Return those of a run's changes that were in the inventory before the operation edited it itself.

    `context` has that inventory. A further lost host does not count, because an interrupted removal leaves it behind.
    """
    if changes and run.context.cluster is not context.cluster:
        keys = {change.key for change in find_changes(replace(run, context=context))}
        changes = [change for change in changes if change.key in keys]
    return [change for change in changes if change.key != "lost_hosts" or is_removed(change.old, change.new)]


def find_refusals(edits: Sequence[SettingChange], context: ClusterReader, requested: tuple[str, ...]) -> list[Problem]:
    """Return a refusal if an edit has a caution, and its key begins with none of the `requested` texts."""
    keys: dict[str, None] = {}
    for edit in edits:
        # `safety_checks/old_defaults.py` decides about a default that a release has changed.
        is_new_default = edit.key in context.cluster.origins.defaulted and not edit.is_line_gone
        if edit.caution and not (is_new_default or edit.key.startswith(requested)):
            keys[edit.key] = None
    if not keys:
        return []

    what = f"`{context.action}` would also apply a risky edit of the inventory: {', '.join(keys)}"
    fix = "undo the edit or update your checkout, or first apply it with `mesosctl bootstrap`"
    return [Problem("other-edits", (), what, fix, may_be_accepted=True)]


def store(context: ClusterReader, cluster: Cluster, runs: Sequence[PlannedRun], *, skipped: Collection[str]) -> None:
    """Store the settings of `cluster` that these runs have applied, on all their hosts except the `skipped` ones."""
    components = _list_components(runs, skipped)
    if not components:
        return
    masters = {host.name for host in cluster.with_role(Role.MASTER)}
    key = _find_digest_key(context) or (secrets.token_hex(32) if masters & components.keys() else "")

    texts: dict[str, str] = {}
    now = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime())
    for name, scopes in applied.list_settings(cluster, components, key).items():
        old = _get_stored(context, name).scopes
        new = _drop_digests_of_lost_roles(old, cluster.host(name)) | scopes
        present_key = context.facts[name].record.digest_key if name in context.facts else ""
        if new != old or present_key != (key if name in masters else ""):
            texts[name] = msgspec.json.encode(AppliedSettings(time=now, scopes=new)).decode()

    def build_script(host: Host) -> str:
        write_key = _format_writing(DIGEST_KEY, key) if host.name in masters else f"rm -f {DIGEST_KEY}"
        write = f"{_format_writing(APPLIED_SETTINGS, texts[host.name])} && {write_key}"
        # A host without a manifest has got nothing from mesosctl, and must stay without a trace.
        return f"if [ ! -f {STATE_DIR}/manifest ] || (umask 077 && {write}); then tell stored yes; fi\n"

    if texts:
        hosts = list(map(cluster.host, texts))
        with context.with_cluster(cluster).on(*hosts).open_run() as run:
            answers, _ = ask_without_failing(run, hosts, build_script)
        if failed := [name for name in texts if not (name in answers and answers[name].first("stored"))]:
            where = f"{APPLIED_SETTINGS} on {host_list(failed, 60)}"
            context.events.warn(f"note: could not write {where}, so a later plan may list this edit again")


def _list_components(runs: Sequence[PlannedRun], skipped: Collection[str]) -> dict[str, set[str]]:
    components: dict[str, set[str]] = {}
    for run in (run for run in runs if run.components):
        for host in run.context.limit.hosts:
            if host.name not in skipped:
                components.setdefault(host.name, set()).update(run.components)
    return components


def _drop_digests_of_lost_roles(scopes: SettingsByScope, host: Host) -> SettingsByScope:
    """The settings of a lost role stay, because its data do, and the role may return with a shorter retention."""
    kept = dict(scopes)
    for name, values in scopes.items():
        if not applied.concerns(name, host):
            kept[name] = {key: AppliedValue(stored.value, stored.is_stated) for key, stored in values.items()}
    return kept


def _format_writing(path: str, text: str) -> str:
    return f"printf '%s\\n' {sh(text)} >{path}.new && mv {path}.new {path}"


def _find_digest_key(context: ClusterReader) -> str:
    """Return the masters' key, or "" if none has one. The next run that stores settings makes different keys equal."""
    return min(filter(None, (facts.record.digest_key for facts in context.facts.values())), default="")


def _get_stored(context: ClusterReader, name: str) -> AppliedSettings:
    return context.facts[name].record.settings if name in context.facts else AppliedSettings()
