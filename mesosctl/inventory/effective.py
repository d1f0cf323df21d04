"""Lists every setting of a cluster with its value and its origin, for `mesosctl validate --effective`.

A value may be set in the inventory, come from `defaults.py`, follow from other settings, or be its field's default.
Secrets are never shown.
"""

import dataclasses
import hashlib
import hmac
import json
from collections.abc import Iterator, Mapping
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Any

from mesosctl.errors import InventoryError
from mesosctl.inventory import host_settings
from mesosctl.inventory.spec import COMPONENT_SECTIONS, INVENTORY
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model import DeclaredCluster, Host, ProxyUrl, Secret
from mesosctl.model.ssh import SSH
from mesosctl.settings.formats import FileContent
from mesosctl.settings.hidden_values import HIDDEN, hide_secrets
from mesosctl.settings.kinds import MapOf
from mesosctl.settings.mask import Mask
from mesosctl.settings.nodes import Mark
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.references import LITERAL
from mesosctl.settings.section import Section
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural
from mesosctl.tasks.marathon import gpus


class Origin(StrEnum):
    """Where the value of a setting comes from."""

    INVENTORY = "inventory"
    DEFAULT = "default"
    LEFT_OUT = "left-out"
    """The key has a default, but the cluster cannot support it."""
    DERIVED = "derived"
    """The value follows from other settings, such as `secure`, or from the hosts."""
    BUILT_IN = "built-in"


@frozen(kw_only=True)
class EffectiveSetting:
    """One key with the value that the cluster really has."""

    key: str
    value: Any
    """The value as JSON. A secret is represented by its reference, such as `env:NAME`."""
    origin: Origin
    line: int | None = None
    """The line that sets the key, if any."""
    shared_file: Path | None = None
    """The file that has the line, unless that is the inventory itself."""
    note: str = ""
    digest: str = ""
    """A keyed hash of the real value, if `value` hides some of it and the `Listing` has a key."""

    @property
    def text(self) -> str:
        return format_flow(self.value)

    def describe_origin(self, inventory: Path) -> str:
        origin = f"{self.shared_file or inventory}:{self.line}" if self.line else self.origin.replace("-out", " out")
        return f"{origin}: {self.note}" if self.note else origin

    def as_dict(self, inventory: Path) -> dict[str, Any]:
        place = {"file": str(self.shared_file or inventory) if self.line else None, "line": self.line}
        return {"key": self.key, "value": self.value, "origin": str(self.origin), **place, "note": self.note}


def list_effective_settings(cluster: DeclaredCluster, positions: Mapping[KeyPath, Mark]) -> list[EffectiveSetting]:
    """Return the cluster's settings in the order of the inventory's documentation, followed by each host's settings.

    `positions` has the position of each key that the inventory sets, by the key's path, such as `("mesos", "quorum")`.
    """
    listing = Listing(cluster, positions)
    return [
        *listing.list_cluster_settings(),
        *(item for host in cluster.hosts for item in listing.list_host_settings(host)),
    ]


def summarize_file(text: str) -> str:
    """Return what stands for the content of a public file, such as a certificate."""
    return f"({plural(len(text.splitlines()), 'line')}, sha256 {hashlib.sha256(text.encode()).hexdigest()[:12]})"


