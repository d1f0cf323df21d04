"""The inventory's section `frameworks`: the schedulers that share the cluster with Marathon."""

from collections.abc import Mapping

from mesosctl.settings import formats as form
from mesosctl.settings.fields import EMPTY_MAPPING, setting
from mesosctl.settings.kinds import ListOf, MapOf, Number, Text
from mesosctl.settings.references import COPIED_SECRET
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.shared.framework_accounts import ACCOUNT_PREFIX
from mesosctl.support.frozen import frozen

# An account's name has at most 32 characters.
_NAME = Text("a name of small letters, digits, `_` and `-`, 23 at most", r"[a-z0-9][a-z0-9_-]{0,22}")
# Only top-level roles can have a quota.
_ROLE = Text("a role of letters, digits, `.`, `_` and `-`", form.WORD.pattern)


@frozen(kw_only=True)
class Framework:
    """One entry of `frameworks`. The entry's name is the framework's principal.

    Loading the inventory fills in `role` and `users`.
    """

    role: str = setting(
        "",
        _ROLE,
        "The only role with which it may register. Default: the framework's name.",
        key_default=None,
        example="batch",
    )
    limit: Mapping[str, float] = setting(
        EMPTY_MAPPING,
        MapOf(form.ATTRIBUTE, Number(0, 1e9), "a mapping of resources to amounts"),
        "The most that its tasks and reservations may take together: `cpus`, `gpus`, and `mem` and `disk` in MB.",
        example="{cpus: 8, mem: 16384}",
    )
    weight: float | None = setting(
        None,
        Number(0.001, 1000),
        "Its share when resources are scarce, relative to the 1 of other roles.",
        example="0.5",
    )
    users: tuple[str, ...] = setting(
        (),
        ListOf(form.USER, minimum=1, example="etl"),
        f"The Unix accounts as which it may run tasks. Default: {ACCOUNT_PREFIX}NAME, which mesosctl creates on the "
        "agents. It creates no other account.",
        key_default=None,
        example="[etl]",
    )
    secret: Secret | None = setting(
        None, COPIED_SECRET, "Its password. Default: a generated one.", example="env:NIGHTLY_SECRET"
    )
    """None if the secret is generated. `DeclaredCluster.get_framework_secret` returns it in both cases."""


FRAMEWORKS = MapOf(_NAME, Section(Framework), "a mapping of the frameworks' names to their settings")
