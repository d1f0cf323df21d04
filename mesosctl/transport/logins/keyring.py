"""Loads the operator's private keys and certificates, and decides in which order a server is offered them.

All logins of a transport share one `Keyring`, so that every key is loaded only once. The order is:

1. The keys that are configured for this host. The SSH agent signs for those whose files cannot be used.
2. The SSH agent's keys, the *cluster's key* (the operator key that mesosctl has generated for this cluster), and the
   user's default keys. If another host has accepted one of these keys, that key is tried first. This matters if the
   agent has many keys, because servers disconnect after six attempts.
3. The *node key*, which the masters hold for logging in to the other hosts. It is tried only when mesosctl runs on a
   master, and only if the hosts allow that key to open a shell (`may_use_node_key`).

`IdentitiesOnly` does not shorten this list, because existing inventories depend on the later keys.

Paramiko gets the loaded keys. OpenSSH loads keys by itself, so it gets a list of files.
"""

import base64
import copy
import os
import socket
import threading
import time
from collections.abc import Hashable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from paramiko import AgentKey, Message, PKey, SSHException
from paramiko.agent import AgentSSH
from paramiko.pkey import PublicBlob

from mesosctl.model import NODE_KEY, Secret
from mesosctl.support.frozen import frozen
from mesosctl.transport.algorithms import CERTIFICATE_SUFFIX
from mesosctl.transport.configuration.endpoint import DEFAULT_KEYS, SshEndpoint, SshIdentity
from mesosctl.transport.configuration.ssh_config import NO_AGENT
from mesosctl.transport.logins.key_files import (
    is_certificate_of,
    is_hardware_key,
    read_public_half,
    read_public_key_file,
)
from mesosctl.transport.logins.private_keys import EncryptedKey, UnusableKey, read_private_key
from mesosctl.transport.logins.prompts import Purpose, Question, current_prompts

DEFAULT_HARDWARE_KEYS = ("id_ed25519_sk", "id_ecdsa_sk")
"""The files in ~/.ssh in which `ssh-keygen` stores the handles of FIDO keys."""


class SharedAgent(AgentSSH):
    """A client of an SSH agent that many threads can share. It sends one request at a time."""

    def __init__(self, path: str) -> None:
        """Connect to the agent's socket, and ask for its keys. Raises OSError, SSHException."""
        self._lock = threading.Lock()
        super().__init__()
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            connection.connect(path)
            self._connect(connection)  # type: ignore[attr-defined]
        except BaseException:
            connection.close()
            raise
        for key in self.get_keys():
            if key.name.endswith(CERTIFICATE_SUFFIX):
                # Otherwise Paramiko sends the plain RSA key in place of the certificate.
                key.inner_key = None  # type: ignore[attr-defined]

    def close(self) -> None:
        self._close()  # type: ignore[attr-defined]

    def _send_message(self, msg: Message) -> tuple[int, Message]:
        with self._lock:
            answer: tuple[int, Message] = super()._send_message(msg)  # type: ignore[misc]
        return answer


@frozen()
class Candidate:
    """A key to try, and its name in messages."""

    label: str
    key: PKey

    @property
    def blob(self) -> bytes:
        """The bytes that are offered to the server: the key's certificate if it has one, or else the public key."""
        return self.key.public_blob.key_blob if self.key.public_blob else self.key.asbytes()

    @property
    def is_certificate(self) -> bool:
        return Message(self.blob).get_text().endswith(CERTIFICATE_SUFFIX)

    @property
    def public_text(self) -> str:
        """`blob` as the line of a `.pub` file."""
        return f"{Message(self.blob).get_text()} {base64.b64encode(self.blob).decode()}"

    def explain_invalid_certificate(self) -> str:
        """Return a sentence if this is a certificate that has expired or is not valid yet, and otherwise ""."""
        try:
            certificate = serialization.load_ssh_public_identity(self.public_text.encode())
        except ValueError, UnsupportedAlgorithm:
            return ""
        if not isinstance(certificate, serialization.SSHCertificate):
            return ""

        name = certificate.key_id.decode(errors="replace")
        if time.time() >= certificate.valid_before:
            return f"the certificate {name!r} expired at {_format_time(certificate.valid_before)}"
        if time.time() < certificate.valid_after:
            return f"the certificate {name!r} is not valid before {_format_time(certificate.valid_after)}"
        return ""


@frozen()
class Certificate:
    """A user certificate (PROTOCOL.certkeys of OpenSSH)."""

    path: Path
    blob: PublicBlob


