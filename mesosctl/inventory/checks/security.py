"""Checks the credentials and the options of `hardening`."""

from mesosctl.errors import Severity
from mesosctl.inventory.checks.flags import collect_agent_flags
from mesosctl.inventory.defaults import LONGEST_TASK_USER
from mesosctl.model import DeclaredCluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.vault import OPERATOR
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import SettingsReader


def check_zookeeper_credentials(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    credentials = cluster.zookeeper.credentials
    if credentials is None:
        return
    for key, value in (("username", credentials.username), ("password", credentials.password.value or "")):
        if any(character in "@/:" for character in value):
            reader.report_at_path(
                ("zookeeper", "credentials", key),
                f"the {key} cannot be written in a zk:// URL",
                expected="none of the characters `@`, `/` and `:`",
            )


def check_marathon_principal(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if a flag makes Marathon log in to Mesos as one principal, but with the secret of another principal.

    A principal is a login name. `mesosctl init` writes the flag `mesos_authentication_principal` into the inventory.
    The operator may later choose another principal in `mesos.authentication.marathon`, and forget to change the flag.
    """
    flag, authentication = "mesos_authentication_principal", cluster.mesos.authentication
    principal = cluster.marathon.flags.get(flag)
    has_own_secret = any(name.startswith("mesos_authentication_secret") for name in cluster.marathon.flags)
    if not authentication or not authentication.marathon or has_own_secret:
        return

    if principal not in (None, authentication.marathon):
        message = f"Marathon would log in as `{principal}` with the secret of `{authentication.marathon}`"
        expected = "the principal of mesos.authentication.marathon, or no such flag"
        reader.report_at_path(("marathon", "flags", flag), message, expected=expected, severity=Severity.WARNING)


def check_group_users(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `group_users` if `task_user` is missing or too long.

    `group_users` gives each top-level group of apps a Unix account with the name TASK_USER-GROUP, and the length of
    such names is limited.
    """
    if cluster.hardening.group_users and not 0 < len(cluster.hardening.task_user or "") <= LONGEST_TASK_USER:
        expected = f"a hardening.task_user of at most {LONGEST_TASK_USER} characters"
        reader.report_at_path(("hardening", "group_users"), "the accounts are named after task_user", expected=expected)


def check_task_separation(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `hardening` options that cannot work without a `task_user`, or without the bundled runtime."""
    hardening = cluster.hardening
    if hardening.no_new_privileges and not hardening.task_user:
        message = "tasks run as root, which has all privileges"
        reader.report_at_path(("hardening", "no_new_privileges"), message, expected="a hardening.task_user")
    for key in ("no_new_privileges", "private_directories", "private_images"):
        if getattr(hardening, key) and not cluster.can(Capability.TASK_SEPARATION):
            reader.report_at_path(
                ("hardening", key), f"`{key}` needs the bundled runtime", involved=(("distribution",),)
            )


def check_registry_logins(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `docker.logins`, the credentials for Docker registries, if they would be exposed or overridden."""
    if cluster.docker.logins and not cluster.can(Capability.REGISTRY_LOGINS):
        message = "other distributions of Mesos show these logins among the agents' flags"
        reader.report_at_path(("docker", "logins"), message, expected="the bundled runtime")
    elif cluster.docker.logins and any("docker_config" in flags for flags in collect_agent_flags(cluster).values()):
        message = "the agents' flag docker_config would replace these logins"
        reader.report_at_path(("docker", "logins"), message, expected="only one of the two")


def check_authentication(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Check `mesos.authentication` and the settings that refer to its principals.

    Each principal that is named must have a credential, and no secret may contain a quotation mark or a backslash. If
    frameworks must authenticate, Marathon needs a credential. If operators must authenticate, there must be a
    credential for an operator.
    """
    authentication = cluster.mesos.authentication
    principals = authentication.credentials if authentication else {}
    # With `secure: true`, mesosctl generates the credentials. If an earlier error has prevented that, `authentication`
    # is None, and we cannot tell which principals will exist.
    are_principals_known = authentication or not cluster.secure
    for admin in cluster.hardening.admin_credentials or ():
        if admin not in principals and are_principals_known:
            reader.report_at_path(
                ("hardening", "admin_credentials"),
                f"there is no credential for `{admin}`",
                expected="a principal of mesos.authentication.credentials",
                suggestion=find_closest_match(admin, principals),
            )

    if not authentication:
        return
    section = ("mesos", "authentication")
    for principal, secret in authentication.credentials.items():
        if any(character in '"\\' for character in secret.value or ""):
            message = f"the secret of `{principal}` has a quotation mark or a backslash"
            reader.report_at_path((*section, "credentials", principal), message)

    for key, named_principal in (("agents", authentication.agents), ("marathon", authentication.marathon)):
        if named_principal and named_principal not in authentication.credentials:
            near = find_closest_match(named_principal, authentication.credentials)
            expected = "a principal of mesos.authentication.credentials"
            reader.report_at_path(
                (*section, key), f"there is no credential for `{named_principal}`", expected=expected, suggestion=near
            )

    if authentication.frameworks and not authentication.marathon and cluster.with_role(Role.MARATHON):
        message = "frameworks need a credential, but none is set for Marathon"
        reader.report_at_path(
            section, message, involved=((*section, "marathon"), (*section, "frameworks")), expected="marathon: …"
        )

    operator_principals = authentication.credentials.keys() - {authentication.agents, authentication.marathon}
    if authentication.operators != "none" and not operator_principals:
        message = "operators need a credential, but only those of agents and Marathon are defined"
        involved = ((*section, "operators"), (*section, "credentials"))
        reader.report_at_path(
            (*section, "credentials"), message, involved=involved, expected="a principal for operators"
        )


def check_own_protection(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Refuse passwords or certificates of the operator's own that leave a gap, unless the inventory chooses the gap."""
    if cluster.secure:
        return
    keep = "or `null` to allow that. On a running cluster, upgrade with `null`, and then change it with `bootstrap`"
    if cluster.mesos.authentication and "mesos.authentication.agents" not in cluster.origins.stated:
        message = "without `agents`, any machine can register as an agent, and gets tasks with their secrets"
        reader.refuse_at_path(("mesos", "authentication"), message, expected=f"`agents` with a principal, {keep}")
    if cluster.mesos.tls and "mesos.tls.ca" not in cluster.origins.stated:
        message = "without `ca`, servers are not verified, so any machine can pose as one"
        reader.refuse_at_path(("mesos", "tls"), message, expected=f"`ca` with the file of your CA, {keep}")


def check_operator_password(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if a secured cluster has its own password of `operator` for Mesos, but the generated one for Marathon.

    Marathon does not adopt the password for Mesos, because clients of Marathon may rely on the generated one.
    """
    authentication = cluster.mesos.authentication
    if not (cluster.vault and authentication and cluster.with_role(Role.MARATHON)):
        return

    generated_password = cluster.vault.passwords[OPERATOR]
    mesos_uses_generated = authentication.credentials[OPERATOR].value == generated_password
    marathon_uses_generated = cluster.marathon.flags.get("http_credentials") == f"{OPERATOR}:{generated_password}"
    if marathon_uses_generated and not mesos_uses_generated:
        reader.report_at_path(
            ("mesos", "authentication", "credentials", OPERATOR),
            f"this password of `{OPERATOR}` applies only to Mesos; Marathon keeps the generated password",
            involved=(("marathon", "flags", "http_credentials"),),
            severity=Severity.WARNING,
            expected="marathon.flags.http_credentials too (see `mesosctl explain "
            "docs/reference/servers.md#choose-my-own-admin-password`)",
        )
