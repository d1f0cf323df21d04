"""Builds the command line of the `ssh` process that holds mesosctl's connection to one server.

`ssh` reads the operator's configuration as usual, so that Kerberos, smart cards and the site's algorithms work as they
do on the command line. Options override whatever would change the route, weaken the check of the host key, or give the
server more than a login, such as a forwarded agent.
"""

import subprocess
from pathlib import Path

from paramiko import AgentKey

from mesosctl.transport.algorithms import CERTIFICATE_SUFFIX, RSA, RSA_SIGNATURES
from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.logins.login import INTERACTIVE, PASSWORD, PUBLIC_KEY, LoginAttempt
from mesosctl.transport.logins.prompts import MAX_ATTEMPTS
from mesosctl.transport.sockets import APPROVAL_SECONDS, PING_AFTER_SECONDS, STALL_SECONDS
from mesosctl.transport.trust.host_keys import StoredKeys

# The names of the files in a connection's private folder.
CONTROL_SOCKET = "control"
KNOWN_HOSTS = "known_hosts"
LOG = "log"

FIXED_OPTIONS = (
    # Older versions of OpenSSH do not know all of these options, and do not need them either.
    "IgnoreUnknown=*",
    # The connection is on standard input and output; see `relay`.
    "ProxyCommand=-",
    "ProxyUseFdpass=no",
    "ControlMaster=yes",
    "ControlPersist=no",
    "ForkAfterAuthentication=no",
    "StdinNull=no",
    # The only trusted host key is the one in our own file.
    "StrictHostKeyChecking=yes",
    "GlobalKnownHostsFile=/dev/null",
    "KnownHostsCommand=none",
    "NoHostAuthenticationForLocalhost=no",
    "VerifyHostKeyDNS=no",
    "UpdateHostKeys=no",
    "CheckHostIP=no",
    "GSSAPIKeyExchange=no",
    # The server gets nothing but sessions and tunnels.
    "ClearAllForwardings=yes",
    "ForwardAgent=no",
    "ForwardX11=no",
    "Tunnel=no",
    "PermitLocalCommand=no",
    "RemoteCommand=none",
    "RequestTTY=no",
    # mesosctl answers the prompts, and reads the progress of the login from the log.
    "BatchMode=no",
    f"NumberOfPasswordPrompts={MAX_ATTEMPTS}",
    "LogLevel=DEBUG1",
    # mesosctl enforces its own, shorter limit.
    f"ConnectTimeout={APPROVAL_SECONDS:.0f}",
)
HOST_KEY_ALGORITHMS = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    *RSA_SIGNATURES,
)
SETTINGS_OF_RESTRICTED_LOGINS = (
    "ciphers",
    "kexalgorithms",
    "macs",
    "pubkeyacceptedalgorithms",
    "pubkeyacceptedkeytypes",
    "gssapiauthentication",
    "gssapidelegatecredentials",
    "gssapiserveridentity",
    "securitykeyprovider",
)
"""What a login that tests certain credentials takes from the operator's configuration."""


def get_host_key_alias(endpoint: SshEndpoint) -> str:
    """Return the name under which `ssh` looks for the server in our known_hosts file."""
    return endpoint.address.lower()


def build_command(attempt: LoginAttempt, folder: Path) -> list[str]:
    """Return the command that logs in and then serves the control socket in `folder`."""
    endpoint = attempt.endpoint
    options = [
        *FIXED_OPTIONS,
        f"HostName={_escape_tokens(endpoint.address)}",
        f"HostKeyAlias={get_host_key_alias(endpoint)}",
        f"HostKeyAlgorithms={','.join(_order_host_key_algorithms(attempt.stored_keys))}",
        _format_path_option("UserKnownHostsFile", folder / KNOWN_HOSTS),
        _format_path_option("ControlPath", folder / CONTROL_SOCKET),
        f"ServerAliveInterval={max(1, round(PING_AFTER_SECONDS))}",
        f"ServerAliveCountMax={max(1, round(STALL_SECONDS / PING_AFTER_SECONDS) - 1)}",
        *(_format_path_option("IdentityFile", path) for path in attempt.keyring.list_key_files(endpoint)),
    ]
    if attempt.uses_only_key_files:
        options.append("IdentitiesOnly=yes")
    if attempt.history.are_keys_exhausted:
        options.append("PubkeyAuthentication=no")
    if not attempt.stored_keys.keys and not attempt.stored_keys.authorities:
        # A scan of host keys goes through bastions that are not trusted yet.
        options.append("GSSAPIDelegateCredentials=no")

    config_file = endpoint.config_file
    if attempt.keyring.is_restricted(endpoint):
        # Keys in the configuration add to those on the command line, so `ssh` must not read it.
        options += _list_restricted_options(attempt, folder)
        config_file = Path("/dev/null")

    words = ["ssh", "-N", "-E", str(folder / LOG), *(word for option in options for word in ("-o", option))]
    return [*words, *_format_destination(endpoint, config_file)]


