"""The part of `mesosctl check` that points out SSH keys of mesosctl which bypass the site's own login.

A site that uses certificates, Kerberos or a second factor can end a person's access in one place. The operator key is a
plain key in authorized_keys that never expires, so it keeps working after that. So does the nodes' key, unless it is
restricted to starting and stopping Mesos.
"""

from mesosctl.facts import Facts
from mesosctl.inspection.check import HostView, start_scripts
from mesosctl.model import Role
from mesosctl.problems import Problem
from mesosctl.tasks.ssh import authorized_keys, policy
from mesosctl.transport import LoginMethod

CHECK = "operator-key"


def check_operator_key(view: HostView) -> Problem:
    """Return a warning if the host accepts a key of mesosctl against the site's or the cluster's policy."""
    cluster, facts = view.cluster, view.facts
    accounts = " and ".join(
        name for name in facts.ssh.operator_keys if facts.ssh.authorized_keys.get(name) != authorized_keys.NO_FILE
    )

    if not policy.uses_operator_key(cluster):
        return _check_cluster_without_key(view, accounts)
    if not accounts:
        return view.ok(CHECK, "no operator key is installed")
    if cluster.ssh_keys.operator_key:
        return view.ok(CHECK, f"an operator key logs in as {accounts}, as the inventory asks")

    if site_login := _describe_bypassed_login(facts):
        return view.warning(
            CHECK,
            f"this site uses {site_login}, but an operator key logs in as {accounts} without that. The key never "
            "expires, and still gives root access after the site has closed its owner's account",
            "set `ssh_keys.operator_key: false` and run mesosctl bootstrap, or set it to true to keep the key",
        )
    return view.ok(CHECK, f"an operator key logs in as {accounts}")


def _check_cluster_without_key(view: HostView, accounts: str) -> Problem:
    """Check a host of a cluster that should have no operator keys. `accounts` lists those that still have one."""
    cluster = view.cluster
    is_managed = cluster.ssh_keys.manages_authorized_keys

    if accounts:
        fix = "each operator runs mesosctl bootstrap to remove their own key; `mesosctl keys show` lists the keys"
        if not is_managed:
            fix = "remove mesosctl's block `operator` from authorized_keys with the tool that manages that file"
        return view.warning(
            CHECK, f"this cluster should have no operator keys, but one still logs in as {accounts}", fix
        )

    masters = cluster.with_role(Role.MASTER)
    is_unrestricted = is_managed and masters and not cluster.hardening.restrict_node_key
    if is_unrestricted and not start_scripts.find_blocking_sshd_setting(cluster, view.facts):
        return view.warning(
            CHECK,
            "this cluster has no operator keys, but the nodes' key, of which operators keep a copy, logs in as root",
            "set `hardening.restrict_node_key: true` and run mesosctl bootstrap",
        )
    return view.ok(CHECK, "this cluster has no operator keys")


def _describe_bypassed_login(facts: Facts) -> str:
    """Return the name of the site's own login that a plain key gets around on this host, or "" if there is none."""
    settings = facts.root_login.settings

    # sshd may demand a second factor after any key, or accept no keys at all.
    methods = settings.get("authenticationmethods", ())
    if (methods and {"any", "publickey"}.isdisjoint(methods)) or settings.get("pubkeyauthentication") == ("no",):
        return ""

    # A control connection alone says nothing about the site, because many people use one only for speed.
    method = facts.ssh.login_method
    if method in policy.SITE_LOGINS and method != LoginMethod.SHARED_CONNECTION:
        return policy.SITE_LOGINS[method]

    # mesosctl may have logged in with the operator key itself, so sshd's settings count too.
    if settings.get("trustedusercakeys", ("none",)) != ("none",):
        return policy.SITE_LOGINS[LoginMethod.CERTIFICATE]
    # The RHEL family turns GSSAPI on by default, but it only works on a host that has a keytab.
    if settings.get("gssapiauthentication") == ("yes",) and "keytab" in settings:
        return policy.SITE_LOGINS[LoginMethod.KERBEROS]
    return ""
