"""The settings that were last applied to a host, as the host stores them, and their difference from the inventory."""

from typing import Any, Literal

import msgspec

from mesosctl.support.frozen import frozen


class AppliedValue(msgspec.Struct, frozen=True, array_like=True):
    value: Any
    """The value as JSON, without secrets."""
    is_stated: bool
    """Whether the inventory had a line for the key."""
    digest: str = ""
    """`KEY_ID:HASH` of the real value, if `value` hides some of it. The key is stored apart, and only on masters."""

    def hides_change_from(self, old: AppliedValue) -> bool:
        """Whether the real values differ. That is unknown, and so False, unless both digests have the same key."""
        return self.digest != old.digest and self.digest.partition(":")[0] == old.digest.partition(":")[0]


SettingsByScope = dict[str, dict[str, AppliedValue]]
"""For each scope of `inventory/applied.py`, the keys that do not have their built-in default.

A scope is missing if it was never applied, or does not concern the host. A key that a later release adds is missing
too, and so counts as unchanged while it has its default.
"""


class AppliedSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The content of a host's `settings.json`."""

    format: Literal[1] = 1
    time: str = ""
    scopes: SettingsByScope = {}


@frozen(kw_only=True)
class SettingChange:
    """A key whose value differs in the same way on some hosts. A role has a key such as `roles.ingress`."""

    key: str
    old: Any
    new: Any
    is_line_gone: bool
    caution: str
    hosts: tuple[str, ...] = ()
    is_everywhere: bool = False
    """Whether these are all the hosts that the key concerns."""

    @property
    def is_hidden(self) -> bool:
        """Whether only a secret part of the value has changed."""
        return bool(self.old == self.new)


def parse_applied_settings(text: str) -> AppliedSettings:
    """Return the settings in a host's file. A damaged file, or one of a later format, has none."""
    try:
        return msgspec.json.decode(text, type=AppliedSettings)
    except msgspec.DecodeError:
        return AppliedSettings()