class Keyring:
    """Loads the private keys that one command needs, and decides the order for offering them to a server.

    Each file is read once, however many hosts there are. All threads share one keyring.
    """

    def __init__(self, cluster_key: Path, *, may_use_node_key: bool = False) -> None:
        self._cluster_key = cluster_key
        self._may_use_node_key = may_use_node_key
        self._lock = threading.Lock()
        self._files: dict[Path, PKey | UnusableKey | None] = {}
        """The result of loading each key file: the key, the error, or None if the file does not exist."""
        self._encrypted: set[Path] = set()
        self._agents: dict[str, SharedAgent | None] = {}
        self._last_accepted_key = b""
        """The public key that a host has most recently accepted."""
        self._prompts = current_prompts()

    def load(self, identity: SshIdentity) -> PKey | None:
        """Return the key in a file, or None if the file does not exist.

        Raise UnusableKey if the file cannot be read or decrypted.
        """
        with self._lock:
            if identity.path not in self._files:
                question = Question(Purpose.PASSPHRASE, identity.path)
                typed_passphrase = self._prompts.get_accepted_answer(question, str(identity.path))
                try:
                    self._files[identity.path] = read_private_key(
                        identity.path, typed_passphrase or get_secret_value(identity.passphrase)
                    )
                except UnusableKey as error:
                    self._files[identity.path] = error
                    if isinstance(error, EncryptedKey):
                        self._encrypted.add(identity.path)
            key = self._files[identity.path]

        if isinstance(key, UnusableKey):
            raise key
        return key

    def list_encrypted_keys(self, endpoint: SshEndpoint) -> list[Path]:
        """Return the key files for this server that could not be loaded for lack of a passphrase.

        A file stays listed after another thread has unlocked it. The caller's login has not tried that key yet, so the
        caller must still retry.
        """
        if self.requires_key(endpoint):
            return []
        paths = [identity.path for identity in endpoint.identities] or _list_default_key_paths()
        return [path for path in paths if path in self._encrypted and self._is_worth_unlocking(endpoint, path)]

    def _is_worth_unlocking(self, endpoint: SshEndpoint, path: Path) -> bool:
        """Return whether a key file offers more than the agent, which may lack the key or its latest certificate."""
        return os.path.exists(f"{path}-cert.pub") or not self._find_in_agent(endpoint, path, [])

    def has_configured_key_in_agent(self, endpoint: SshEndpoint) -> bool:
        return any(self._find_in_agent(endpoint, identity.path, []) for identity in endpoint.identities)

    def would_openssh_prefer_agent(self, endpoint: SshEndpoint) -> bool:
        """Return whether `ssh` would offer the agent's keys before a configured key, because the agent lacks that."""
        paths = [identity.path for identity in endpoint.identities if os.path.exists(identity.path)]
        if not paths or self.is_restricted(endpoint) or not self._list_agent_keys(endpoint, []):
            return False
        return not all(self._find_in_agent(endpoint, path, []) for path in paths)

    def unlock(self, path: Path, passphrase: str) -> bool:
        """Decrypt a key file, and return whether the passphrase was right."""
        with self._lock:
            if isinstance(self._files[path], UnusableKey):
                try:
                    self._files[path] = read_private_key(path, passphrase)
                except UnusableKey:
                    return False
        return True

    def iter_candidates(self, endpoint: SshEndpoint, problems: list[str]) -> Iterator[Candidate]:
        """Yield the keys to offer to a server, in order.

        If a key has certificates, it is first offered with each certificate, and then without one. Problems with key
        files are appended to `problems`.
        """
        certificates = list(_read_certificates(endpoint.certificates, problems))
        host_candidates = list(self._iter_configured_keys(endpoint, problems))
        for candidate in host_candidates:
            yield from _pair_with_certificates(candidate, certificates)

        # Skip the keys that were offered above. Skip the node key too, even if the SSH agent holds it. The hosts may
        # restrict the node key to a few commands, and sshd would then accept the login but give no shell.
        node_candidates = self._load_node_key()
        excluded_keys = {candidate.key.asbytes() for candidate in (*host_candidates, *node_candidates)}
        shared = [
            candidate
            for candidate in self._iter_shared_keys(endpoint, problems)
            if candidate.key.asbytes() not in excluded_keys
        ]
        # The most recently accepted key sorts first.
        for candidate in sorted(shared, key=lambda candidate: candidate.key.asbytes() != self._last_accepted_key):
            yield from _pair_with_certificates(candidate, certificates)

        if self._may_use_node_key and endpoint.user == "root":
            yield from node_candidates

    def has_hardware_key(self, endpoint: SshEndpoint) -> bool:
        """Return whether a FIDO key file or a smart card is set up for this server. Only OpenSSH can use those."""
        return bool(endpoint.pkcs11_provider) or any(map(is_hardware_key, _list_users_key_paths(endpoint)))

    def list_key_files(self, endpoint: SshEndpoint) -> list[Path]:
        """Return the existing key files that OpenSSH should offer, in order. It finds the agent's keys by itself."""
        paths = [identity.path for identity in endpoint.identities]
        paths += [self._cluster_key, *_list_default_key_paths(), *_list_default_key_paths(DEFAULT_HARDWARE_KEYS)]
        if self._may_use_node_key and endpoint.user == "root":
            paths.append(Path("~", NODE_KEY).expanduser())
        return [path for path in dict.fromkeys(paths) if os.path.exists(path)]

    def is_restricted(self, endpoint: SshEndpoint) -> bool:
        """Return whether this login is a test of certain credentials, so that nothing else may get the user in."""
        return False

    def requires_key(self, endpoint: SshEndpoint) -> bool:
        """Return whether this login tests a key. Passwords and codes may then only follow an accepted key."""
        return False

    def identify_credentials(self, endpoint: SshEndpoint) -> Hashable:
        """Return a value that is equal for keyrings that offer this server the same keys."""
        version = None
        with suppress(OSError):
            version = self._cluster_key.stat().st_mtime_ns
        return self._cluster_key, version, self.is_restricted(endpoint)

    def remember_accepted_key(self, key: PKey) -> None:
        """Remember that a host has accepted this key, so that other hosts are offered it early."""
        self._last_accepted_key = key.asbytes()

    def close(self) -> None:
        with self._lock:
            for agent in self._agents.values():
                if agent is not None:
                    agent.close()
            self._agents.clear()

    def _iter_configured_keys(self, endpoint: SshEndpoint, problems: list[str]) -> Iterator[Candidate]:
        """Yield the keys that the inventory or the OpenSSH client configuration sets for this server."""
        for identity in endpoint.identities:
            path = identity.path
            if read_public_key_file(path):
                key, problem = None, f"the SSH agent does not have the key {path}"
            else:
                try:
                    key, problem = self.load(identity), f"the key file {path} does not exist"
                except UnusableKey as error:
                    key, problem = None, str(error)

            if key is not None:
                yield Candidate(f"key {path}", key)
            elif agent_keys := self._find_in_agent(endpoint, path, problems):
                yield from (Candidate(f"agent key {path}", agent_key) for agent_key in agent_keys)
            else:
                problems.append(problem)

    def _find_in_agent(self, endpoint: SshEndpoint, path: Path, problems: list[str]) -> list[PKey]:
        """Return the SSH agent's entries for a key file: the key itself, and its certificates."""
        agent_keys = self._list_agent_keys(endpoint, problems)
        public_key = read_public_half(path) if agent_keys else None
        if not public_key:
            return []
        return [
            key for key in agent_keys if key.asbytes() == public_key or is_certificate_of(key.asbytes(), public_key)
        ]

    def _iter_shared_keys(self, endpoint: SshEndpoint, problems: list[str]) -> Iterator[Candidate]:
        """Yield the keys that are not tied to one server: the agent's keys, the cluster's key, and the default keys."""
        for key in self._list_agent_keys(endpoint, problems):
            yield Candidate(f"agent key {getattr(key, 'comment', '') or key.get_name()}", key)
        for path in (self._cluster_key, *_list_default_key_paths()):
            try:
                loaded = self.load(SshIdentity(path, None if path == self._cluster_key else endpoint.passphrase))
            except UnusableKey as error:
                if not self._find_in_agent(endpoint, path, problems):
                    problems.append(str(error))
                continue
            if loaded is not None:
                yield Candidate(f"key {path}", loaded)

    def _load_node_key(self) -> list[Candidate]:
        """Return a list with the node key, or an empty list. Only root on a master has that key."""
        path = Path("~", NODE_KEY).expanduser()
        try:
            key = self.load(SshIdentity(path))
        except UnusableKey:
            return []
        return [Candidate(f"key {path}", key)] if key else []

    def _list_agent_keys(self, endpoint: SshEndpoint, problems: list[str]) -> tuple[PKey, ...]:
        """Return the keys of the SSH agent for this server, connecting to the agent on first use.

        An unreachable agent is added to `problems` only if ssh_config names the agent's socket. A stale SSH_AUTH_SOCK
        is not reported.
        """
        path = os.environ.get("SSH_AUTH_SOCK", "") if endpoint.agent is None else str(endpoint.agent)
        if not path or endpoint.agent == NO_AGENT:
            return ()

        with self._lock:
            if path not in self._agents:
                try:
                    self._agents[path] = SharedAgent(path)
                except SSHException, OSError:
                    self._agents[path] = None
            agent = self._agents[path]
            keys: tuple[PKey, ...] = agent.get_keys() if agent else ()

        if agent is None and endpoint.agent is not None:
            problem = f"no SSH agent answers at {path}"
            if problem not in problems:
                problems.append(problem)
        return keys


