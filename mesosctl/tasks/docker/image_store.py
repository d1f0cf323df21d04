"""Makes `data-root` hold a new engine's images, and finds the images of any other engine.

A new Docker 29 leaves its images to containerd, which has its own folder and may serve other programs. So a new engine
with `data-root` gets Docker's classic store. Like the bridge's network, that choice then stays in daemon.json as if the
site had made it.
"""

from mesosctl.facts.docker import DockerFacts
from mesosctl.tasks.docker.daemon_json import Settings
from mesosctl.tasks.docker.daemon_keys import (
    CLASSIC_STORE,
    DATA_ROOT,
    FEATURES,
    find_competing_flag,
    get_store_switch,
    reports_containerd_store,
)


def choose_store(engine: DockerFacts, site_settings: Settings, declared: Settings) -> Settings:
    """Return the setting for the classic store if a new engine needs it, and nobody has chosen a store."""
    if DATA_ROOT not in declared or engine.running or engine.has_started or engine.has_data:
        return {}
    for settings in (site_settings, declared):
        if "storage-driver" in settings or get_store_switch(settings.get(FEATURES)) is not None:
            return {}

    features = site_settings.get(FEATURES, {})
    if find_competing_flag(FEATURES, engine.flags) or not isinstance(features, dict):
        return {}
    return {FEATURES: features | CLASSIC_STORE}


def keep_store(engine: DockerFacts, declared: Settings, site_settings: Settings, present: Settings) -> Settings:
    """Return `docker.settings` such that its `features` do not drop the classic store from the `present` settings."""
    is_chosen, is_present = (get_store_switch(each.get(FEATURES)) is False for each in (site_settings, present))
    # An engine that has lost the line still finds its classic store.
    is_in_use = DATA_ROOT in declared and engine.info and not reports_containerd_store(engine.info)
    if is_chosen and (is_present or is_in_use) and isinstance(declared.get(FEATURES), dict):
        return declared | {FEATURES: CLASSIC_STORE | declared[FEATURES]}
    return declared


def describe_images_elsewhere(engine: DockerFacts, settings: Settings) -> str:
    """Return where the images are if `data-root` does not cover them with these settings, and otherwise ""."""
    uses_containerd = get_store_switch(settings.get(FEATURES))
    if uses_containerd is None:
        uses_containerd = reports_containerd_store(engine.info) if engine.info else engine.has_containerd_images

    # A containerd that Docker has started itself keeps its data below `data-root`.
    is_embedded = "/docker/containerd/" in str(engine.info.get("Containerd"))
    if not uses_containerd or is_embedded:
        return ""
    return (
        f"data-root does not cover this engine's images and container layers: they are in {engine.containerd_root}, "
        "which `root` in /etc/containerd/config.toml sets"
    )
