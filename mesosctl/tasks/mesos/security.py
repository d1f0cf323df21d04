"""Builds the files and flags for authentication, authorization and TLS of Mesos masters and agents.

Credentials are JSON files with mode 0600, in the format that "Authentication" in Apache Mesos' documentation describes.
A master gets all credentials of the inventory. An agent gets its own credential for registering with the masters, and
the credentials that its API accepts. An agent also has a key for signing its executors' tokens. That key is created on
the agent's host, and never leaves the host.

A secured cluster also has *login files*, if it runs mesosctl's own implementation of Mesos (`logins.uses_login_files`).
"""

import json
from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Authentication, Cluster, Host, Role, Secret
from mesosctl.model.distribution import Capability
from mesosctl.model.vault import AGENT, MARATHON, METRICS, OPERATOR, agent_principal
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import FileReverted, Resource
from mesosctl.support.addresses import is_address
from mesosctl.tasks.mesos import acls, logins
from mesosctl.tasks.purposes import MESOS_FILE
from mesosctl.tasks.zookeeper import tls as zookeeper_tls
from mesosctl.templates.filters import sh

READ_BY = {
    "credentials": ("mesos-master",),
    "credential": ("mesos-agent",),
    "http_credentials": ("mesos-agent",),
    "master-acls.json": ("mesos-master",),
    "acls.json": ("mesos-master", "mesos-agent"),
    "certificate.pem": ("mesos-master", "mesos-agent", "marathon"),
    "key.pem": ("mesos-master", "mesos-agent", "marathon"),
    "ca.pem": ("mesos-master", "mesos-agent", "marathon"),
}
"""For each file in the configuration directory, the services that read it when they start."""
SEEDS = "seeds.json"
"""The masters' file with the seeds. A seed is the secret that the agents' passwords are derived from.

No service reads the file. `mesosctl recover secrets` uses it to restore a lost vault.
"""
REVOKED = "revoked-certificates"
"""The file with the fingerprints of removed hosts' certificates.

mesosctl's own implementation of Mesos checks this file at every connection.
"""
SECRET_FILES = frozenset({"credentials", "credential", "http_credentials", "key.pem", SEEDS})
"""The files that hold keys or passwords."""
PUBLIC_FILES = frozenset({"ca.pem", REVOKED})
"""The files that executors must be able to read, whichever user they run as."""
DOWNGRADE = "LIBPROCESS_SSL_SUPPORT_DOWNGRADE"
"""The variable that makes a program accept plain HTTP as well as TLS, on the same port."""
EXECUTOR_KEY = "executor_key"
"""The file with an agent's key for signing executor tokens."""
CIPHERS = ":".join(
    f"ECDHE-{key}-{cipher}"
    for cipher in ("AES128-GCM-SHA256", "AES256-GCM-SHA384", "AES128-SHA")
    for key in ("ECDSA", "RSA")
)
"""The TLS ciphers for Apache Mesos.

Apache Mesos' default ciphers do not work with elliptic-curve keys, and Python's TLS clients accept none of those
ciphers.
"""


