"""Checks that the entries of `frameworks` can be enforced, and that they take nothing from another principal."""

from mesosctl.model import DeclaredCluster
from mesosctl.model.vault import AGENT, MARATHON, METRICS, NAMES, OPERATOR
from mesosctl.settings.reader import SettingsReader
from mesosctl.settings.resource_names import find_intended_resource

_OVERRIDING_FLAGS = (
    *("acls", "credentials", "logins", "roles"),
    *("authenticate_frameworks", "authenticate_http_frameworks"),
)
"""The masters' flags that replace what mesosctl generates for the frameworks."""


def check_frameworks(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    _check_enforcement(cluster, reader)
    _check_principals(cluster, reader)
    _check_roles(cluster, reader)

    for name, framework in cluster.frameworks.items():
        if framework.secret and any(character in '"\\' for character in framework.secret.value or ""):
            message = f"the secret of `{name}` has a quotation mark or a backslash"
            reader.report_at_path(("frameworks", name, "secret"), message)

        for resource in framework.limit:
            if (intended := find_intended_resource(resource)) or resource == "ports":
                reader.report_at_path(
                    ("frameworks", name, "limit", resource),
                    f"`{resource}` cannot be limited",
                    expected="cpus, mem, disk, gpus, or another resource that is a number",
                    suggestion=intended,
                )


def _check_enforcement(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report settings with which a framework could register as somebody else, and so escape its limit."""
    if not cluster.secure:
        reader.report_at_path(
            ("frameworks",),
            "`frameworks` needs a secured cluster, which tells frameworks apart by their passwords",
            involved=(("secure",),),
            expected="no `secure: false`; on a running cluster, first run: mesosctl secure",
        )
    elif cluster.mesos.authentication and not cluster.mesos.authentication.frameworks:
        message = "a framework could leave out its password, and so escape what `frameworks` declares"
        reader.report_at_path(("mesos", "authentication", "frameworks"), message, expected="true")

    for flag in _OVERRIDING_FLAGS:
        value = cluster.mesos.master.flags.get(flag)
        if value is not None and value.lower() != "true":
            message = f"the flag `{flag}` would override what `frameworks` declares"
            reader.report_at_path(("mesos", "master", "flags", flag), message, expected="no such flag")


def _check_principals(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    authentication = cluster.mesos.authentication
    marathon_principal = cluster.marathon.flags.get("mesos_authentication_principal", MARATHON)
    owners = {
        **{user.name: "a user of `mesosctl user`" for user in cluster.users if user.is_active},
        **dict.fromkeys(authentication.credentials if authentication else (), "in mesos.authentication.credentials"),
        **dict.fromkeys((OPERATOR, AGENT, METRICS, NAMES), "a principal of the cluster itself"),
        **dict.fromkeys((MARATHON, marathon_principal), "Marathon's principal"),
    }
    for name in cluster.frameworks:
        if name in owners:
            reader.report_at_path(("frameworks", name), f"`{name}` is already {owners[name]}", expected="another name")


def _check_roles(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a role that has two owners, because they would share its limit, reservations and volumes."""
    # A role's limit also covers the roles below it.
    marathon_role = cluster.marathon.flags.get("mesos_role", "").partition("/")[0]
    owners = {marathon_role: "Marathon"}

    for name, framework in cluster.frameworks.items():
        if owner := owners.get(framework.role):
            path = ("frameworks", name, "role")
            message = f"the role `{framework.role}` belongs to {owner}"
            reader.report_at_path(path if reader.has_value(path) else path[:2], message, expected="a role of its own")
        owners[framework.role] = f"`{name}`"