class SingleKeyKeyring(Keyring):
    """A keyring that offers hosts only the key in one file. Bastions are still offered every key."""

    def __init__(self, cluster_key: Path, key: Path) -> None:
        super().__init__(cluster_key)
        self._key = key

    def iter_candidates(self, endpoint: SshEndpoint, problems: list[str]) -> Iterator[Candidate]:
        if endpoint.bastion:
            yield from super().iter_candidates(endpoint, problems)
        elif key := self.load(SshIdentity(self._key)):
            yield Candidate(f"key {self._key}", key)

    def has_hardware_key(self, endpoint: SshEndpoint) -> bool:
        return endpoint.bastion and super().has_hardware_key(endpoint)

    def list_key_files(self, endpoint: SshEndpoint) -> list[Path]:
        return super().list_key_files(endpoint) if endpoint.bastion else [self._key]

    def is_restricted(self, endpoint: SshEndpoint) -> bool:
        return not endpoint.bastion

    def requires_key(self, endpoint: SshEndpoint) -> bool:
        return not endpoint.bastion

    def identify_credentials(self, endpoint: SshEndpoint) -> Hashable:
        return super().identify_credentials(endpoint) if endpoint.bastion else self._key


class KeyringWithoutClusterKey(Keyring):
    """A keyring that never offers the cluster's key to hosts.

    The key is left out even if it is in the agent, or is configured for a host. Bastions are still offered every key.
    """

    def iter_candidates(self, endpoint: SshEndpoint, problems: list[str]) -> Iterator[Candidate]:
        for candidate in super().iter_candidates(endpoint, problems):
            if endpoint.bastion or candidate.key.asbytes() != self._find_public_key(self._cluster_key):
                yield candidate

    def list_key_files(self, endpoint: SshEndpoint) -> list[Path]:
        paths = super().list_key_files(endpoint)
        cluster_key = self._find_public_key(self._cluster_key)
        if endpoint.bastion or cluster_key is None:
            return paths
        return [path for path in paths if self._find_public_key(path) != cluster_key]

    def is_restricted(self, endpoint: SshEndpoint) -> bool:
        return not endpoint.bastion

    def _find_public_key(self, path: Path) -> bytes | None:
        """Return the public key of a private or a public key file, or None if the file cannot be used."""
        try:
            key = None if path.suffix == ".pub" else self.load(SshIdentity(path))
        except UnusableKey:
            return None
        return key.asbytes() if key else read_public_key_file(path)


