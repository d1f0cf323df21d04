"""Decodes the Docker engine's lists and its description of itself.

The engine does not always keep to its documentation. For example, it lists a container whose removal has failed halfway
without a name, and writes null for empty lists. So all fields but the ids are optional.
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
        """Its own name, or else its id, which the engine accepts as well. Names with a second slash are of links."""
        own_names = (name.removeprefix("/") for name in self.names if "/" not in name.removeprefix("/"))
        return next(filter(None, own_names), self.id)


class ImageSummary(msgspec.Struct, frozen=True, rename="pascal"):
    id: str
    repo_tags: tuple[str, ...] = ()
    repo_digests: tuple[str, ...] = ()
    size: int = 0

    @property
    def tags(self) -> set[str]:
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


def decode(answer: Any, kind: type[T]) -> T:
    """Convert a JSON value. A field that is null gets its default. Raises msgspec.ValidationError."""
    return msgspec.convert(_without_nulls(answer), kind, strict=False)


def decode_each(answer: Any, kind: type[T]) -> list[T]:
    """Convert a JSON list, and leave out the items that make no sense. Raises msgspec.ValidationError."""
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
