"""Computes what a host's daemon.json must contain, and what the running engine needs in order to get there.

The content has three layers: the site's own settings, what mesosctl derives (the bridge, the image store,
`docker.mirrors` and live-restore), and `docker.settings` on top. Each run takes the top layer off and puts it on again,
so a key that has left the inventory returns to the value beneath it.
"""

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen
from mesosctl.tasks.docker import bridge, containers, daemon_json, image_store, live_restore, mtu, restart
from mesosctl.tasks.docker.daemon_json import Settings
from mesosctl.tasks.docker.daemon_keys import (
    DATA_ROOT,
    FEATURES,
    LIVE_RESTORE,
    MIRRORS,
    Needs,
    find_needs,
    get_key,
)
from mesosctl.tasks.docker.daemon_state import DaemonState, is_free_for_defaults, list_edits, read_state, undo_edits
from mesosctl.tasks.docker.repository import choose_engine_source


@frozen(kw_only=True)
class DaemonChange:
    """The step from one state of daemon.json to another. The two may be equal."""

    old: DaemonState
    new: DaemonState
    needs: dict[str, Needs]
    """The keys that the daemon has to read, and what each one needs."""
    restarts: bool = False
    drain_reason: str = ""
    """Why no container may run during the restart, or "" if they survive it."""

    def list_keys(self, at_least: Needs) -> list[str]:
        return [key for key, needs in self.needs.items() if needs >= at_least]

    def ends_with_reload(self, engine: DockerFacts) -> bool:
        """Return whether the daemon reloads in the end, for the new settings or to turn live-restore off again."""
        if not self.restarts:
            return bool(self.needs) or self.old.declared != self.new.declared
        keeps_live_restore = self.new.settings.get(LIVE_RESTORE) or "--live-restore" in engine.flags
        return not (self.drain_reason or keeps_live_restore)


def find_file_error(cluster: Cluster, engine: DockerFacts) -> str:
    """Return why no change of daemon.json can be computed, or "" if the file is valid."""
    if syntax_error := daemon_json.find_syntax_error(engine.settings):
        return syntax_error
    listed = daemon_json.parse(engine.settings).get(MIRRORS, []) if cluster.docker.mirrors or engine.own_mirrors else []
    is_list = isinstance(listed, list) and all(isinstance(address, str) for address in listed)
    return "" if is_list else f"{MIRRORS} is not a list of addresses"


def plan_change(cluster: Cluster, host: Host, facts: Facts) -> DaemonChange:
    """Return the change that brings a valid daemon.json in line with the inventory."""
    engine = facts.docker_engine
    old = read_state(engine)
    change = _compare_states(old, _compute_state(cluster, host, facts, old), engine)

    was_interrupted = engine.restarting and engine.pending_change
    if engine.running:
        restarts = bool(change.list_keys(Needs.RESTART)) or _prefers_restart(cluster, host, engine, change)
    elif was_interrupted:
        restarts = True
    else:
        # A stopped engine is started for the inventory's keys, because only a start shows whether it accepts them.
        may_start = bool(engine.path) and choose_engine_source(cluster, facts) != "none"
        restarts = may_start and any(key in change.new.declared for key in change.needs)

    if not restarts:
        return change

    change = replace(change, restarts=True, drain_reason=_explain_drain(cluster, host, engine, change))
    is_idle = engine.info.get("ContainersRunning") == 0
    if is_idle and engine.is_damaged_by_reload and change.ends_with_reload(engine):
        return replace(change, drain_reason="a temporary live-restore would end with a harmful reload")
    return change


def _prefers_restart(cluster: Cluster, host: Host, engine: DockerFacts, change: DaemonChange) -> bool:
    """Return whether a reload would damage the daemon, while a restart would stop nothing."""
    if not (engine.is_damaged_by_reload and change.ends_with_reload(engine)):
        return False
    stops_something = engine.dependent_units or _explain_drain(cluster, host, engine, change)
    reloads_anyway = replace(change, restarts=True).ends_with_reload(engine)
    return not (stops_something or reloads_anyway)


def plan_first_start(state: DaemonState, engine: DockerFacts) -> DaemonChange:
    """Return the start of a new engine with `state`, as a change from the state to fall back on if that fails.

    The fallback lacks `docker.settings`, except for keys without which Docker might cut the host off the network.
    """
    kept_keys = (*bridge.BRIDGE_SETTINGS, "iptables", "ip6tables")
    kept = {key: edit for key, edit in state.declared.items() if key in kept_keys}
    settings = undo_edits(state.settings, state.declared) | {key: state.settings[key] for key in kept}
    fallback = replace(state, settings=settings, declared=kept, is_created=state.is_created and bool(settings))
    return replace(_compare_states(fallback, state, engine), restarts=True)