def get_secret_value(secret: Secret | None) -> str:
    """Return the value of a secret in the inventory, or "" if it is not set or has no value on this machine."""
    return (secret.value or "") if secret else ""


def _list_default_key_paths(names: Iterable[str] = DEFAULT_KEYS) -> list[Path]:
    return [Path("~/.ssh", name).expanduser() for name in names]


def _list_users_key_paths(endpoint: SshEndpoint) -> list[Path]:
    """Return the key files that are configured for a server, or else all files that `ssh` would try by default."""
    configured = [identity.path for identity in endpoint.identities]
    return configured or _list_default_key_paths((*DEFAULT_KEYS, *DEFAULT_HARDWARE_KEYS))


def _format_time(seconds: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(seconds))


def _read_certificates(paths: Iterable[Path], problems: list[str]) -> Iterator[Certificate]:
    for path in paths:
        try:
            blob = PublicBlob.from_file(str(path))
        except OSError as error:
            problems.append(f"certificate {path} cannot be read ({error.strerror})")
        except ValueError:
            problems.append(f"{path} is not a certificate")
        else:
            yield Certificate(path, blob)


def _pair_with_certificates(candidate: Candidate, certificates: Iterable[Certificate]) -> Iterator[Candidate]:
    """Yield a key with each certificate that was issued for it, and then the key alone."""
    # Paramiko sets `public_blob` if it has found a certificate next to the key file.
    adjacent_certificate = candidate.key.public_blob
    if adjacent_certificate is not None:
        yield Candidate(f"{candidate.label} with its certificate", candidate.key)
    for certificate in certificates:
        if (
            is_certificate_of(certificate.blob.key_blob, candidate.key.asbytes())
            and certificate.blob != adjacent_certificate
        ):
            yield Candidate(
                f"{candidate.label} with {certificate.path}", _copy_with_certificate(candidate.key, certificate.blob)
            )

    if adjacent_certificate is None:
        yield candidate
    else:
        yield Candidate(candidate.label, _copy_with_certificate(candidate.key, None))


def _copy_with_certificate(key: PKey, blob: PublicBlob | None) -> PKey:
    """Return a copy of the key with another certificate, or with none.

    A copy is needed because threads share the original key.
    """
    copied = AgentKey(key.agent, key.blob, key.comment) if isinstance(key, AgentKey) else copy.copy(key)
    copied.public_blob = blob
    return copied