def read_settings(endpoint: SshEndpoint, *, states_user_and_port: bool = True) -> dict[str, str]:
    """Return what `ssh -G` prints for a server, or nothing if it fails."""
    destination = _format_destination(endpoint, endpoint.config_file, states_user_and_port=states_user_and_port)
    try:
        result = subprocess.run(
            ["ssh", "-G", *destination],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=STALL_SECONDS,
            check=True,
        )
    except OSError, subprocess.SubprocessError:
        return {}
    return {name: value for name, _, value in (line.partition(" ") for line in result.stdout.splitlines())}


def _format_destination(
    endpoint: SshEndpoint, config_file: Path | None, *, states_user_and_port: bool = True
) -> list[str]:
    words = ["-F", str(config_file)] if config_file else []
    if states_user_and_port:
        words += ["-l", endpoint.user, "-p", str(endpoint.port)]
    return [*words, "--", endpoint.destination or endpoint.address]


def _list_restricted_options(attempt: LoginAttempt, folder: Path) -> list[str]:
    """Return the options with which `ssh` offers exactly the credentials of a restricted keyring."""
    endpoint, keyring = attempt.endpoint, attempt.keyring
    settings = read_settings(endpoint)
    options = [f"{name}={settings[name]}" for name in SETTINGS_OF_RESTRICTED_LOGINS if name in settings]
    # Without any IdentityFile, `ssh` would offer its default keys.
    options += ["IdentitiesOnly=yes", _format_path_option("IdentityFile", folder / "no-default-keys")]
    if keyring.requires_key(endpoint):
        return [*options, "IdentityAgent=none", f"PreferredAuthentications={PUBLIC_KEY},{INTERACTIVE},{PASSWORD}"]

    if endpoint.agent is not None:
        options.append(_format_path_option("IdentityAgent", endpoint.agent))
    if endpoint.pkcs11_provider:
        options.append(f'PKCS11Provider="{endpoint.pkcs11_provider}"')
    options += [_format_path_option("CertificateFile", path) for path in endpoint.certificates]

    # With IdentitiesOnly, `ssh` uses a key in the agent only if a file has its public half.
    for number, candidate in enumerate(keyring.iter_candidates(endpoint, [])):
        if isinstance(candidate.key, AgentKey):
            public_file = folder / f"agent-key-{number}.pub"
            public_file.write_text(f"{candidate.public_text}\n")
            options.append(_format_path_option("IdentityFile", public_file))
    return options


def _order_host_key_algorithms(stored: StoredKeys) -> list[str]:
    """Return the algorithms that Paramiko offers too: those of the stored keys first, and none that uses SHA-1."""
    stored_types = {name for key in stored.keys for name in (RSA_SIGNATURES if key.type == RSA else (key.type,))}
    plain = sorted(HOST_KEY_ALGORITHMS, key=lambda name: name not in stored_types)
    certificates = [name + CERTIFICATE_SUFFIX for name in plain]
    return [*certificates, *plain] if stored.authorities else [*plain, *certificates]


def _format_path_option(name: str, path: Path) -> str:
    return f'{name}="{_escape_tokens(str(path))}"'


def _escape_tokens(text: str) -> str:
    return text.replace("%", "%%")
