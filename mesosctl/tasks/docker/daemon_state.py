"""Reads which settings of daemon.json are mesosctl's, from these records in the host's state folder:

docker-settings           the keys of `docker.settings`, each with its value and the value that it has replaced
docker-settings.created   exists if mesosctl has created daemon.json
docker-settings.pending   exists until Docker has accepted a change; it has what is needed to take that change back
docker-settings.untested  exists until a newly installed engine has started a container with the settings
docker-mirrors            the registry mirrors that mesosctl has added to the site's
docker-live-restore       `on` if mesosctl has added live-restore, `declared` if only `docker.settings` has
"""

import json
from collections.abc import Collection
from dataclasses import asdict, field, fields
from typing import Any

from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster
from mesosctl.support.frozen import frozen
from mesosctl.tasks.docker import daemon_json
from mesosctl.tasks.docker.daemon_json import Settings
from mesosctl.tasks.docker.daemon_keys import CLASSIC_STORE, get_key

Edits = dict[str, dict[str, Any]]
"""By key, its values `before` and `after` mesosctl wrote it. None stands for an absent key."""


@frozen(kw_only=True)
class DaemonState:
    """The settings in daemon.json, together with the records."""

    settings: Settings = field(default_factory=dict)
    declared: Edits = field(default_factory=dict)
    mirrors: list[str] = field(default_factory=list)
    live_restore: str = ""
    is_created: bool = False

    def format_records(self) -> dict[str, str | None]:
        """Return the text of each record by its name, or None if it must not exist."""
        return {
            "docker-settings": json.dumps(self.declared, sort_keys=True) if self.declared else None,
            "docker-mirrors": " ".join(self.mirrors) + "\n" if self.mirrors else None,
            "docker-live-restore": f"{self.live_restore}\n" if self.live_restore else None,
        }

    def format_pending(self, settings: Settings, keys: Collection[str]) -> str:
        """Return the record from which `read_state` recovers this state while these keys change to `settings`."""
        records = {name: value for name, value in asdict(self).items() if name != "settings"}
        return json.dumps({"edits": list_edits(self.settings, settings, keys), "records": records})


def read_state(engine: DockerFacts) -> DaemonState:
    """Return the last state that Docker has accepted, plus the site's edits. An interrupted change does not count."""
    settings = daemon_json.parse(engine.settings)
    if pending := engine.pending_change:
        single_values = [key for key, value in settings.items() if not isinstance(value, list)]
        # A later release may have added fields.
        known = {item.name for item in fields(DaemonState)} - {"settings"}
        records = {name: value for name, value in pending["records"].items() if name in known}
        return DaemonState(settings=undo_edits(settings, pending["edits"], forced=single_values), **records)
    return DaemonState(
        settings=settings,
        declared=engine.own_settings,
        mirrors=list(engine.own_mirrors),
        live_restore=engine.own_live_restore,
        is_created=engine.is_config_ours and engine.settings is not None,
    )


def list_edits(before: Settings, after: Settings, keys: Collection[str]) -> Edits:
    return {key: {"before": before.get(key), "after": after.get(key)} for key in keys}


def undo_edits(settings: Settings, edits: Edits, *, forced: Collection[str] = ()) -> Settings:
    """Return the settings without mesosctl's edits. What the site has changed since stays, except in `forced` keys."""
    result = dict(settings)
    for key, edit in edits.items():
        present, before, after = settings.get(key), edit["before"], edit["after"]
        if key in forced or present in (before, after):
            result[key] = before
        elif isinstance(present, list) and isinstance(before or [], list) and isinstance(after or [], list):
            known = [*(before or ()), *(after or ())]
            result[key] = [*(before or ()), *(item for item in present if item not in known)] or None
    return {key: value for key, value in result.items() if value is not None}


def is_free_for_defaults(cluster: Cluster, engine: DockerFacts) -> bool:
    """Return whether mesosctl may write a setting that the inventory does not state.

    It may if there is no file yet, or if mesosctl has created the file and nobody else has added a setting. Another
    owner, such as Puppet, would keep restoring its own file, and restart Docker each time.
    """
    if daemon_json.is_unmanaged(cluster) or daemon_json.find_syntax_error(engine.settings):
        return False
    state = read_state(engine)
    has_only_own_keys = all(
        get_key(key).is_automatic or key in state.declared or value == CLASSIC_STORE
        for key, value in state.settings.items()
    )
    return engine.settings is None or (engine.is_config_ours and has_only_own_keys)


def predict_settings(engine: DockerFacts, declared: Settings) -> Settings:
    """Return the file's settings once `docker.settings` is applied. Raises ValueError if the file is not valid."""
    state = read_state(engine)
    return undo_edits(state.settings, state.declared) | declared