def files(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the credentials, ACLs and TLS files that a host needs, as a mapping from file name to content."""
    contents: dict[str, str] = {}

    authentication = cluster.mesos.authentication
    if authentication:
        if host.has(Role.MASTER):
            contents |= _build_master_files(cluster, authentication)
        if host.has(Role.AGENT):
            contents |= _build_agent_files(cluster, authentication, host)
        if host.roles & {Role.MASTER, Role.AGENT} and (rules := acls.render_acls(cluster)):
            contents["acls.json"] = rules

    if host.certificate and host.key:
        contents |= {"certificate.pem": host.certificate, "key.pem": host.key.reveal()}
        if cluster.mesos.tls and cluster.mesos.tls.ca:
            contents["ca.pem"] = cluster.mesos.tls.ca
        if cluster.vault and cluster.vault.revoked and logins.uses_login_files(cluster):
            contents[REVOKED] = "".join(
                f"{fingerprint}\n" for revocation in cluster.vault.revoked for fingerprint in revocation.certificates
            )
    return contents


def list_credentials(cluster: Cluster, authentication: Authentication) -> dict[str, Secret]:
    """Return the secrets that the masters accept, by principal. Those of operators come first."""
    of_frameworks = {name: cluster.get_framework_secret(name) for name in cluster.frameworks}
    return {**_select_operator_credentials(authentication), **authentication.credentials, **of_frameworks}


def _build_master_files(cluster: Cluster, authentication: Authentication) -> dict[str, str]:
    """Return a master's file of credentials and, if the cluster uses login files, the file `SEEDS`."""
    credentials = list_credentials(cluster, authentication)
    vault = cluster.vault
    if logins.agents_have_own_credentials(cluster):
        # `AGENT` is the credential that all agents used to share. It is listed in the login file instead, so that
        # mesosctl can later revoke it without restarting the masters.
        del credentials[AGENT]
    contents = {"credentials": _format_credentials_file(cluster, credentials)}
    if cluster.frameworks:
        contents["master-acls.json"] = acls.render_master_acls(cluster)

    if vault and logins.uses_login_files(cluster):
        generations = [
            {"seed": generation.seed, AGENT: generation.passwords[AGENT]} for generation in vault.generations
        ]
        contents[SEEDS] = json.dumps({"generations": generations, "revoked": vault.revoked}, indent=2) + "\n"
    return contents


def _build_agent_files(cluster: Cluster, authentication: Authentication, host: Host) -> dict[str, str]:
    """Return an agent's files: `credential` for registering with the masters, and `http_credentials` for its API."""
    principal = agent_principal(host.name)
    contents: dict[str, str] = {}
    # This host's own passwords, one for each generation. They exist only in a cluster with login files.
    passwords = cluster.vault.derive_passwords(principal) if cluster.vault and logins.uses_login_files(cluster) else ()

    # Agents can be switched from one shared credential to their own credentials.
    if logins.agents_have_own_credentials(cluster) and host.name not in cluster.shared_login.agents:
        contents["credential"] = json.dumps({"principal": principal, "secret": passwords[0]})
    elif authentication.agents:
        contents["credential"] = json.dumps(
            _make_credential_entry(authentication.agents, authentication.credentials[authentication.agents])
        )

    # The setting `operators` says which HTTP requests need a password: `none`, only changes, or `all`.
    if authentication.operators != "none":
        # If the cluster has login files, those files list the administrators. `http_credentials` then has only an
        # account for reading this agent's metrics, with a password that no other agent accepts. Without login files,
        # `http_credentials` has the administrators' credentials.
        metrics_credentials = [{"principal": METRICS, "secret": password} for password in passwords]
        contents["http_credentials"] = (
            _dump_credentials(metrics_credentials)
            if metrics_credentials
            else _format_credentials_file(cluster, logins.admins_of_agents(cluster))
        )
    return contents


def _select_operator_credentials(authentication: Authentication) -> Mapping[str, Secret]:
    """Return the credentials of people and other frameworks, leaving out the agents' and Marathon's credentials."""
    program_principals = (authentication.agents, authentication.marathon)
    return {
        principal: secret
        for principal, secret in authentication.credentials.items()
        if principal not in program_principals
    }


def find_operator_credential(cluster: Cluster) -> tuple[str, Secret] | None:
    """Return (principal, secret) of the first credential that is meant for people and tools, or None."""
    authentication = cluster.mesos.authentication
    if not authentication:
        return None
    return next(iter(_select_operator_credentials(authentication).items()), None)


def _format_credentials_file(cluster: Cluster, credentials: Mapping[str, Secret]) -> str:
    """Return the content of a file of credentials.

    During a rotation, each principal with a generated password is listed twice, with its old and its new password.
    Apache Mesos would accept only the second entry. So for Apache Mesos, the file has only the password in use.
    """
    vault = cluster.vault if cluster.can(Capability.TWO_PASSWORDS) else None
    entries = [_make_credential_entry(*credential) for credential in credentials.items()]
    generations_not_in_use = vault.generations[1:] if vault else ()
    for generation in generations_not_in_use:
        # Iterate over the names in a fixed order. A vault that was recovered from the masters may store the passwords
        # in another order, but the file must stay the same.
        passwords = ((name, generation.passwords[name]) for name in (OPERATOR, AGENT, MARATHON))
        entries += [{"principal": name, "secret": password} for name, password in passwords if name in credentials]
    return _dump_credentials(entries)


def _dump_credentials(credentials: list[dict[str, str]]) -> str:
    return json.dumps({"credentials": credentials}, indent=2) + "\n"


def _make_credential_entry(principal: str, secret: Secret) -> dict[str, str]:
    return {"principal": principal, "secret": secret.reveal()}


def master_flags(cluster: Cluster, directory: str) -> dict[str, str]:
    """Return the security flags and TLS variables of masters. `directory` is where their files are."""
    authentication = cluster.mesos.authentication
    flags = tls_variables(cluster, directory)
    if authentication:
        flags |= {"credentials": f"file://{directory}/credentials", **_common_flags(cluster, authentication, directory)}
        flags |= logins.flags(cluster, Role.MASTER)
        if cluster.frameworks:
            flags["acls"] = f"file://{directory}/master-acls.json"
        if cluster.frameworks and cluster.can(Capability.TASK_SEPARATION):
            flags["confined_frameworks"] = ",".join(sorted(cluster.frameworks))
        if authentication.agents:
            flags["authenticate_agents"] = "true"
        if authentication.frameworks:
            flags |= {
                "authenticate_frameworks": "true",
                "authenticate_http_frameworks": "true",
                "http_framework_authenticators": "basic",
            }
    return _adjust_to_security_phase(cluster, flags)


def agent_flags(cluster: Cluster, directory: str) -> dict[str, str]:
    """Return the security flags and TLS variables of agents. `directory` is where their files are."""
    authentication = cluster.mesos.authentication
    flags = tls_variables(cluster, directory)
    if authentication:
        flags |= _common_flags(cluster, authentication, directory) | logins.flags(cluster, Role.AGENT)
        if authentication.agents:
            flags["credential"] = f"file://{directory}/credential"
        if authentication.operators != "none":
            flags["http_credentials"] = f"file://{directory}/http_credentials"
            flags["jwt_secret_key"] = f"file://{directory}/{EXECUTOR_KEY}"
            if cluster.secure:
                flags["authenticate_http_executors"] = "true"
    return _adjust_to_security_phase(cluster, flags)


def _adjust_to_security_phase(cluster: Cluster, flags: dict[str, str]) -> dict[str, str]:
    """Return `flags`, adjusted to how far the cluster has been secured.

    `cluster.moving` is true while a running cluster is being switched to `secure: true`. The `authenticate_*` flags are
    then dropped, so that credentials are accepted but not yet required.

    Once the cluster is secure, JSONP is turned off, because it lets other web sites read the API's responses.
    """
    if not cluster.moving:
        return flags | ({"jsonp": "false"} if cluster.secure and cluster.can(Capability.BROWSER_PROTECTION) else {})
    return {flag: value for flag, value in flags.items() if not flag.startswith("authenticate_")}


def _common_flags(cluster: Cluster, authentication: Authentication, directory: str) -> dict[str, str]:
    """Return the flags for ACLs and HTTP authentication, which masters and agents share."""
    flags = {"acls": f"file://{directory}/acls.json"} if acls.render_acls(cluster) else {}
    if authentication.operators != "none":
        flags["authenticate_http_readwrite"] = "true"
    if authentication.operators == "all":
        flags["authenticate_http_readonly"] = "true"
    return flags


def tls_variables(cluster: Cluster, directory: str) -> dict[str, str]:
    """Return the environment variables that turn on TLS for masters, agents and Marathon; none if TLS is off."""
    tls = cluster.mesos.tls
    if not tls:
        return {}

    environment = {
        "LIBPROCESS_SSL_ENABLED": "true",
        "LIBPROCESS_SSL_CERT_FILE": f"{directory}/certificate.pem",
        "LIBPROCESS_SSL_KEY_FILE": f"{directory}/key.pem",
        **({DOWNGRADE: "true"} if cluster.moving else {}),
        **({"LIBPROCESS_SSL_CIPHERS": CIPHERS} if not cluster.can(Capability.TLS_WITHOUT_SETUP) else {}),
        **(zookeeper_tls.build_client_variables(cluster) if cluster.can(Capability.ZOOKEEPER_TLS) else {}),
    }

    if logins.uses_login_files(cluster):
        environment["LIBPROCESS_SSL_REVOKED_FILE"] = f"{directory}/{REVOKED}"
    if tls.ca:
        environment |= {"LIBPROCESS_SSL_CA_FILE": f"{directory}/ca.pem", "LIBPROCESS_SSL_VERIFY_SERVER_CERT": "true"}
        # IP addresses can be verified only if every certificate contains one. A host's certificate contains no IP
        # address if the host's address is a DNS name. Only the masters are checked here, because mesosctl gives an
        # agent a DNS name as its address only if a master also has a DNS name.
        masters = cluster.with_role(Role.MASTER)
        if masters and all(is_address(host.address) for host in masters):
            environment["LIBPROCESS_SSL_VERIFY_IPADD"] = "true"
    return environment


def build_executor_key_resource(cluster: Cluster, host: Host, directory: str, facts: Facts) -> Resource:
    """Return the shell commands that create an agent's key for signing executor tokens, unless the key exists.

    A change of `mesos.prefix` changes the key's path. The existing key is then copied to the new path, because running
    executors hold tokens that were signed with that key. On a host that needs no key, the result removes the key.
    """
    path = f"{directory}/{EXECUTOR_KEY}"
    authentication = cluster.mesos.authentication
    if not (authentication and authentication.operators != "none" and host.has(Role.AGENT)):
        return FileReverted(path=path)

    print_key = "head -c 48 /dev/urandom | base64 -w 0"
    current_flag = facts.mesos.agent.flags.get("jwt_secret_key", "") if facts.mesos.agent else ""
    has_moved = current_flag not in ("", f"file://{path}")
    if has_moved:
        print_key = f"{{ cat {sh(current_flag.removeprefix('file://'))} 2>/dev/null || {print_key}; }}"

    # `record` and `forget` add and delete a line in the host's manifest, which lists what mesosctl has created.
    # `ascend` deletes parent folders that have become empty. The argument `-` fills in for a number that is used only
    # to report errors.
    file, manifest_line = sh(path), sh(f"created {path}")
    return FileCommand(
        name=f"key {path}",
        purpose=MESOS_FILE,
        check=f"[ -s {file} ]",
        apply=f"record {manifest_line} && {print_key} >{file}",
        revert=f"rm -f {file} && forget - {manifest_line} && ascend - {file}",
        notify=("mesos-agent",),
    )
