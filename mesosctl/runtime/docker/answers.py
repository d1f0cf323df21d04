"""Decodes the Docker engine's JSON responses to `docker ps`, `docker images` and `docker info` into structs.

The engine does not always follow its documentation. For example, it lists a half-removed container without a name, and
writes null for empty lists. All fields except the ids are therefore optional.
"""

from __future__ import annotations

import hashlib
import json
import logging
from typing import Any, TypeVar

import msgspec

log = logging.getLogger(__name__)

T = TypeVar("T")

_RUN_SETTINGS = ("Cmd", "Entrypoint", "Env", "ExposedPorts", "Labels", "StopSignal", "User", "Volumes", "WorkingDir")
"""The settings of an image that all engines report. Their fingerprints are stored, so this list must not change."""


class Mount(msgspec.Struct, frozen=True, rename="pascal"):
    type: str = ""
    name: str = ""


class ContainerSummary(msgspec.Struct, frozen=True, rename="pascal"):
    id: str
    names: tuple[str, ...] = ()
    state: str = ""
    created: float = 0.0
    image_id: str = msgspec.field(default="", name="ImageID")
    mounts: tuple[Mount, ...] = ()

    @property
    def name(self) -> str:
        """The container's name, or its id if it has no name. The engine accepts either in requests.

        `names` also contains aliases such as `/web/db`, which other containers have created with `--link`. The aliases
        are skipped.
        """
        own_names = (name.removeprefix("/") for name in self.names if "/" not in name.removeprefix("/"))
        return next(filter(None, own_names), self.id)


class RootFileSystem(msgspec.Struct, frozen=True, rename="pascal"):
    layers: tuple[str, ...] = ()


class PullSource(msgspec.Struct, frozen=True, rename="pascal"):
    repository: str = ""


class ImageIdentity(msgspec.Struct, frozen=True, rename="pascal"):
    pull: tuple[PullSource, ...] = ()


class ImageSummary(msgspec.Struct, frozen=True, rename="pascal"):
    id: str
    repo_tags: tuple[str, ...] = ()
    repo_digests: tuple[str, ...] = ()
    size: int = 0
    architecture: str = ""
    """Such as `arm64`. This field and the following ones are missing from lists of images."""
    config: dict[str, Any] = {}
    root: RootFileSystem = msgspec.field(default=RootFileSystem(), name="RootFS")
    identity: ImageIdentity = ImageIdentity()

    @property
    def fingerprint(self) -> str:
        """A hash of the image's files and settings, or "". Unlike the id, it is the same in both image stores."""
        # Some engines omit an empty setting, and others list it.
        settings = [self.config.get(name) or None for name in _RUN_SETTINGS]
        content = json.dumps([self.architecture, self.root.layers, settings], sort_keys=True)
        return f"sha256:{hashlib.sha256(content.encode()).hexdigest()}" if self.root.layers else ""

    @property
    def tags(self) -> set[str]:
        # Some engines list this placeholder for an image without a tag.
        return set(self.repo_tags) - {"<none>:<none>"}


class EngineInfo(msgspec.Struct, frozen=True, rename="pascal"):
    docker_root_dir: str = ""
    driver_status: tuple[tuple[str, ...], ...] = ()
    logging_driver: str = ""
    cgroup_driver: str = ""
    cgroup_version: str = ""

    @property
    def has_cgroup_v2(self) -> bool:
        return self.cgroup_version == "2"

    @property
    def has_containerd_store(self) -> bool:
        """Whether containerd stores the images, as in new installations of Docker 29."""
        return any("io.containerd.snapshotter" in value for row in self.driver_status for value in row)


def decode(answer: Any, kind: type[T]) -> T:
    """Convert a parsed JSON value to `kind`. A null field gets its default. Raises msgspec.ValidationError."""
    return msgspec.convert(_without_nulls(answer), kind, strict=False)


def decode_each(answer: Any, kind: type[T]) -> list[T]:
    """Convert each item of a JSON list to `kind`, skipping invalid items with a warning.

    Raises msgspec.ValidationError if `answer` is not a list.
    """
    items = []
    for item in decode(answer, list[Any]):
        try:
            items.append(decode(item, kind))
        except msgspec.ValidationError as error:
            log.warning("Ignoring a %s in an answer of the Docker engine: %s", kind.__name__, error)
    return items


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _without_nulls(field) for name, field in value.items() if field is not None}
    if isinstance(value, list):
        return [_without_nulls(item) for item in value if item is not None]
    return value
