"""Decodes the Docker engine's JSON responses to `docker ps`, `docker images` and `docker info` into structs.

The engine does not always follow its documentation. For example, it lists a half-removed container without a name, and
writes null for empty lists. All fields except the ids are therefore optional.
"""

from __future__ import annotations

import logging
from typing import Any, TypeVar

import msgspec

log = logging.getLogger(__name__)

T = TypeVar("T")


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


class ImageSummary(msgspec.Struct, frozen=True, rename="pascal"):
    id: str
    repo_tags: tuple[str, ...] = ()
    repo_digests: tuple[str, ...] = ()
    size: int = 0
    architecture: str = ""
    """Such as `arm64`. It is missing from lists of images."""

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
