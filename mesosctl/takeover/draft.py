"""The draft of an inventory that `mesosctl init --from` builds from the hosts of a cluster that was set up by hand.

The other modules of this package fill in a `Draft`. Besides the inventory's keys, the draft collects two things for the
operator. "Remarks" describe configuration on the hosts that the inventory cannot express. And `secrets` lists the
passwords that the operator must provide.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from mesosctl.inventory.spec import INVENTORY
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.references import may_contain_secret
from mesosctl.settings.section import Section
from mesosctl.support.text import list_some


class Remark(NamedTuple):
    """A note for the operator about a difference between a host and the inventory."""

    where: str
    """The host that the remark applies to, or "" if it applies to all hosts."""
    what: str


class NeededSecret(NamedTuple):
    """A secret that the inventory refers to. The operator must provide it in the environment variable `variable`."""

    variable: str
    what: str
    """What the secret is, and on which hosts it can be found."""


@dataclass
class Draft:
    """An inventory that is being built, as plain dictionaries."""

    values: dict[str, Any] = field(default_factory=dict)
    """The keys outside of `hosts`, nested as in the inventory."""
    hosts: dict[str, dict[str, Any]] = field(default_factory=dict)
    """The keys of each host, by its name."""
    remarks: list[Remark] = field(default_factory=list)
    secrets: dict[str, NeededSecret] = field(default_factory=dict)
    """The secrets that the inventory refers to, by their environment variable."""
    _chosen: dict[KeyPath, Any] = field(default_factory=dict)

    def remark(self, where: str, what: str) -> None:
        self.remarks.append(Remark(where, what))

    @property
    def remark_lines(self) -> list[str]:
        """One line for each distinct remark, prefixed with the hosts that it applies to."""
        groups: dict[str, list[str]] = {}
        for where, what in dict.fromkeys(self.remarks):
            hosts = groups.setdefault(what, [])
            if where:
                hosts.append(where)
        return [f"{list_some(hosts, 'hosts')}: {what}" if hosts else what for what, hosts in groups.items()]

    def set(self, key_path: KeyPath, value: Any) -> None:
        """Set a key, unless the value is that key's default. A second, different value gets a remark instead."""
        first = self._chosen.setdefault(key_path, value)
        if first != value:
            self.remark("", f"{'.'.join(key_path)} is {first} for some programs, so {value} for others is left out")
        elif find_default(key_path) != value:
            self.put(key_path, value)

    def put(self, key_path: KeyPath, value: Any) -> None:
        section = self.values
        for name in key_path[:-1]:
            section = section.setdefault(name, {})
        section[key_path[-1]] = value

    def refer_to_secret(self, variable: str, what: str) -> str:
        """Record that the operator must put a secret into an environment variable, and return a reference to it.

        The inventory contains only this reference, such as `env:ZK_PASSWORD`, and never the secret itself. `what`
        describes the secret for the operator.
        """
        self.secrets.setdefault(variable, NeededSecret(variable, what))
        return f"env:{variable}"

    def choose_common_settings(self, by_host: Mapping[str, Mapping[str, str]], source: str) -> dict[str, str]:
        """Return the most common value of each setting, and add a remark for each host that differs.

        "Not set" counts as a value too. If that is the most common value, the setting is left out of the result.
        `source` names the origin of the settings in the remarks, such as "zoo.cfg" or "mesos-agent".
        """
        agreed: dict[str, str] = {}
        for name in dict.fromkeys(name for settings in by_host.values() for name in settings):
            values = {host: settings.get(name) for host, settings in by_host.items()}
            common, _ = Counter(values.values()).most_common()[0]
            if common is not None:
                agreed[name] = common

            is_secret = any(may_contain_secret(name, value) for value in values.values() if value)
            for host, value in values.items():
                if value != common:
                    # A remark must not show a secret value.
                    difference = f"another {name}" if is_secret else _describe_difference(name, value, common)
                    self.remark(host, f"{source} has {difference}; the inventory has one value for all hosts")
        return agreed


def _describe_difference(name: str, value: str | None, common: str | None) -> str:
    """Describe how a host's `value` of a setting differs from the `common` value. None means that it is not set."""
    here = f"no {name}" if value is None else f"{name} {value}"
    elsewhere = f"no {name}" if common is None else f"{name} {common}"
    return f"{here}, the others have {elsewhere}"


def find_default(key_path: KeyPath) -> Any:
    """Return the default of a key, or None if it has none or there is no such key."""
    section = _find_section(key_path[:-1])
    return section.keys[key_path[-1]].default if section and key_path[-1] in section.keys else None


def keys_of(key_path: KeyPath) -> list[str]:
    """Return the keys of a section in the order of the documentation.

    The list is empty for a mapping whose keys the user chooses, such as `flags`.
    """
    section = _find_section(key_path)
    return list(section.keys) if section else []


def _find_section(key_path: KeyPath) -> Section | None:
    """Return the declaration of the inventory's section at this path, or None if there is no such section."""
    section = INVENTORY
    for name in key_path:
        key = section.keys.get(name)
        if key is None or not isinstance(key.kind, Section):
            return None
        section = key.kind
    return section


def to_int_if_numeric(text: str) -> int | str:
    """Convert a text of digits to an integer, so that it needs no quotes in YAML.

    Any other text is returned unchanged. That includes a number with leading zeros, because the integer would lose
    them.
    """
    return int(text) if text.isdecimal() and str(int(text)) == text else text
