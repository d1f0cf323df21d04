"""Tells the operator about the effects of a `DaemonChange` that its diff does not show."""

from collections.abc import Iterator

from mesosctl.facts.docker import DockerFacts
from mesosctl.settings.references import may_contain_secret
from mesosctl.tasks.docker import image_store, restart
from mesosctl.tasks.docker.daemon_change import DaemonChange
from mesosctl.tasks.docker.daemon_keys import DATA_ROOT, reports_containerd_store


def list_notes(engine: DockerFacts, change: DaemonChange) -> Iterator[tuple[str, str]]:
    """Yield the subject and the text of each note."""
    if change.restarts and engine.dependent_units:
        yield "units that need Docker", restart.describe_dependent_units(engine)
    if engine.is_damaged_by_reload and change.ends_with_reload(engine):
        yield "reload of Docker", restart.describe_reload_damage(engine)

    if DATA_ROOT in change.new.declared and (
        text := image_store.describe_images_elsewhere(engine, change.new.settings)
    ):
        yield "Docker's images", text

    for key in change.new.declared:
        if _is_ignored(key, engine):
            yield f"Docker's {key}", f"Docker {engine.version} ignores {key}, because it uses containerd's image store"
        elif lost := ", ".join(_list_lost_entries(key, change)):
            entries = "entries" if may_contain_secret(key, lost) else lost
            advice = "To keep that, add it to the inventory"
            yield f"Docker's {key}", f"warning: docker.settings drops the host's own {entries} from {key}. {advice}"


def _is_ignored(key: str, engine: DockerFacts) -> bool:
    is_unsupported = key == "max-download-attempts" or (key.startswith("max-concurrent-") and engine.release < (29, 7))
    return is_unsupported and reports_containerd_store(engine.info)


def _list_lost_entries(key: str, change: DaemonChange) -> list[str]:
    """Return the site's items of a list, or its keys of a mapping, that the declared value replaces."""
    present, desired = change.old.settings.get(key), change.new.settings.get(key)
    if not (isinstance(present, list | dict) and isinstance(desired, type(present))):
        return []
    own = change.old.declared.get(key, {}).get("after")
    known = [*desired, *change.old.mirrors, *(own if isinstance(own, list | dict) else ())]
    return [str(entry) for entry in present if entry not in known]