class Listing:
    """Turns the values of one cluster into `EffectiveSetting`s."""

    def __init__(self, cluster: DeclaredCluster, positions: Mapping[KeyPath, Mark], digest_key: str = "") -> None:
        marathon = dataclasses.replace(cluster.marathon, flags=gpus.complete_flags(cluster))
        self._cluster = dataclasses.replace(cluster, marathon=marathon)
        self._positions = positions
        self._digest_key = digest_key
        self._mask = Mask(cluster)

    def list_cluster_settings(self) -> Iterator[EffectiveSetting]:
        """Yield the settings that are not those of single hosts."""
        cluster = self._cluster
        # The sections `monitoring` and `ingress` are not fields of the cluster, so `getattr` cannot find them.
        sections = {str(role): cluster.settings(section.model) for role, section in COMPONENT_SECTIONS.items()}
        for name, key in INVENTORY.keys.items():
            if name in sections or (name != "hosts" and hasattr(cluster, name)):
                value = sections[name] if name in sections else getattr(cluster, name)
                yield from self.list_settings_at((name,), value, key.default, key.kind)

    def list_settings_at(
        self, path: KeyPath, value: Any, default: Any, kind: object = None
    ) -> Iterator[EffectiveSetting]:
        """Yield the setting at `path`, or a setting for each key inside it.

        A value has keys inside it if it is a section, or a mapping such as `flags`. `kind` is the declared type of the
        value, and is a `Section` for a section. `default` is the key's built-in default.
        """
        if isinstance(kind, Section) and value is not None:
            for name, key in kind.keys.items():
                attribute = key.field_name or name
                if hasattr(value, attribute):
                    yield from self.list_settings_at((*path, name), getattr(value, attribute), key.default, key.kind)
        elif isinstance(value, Mapping) and value:
            for name, item in value.items():
                yield from self.list_settings_at(
                    (*path, name), item, None, kind.value if isinstance(kind, MapOf) else None
                )
        elif isinstance(kind, FileContent) and value:
            yield self._make_setting(path, summarize_file(value), mark=self._positions.get(path))
        else:
            yield self._make_setting(path, value, is_built_in=value == default, mark=self._positions.get(path))

    def list_host_settings(self, host: Host) -> Iterator[EffectiveSetting]:
        """Yield a host's address, roles, ZooKeeper id and SSH settings, and then its own agent settings."""
        path = ("hosts", host.name)
        mark = self._positions.get(path)
        yield self._make_setting((*path, "address"), host.address, mark=self._positions.get((*path, "address"), mark))
        yield self._make_setting((*path, "roles"), sorted(host.roles), mark=self._positions.get((*path, "roles"), mark))
        if host.zookeeper_id:
            id_path = (*path, "zookeeper_id")
            yield self._make_setting(id_path, host.zookeeper_id, mark=self._positions.get(id_path))

        for name, key in SSH.keys.items():
            value, ssh_path = getattr(host.ssh, name), (*path, "ssh", name)
            mark = self._positions.get(ssh_path) or self._positions.get(("ssh", name))
            if mark or name in ("user", "port", "sudo"):
                yield self._make_setting(ssh_path, value, is_built_in=value == key.default, mark=mark)

        for (name, *inner_keys), key_path in host.origins.items():
            value = getattr(host, name)[inner_keys[0]] if inner_keys else getattr(host, name)
            setting = self._make_setting((*path, name, *inner_keys), value, mark=self._positions.get(key_path))
            if key_path[0] == host_settings.KEY:
                entry_path = ".".join(key_path[:2])  # such as `host_settings.large`
                setting = dataclasses.replace(setting, note=entry_path)
            yield setting

    def _make_setting(
        self, path: KeyPath, value: Any, *, mark: Mark | None, is_built_in: bool = False
    ) -> EffectiveSetting:
        """Return the setting at `path` with its origin. Whatever may be a secret is hidden."""
        # `cluster.origins` records which keys got a default, and which defaults were left out.
        key, origins = ".".join(path), self._cluster.origins
        shown_value = hide_secrets(key, self._to_json(value))
        make = partial(EffectiveSetting, key=key, value=shown_value, digest=self._make_digest(key, value, shown_value))

        left_out = [default for default in origins.left_out if default.key == key]
        if mark:
            return make(origin=Origin.INVENTORY, line=mark.line, shared_file=mark.file)
        if key in origins.defaulted:
            # A default may apply to the cluster as a whole, and yet be left out on hosts that cannot support it.
            hosts = [host for default in left_out for host in default.hosts]
            return make(origin=Origin.DEFAULT, note=f"left out on {', '.join(hosts)}" if hosts else "")
        if left_out:
            return make(origin=Origin.LEFT_OUT, note=left_out[0].reason)
        return make(origin=Origin.BUILT_IN if is_built_in else Origin.DERIVED)

    def _make_digest(self, key: str, value: Any, shown_value: Any) -> str:
        """Return `KEY_ID:HASH` for a value that is not fully shown. Return "" if this command lacks the secret."""
        if not self._digest_key:
            return ""
        try:
            real_value = self._to_json(value, reveals=True)
        except InventoryError:
            return ""
        if real_value == shown_value:
            return ""

        def sign(text: str) -> str:
            return hmac.new(self._digest_key.encode(), text.encode(), "sha256").hexdigest()

        return f"{sign('id')[:8]}:{sign(json.dumps([key, real_value], sort_keys=True))[:32]}"

    def _to_json(self, value: Any, *, reveals: bool = False) -> Any:
        """Return a value as JSON. Unless it `reveals`, secrets are masked, and a longer text becomes its line count."""
        convert = partial(self._to_json, reveals=reveals)
        if value is None or isinstance(value, bool | int | float):
            return value
        if isinstance(value, Secret) and reveals:
            return value.reveal()
        if isinstance(value, Secret):
            # A secret that is written into the inventory itself has no reference such as `env:NAME` to show.
            return HIDDEN if value.reference == LITERAL else value.reference
        if isinstance(value, Mapping):
            return {name: convert(item) for name, item in value.items()}
        if isinstance(value, tuple | list):
            return [convert(item) for item in value]
        if dataclasses.is_dataclass(value) and not isinstance(value, ProxyUrl):
            return {field.name: convert(getattr(value, field.name)) for field in dataclasses.fields(value)}
        text = str(value)
        if reveals:
            return text
        return f"({len(text.splitlines())} lines)" if "\n" in text else self._mask(text)