def plan_reset(cluster: Cluster, engine: DockerFacts) -> DaemonChange:
    """Return the change that takes mesosctl's settings out. An engine that stays must still find its data."""
    old = read_state(engine)
    state = replace(old, settings=undo_edits(old.settings, old.declared))
    settings = live_restore.remove_setting(_set_mirrors(state, ())).settings

    if engine.ours and is_free_for_defaults(cluster, engine):
        settings = {key: value for key, value in settings.items() if key not in ("bip", "mtu", FEATURES)}
    elif engine.has_data and not engine.ours:
        kept = _compare_states(old, DaemonState(settings=settings), engine).list_keys(Needs.NO_DATA)
        settings = undo_edits(settings, list_edits(old.settings, settings, kept))
    change = _compare_states(old, DaemonState(settings=settings), engine)

    # An interrupted run may have left the site's engine stopped, or running with settings that were never tested.
    if engine.restarting and engine.pending_change and not engine.ours:
        return replace(change, restarts=True, drain_reason=restart.explain_unavailable_live_restore(engine))
    return change


def _compute_state(cluster: Cluster, host: Host, facts: Facts, old: DaemonState) -> DaemonState:
    if not host.has(Role.AGENT):
        # The engine of a former agent may serve others, so it keeps the remaining settings until `reset`.
        return old if LIVE_RESTORE in old.declared else live_restore.remove_setting(old)

    declared = cluster.merge_docker_settings(host)
    site_settings = undo_edits(old.settings, old.declared, forced=declared)

    store = image_store.choose_store(facts.docker_engine, site_settings, declared)
    site_settings |= store
    declared = image_store.keep_store(facts.docker_engine, declared, site_settings, old.settings | store)

    derived = replace(old, settings=site_settings | _choose_bridge_settings(cluster, host, facts))
    derived = _set_mirrors(derived, cluster.docker.mirrors)
    derived = live_restore.update_setting(cluster, host, facts, derived)

    edits = list_edits(derived.settings, declared, keys=declared)
    new = replace(derived, settings=derived.settings | declared, declared=edits)
    if new.settings == old.settings:
        return new
    is_own_file = facts.docker_engine.is_config_ours or facts.docker_engine.settings is None
    return replace(new, is_created=is_own_file and bool(new.settings))


def _choose_bridge_settings(cluster: Cluster, host: Host, facts: Facts) -> Settings:
    """Return the network and the MTU that an engine needs at its first start. They then stay in the file."""
    settings: Settings = {}
    if choose_engine_source(cluster, facts) == "none":
        return settings
    if network := bridge.choose_bridge_network(cluster, host, facts):
        settings["bip"] = bridge.format_bip(network)
    if (uplink := mtu.find_uplink_for_new_engine(cluster, host, facts)) and mtu.can_set_mtu(cluster, facts):
        settings["mtu"] = uplink.mtu
    return settings


def _set_mirrors(state: DaemonState, mirrors: Sequence[str]) -> DaemonState:
    """Return the state with these mirrors in front of the site's own."""
    if not (mirrors or state.mirrors):
        return state
    of_site = [address for address in state.settings.get(MIRRORS, ()) if address not in state.mirrors]
    own = [address for address in mirrors if address not in of_site and f"{address}/" not in of_site]
    settings = state.settings | {MIRRORS: own + of_site}
    if not settings[MIRRORS]:
        del settings[MIRRORS]
    return replace(state, settings=settings, mirrors=own)


def _compare_states(old: DaemonState, new: DaemonState, engine: DockerFacts) -> DaemonChange:
    """Return the change of the keys that differ, that an interrupted run has touched, or that Docker has not read."""
    keys = {key for key in old.settings | new.settings if old.settings.get(key) != new.settings.get(key)}
    keys.update(engine.pending_change.get("edits", ()), _list_unread_keys(old, new, engine))
    needs = {key: find_needs(key, old.settings.get(key), new.settings.get(key), engine.info) for key in sorted(keys)}
    return DaemonChange(old=old, new=new, needs=needs)


def _list_unread_keys(old: DaemonState, new: DaemonState, engine: DockerFacts) -> list[str]:
    """Return mesosctl's keys for which the running daemon reports another value, whatever the file says."""
    keys = []
    for key in new.declared:
        # Docker reports its root with all links resolved. Only the host can compare that, and has done so before.
        is_confirmed = key == DATA_ROOT and key in old.declared
        reported = engine.info.get(get_key(key).reported_as)
        if not is_confirmed and reported not in (None, new.settings.get(key)):
            keys.append(key)

    if new.live_restore and new.settings.get(LIVE_RESTORE) and engine.live_restore is False:
        keys.append(LIVE_RESTORE)
    if engine.info and any(f"{mirror}/" not in str(engine.info.get("RegistryConfig")) for mirror in new.mirrors):
        keys.append(MIRRORS)
    return keys


def _explain_drain(cluster: Cluster, host: Host, engine: DockerFacts, change: DaemonChange) -> str:
    if keys := change.list_keys(Needs.NO_CONTAINERS):
        return f"Docker cannot change {', '.join(keys)} while containers run"

    cause = f"a change of {', '.join(change.list_keys(Needs.RESTART))} restarts Docker"
    is_off_by_flag = "--live-restore" in engine.flags and not engine.has_live_restore_flag
    if engine.swarm or is_off_by_flag or change.new.settings.get(LIVE_RESTORE) is False:
        return f"{cause}, which stops all containers because live-restore is off"
    if containers.has_tasks_that_fail_on_restart(cluster, host):
        return f"{cause}, which the tasks of this distribution of Mesos do not survive"
    return ""
