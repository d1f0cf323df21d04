"""Looks up the stored SSH host keys of hosts and bastions, and verifies the key that a server presents.

Keys come from three sources, and only the first source with a key for the server is used. First come the cluster's own
keys, which are pinned in the inventory or stored by `mesosctl hosts trust`. Then come the user's known_hosts files, and
then the system's known_hosts file and the output of a KnownHostsCommand.

A key that any source marks as `@revoked` is refused. A server without a stored key may instead present a certificate
that a `@cert-authority` has signed.
"""

import base64
import functools
import hashlib
from collections.abc import Sequence
from pathlib import Path
lazy import subprocess

from mesosctl.model import Ssh, changed_host_keys
from mesosctl.model.known_hosts import HostKeyEntry, KnownHosts
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError
from mesosctl.transport.configuration import config_warnings
from mesosctl.transport.configuration.endpoint import SshEndpoint
lazy from mesosctl.transport.trust.host_certificates import find_certificate_flaw


@frozen()
class HostKey:
    """A public SSH host key. `blob` is the decoded base64 part of `ssh-ed25519 AAAA…` (RFC 4253, 6.6)."""

    type: str
    blob: bytes
    source: str
    """The key's source, for messages: `/root/.ssh/known_hosts line 3`."""

    @property
    def file(self) -> str:
        """The known_hosts file that the key comes from, or "" if it has another source."""
        return self.source.rpartition(" line ")[0]

    certificate: bytes = b""
    """The certificate that contained the key, if the server presented a certificate."""

    @property
    def fingerprint(self) -> str:
        """The fingerprint as `ssh-keygen -l` prints it: SHA256:…"""
        digest = hashlib.sha256(self.blob).digest()
        return "SHA256:" + base64.b64encode(digest).decode().rstrip("=")

    @property
    def text(self) -> str:
        """The key as `type base64`, which is its form in known_hosts and in the inventory."""
        return f"{self.type} {base64.b64encode(self.blob).decode()}"


def parse_key(text: str, source: str) -> HostKey | None:
    """Parse `type base64 [comment]`. Returns None if it is not a key."""
    fields = text.split(None, 2)
    if len(fields) < 2:
        return None
    try:
        blob = base64.b64decode(fields[1], validate=True)
    except ValueError:
        return None

    # The blob begins with a four-byte length and the key's type. That type must match the first field of `text`.
    length = int.from_bytes(blob[:4], "big")
    if blob[4 : 4 + length] != fields[0].encode():
        return None
    return HostKey(fields[0], blob, source)


SYSTEM_KNOWN_HOSTS = Path("/etc/ssh/ssh_known_hosts")
INVENTORY = "the inventory"
"""The `HostKey.source` of keys that are pinned in the inventory."""
UNTRUSTED_KEY_CAUSES = ("host-key-unknown", "host-key-changed")
"""The causes of the errors that `verify_host_key` raises."""
PINNED_KEY_CHANGED_FIX = (
    "someone may be intercepting the connection, or the host was reinstalled: ask its owner, compare the fingerprint, "
    "then correct host_keys in the inventory"
)


@frozen()
class StoredKeys:
    """The stored host keys of one server."""

    keys: Sequence[HostKey]
    revoked: Sequence[HostKey]
    authorities: Sequence[HostKey] = ()
    """The keys of the CAs that may sign the server's certificate. Empty if the server has stored keys."""


class TrustedKeys:
    """Looks up stored host keys during one command. It reads each file only once, and all threads may share it."""

    def __init__(self, cluster_file: Path) -> None:
        self._read = functools.cache(_read_known_hosts)
        self._run = functools.cache(_run_known_hosts_command)
        self._cluster_known_hosts = self._read(cluster_file)
        self._default_files = (Path("~/.ssh/known_hosts").expanduser(), SYSTEM_KNOWN_HOSTS)

    def look_up(self, endpoint: SshEndpoint) -> StoredKeys:
        """Return the trusted and the revoked keys of a server, found by its address and port or by its HostKeyAlias.

        The trusted keys come from the first source that knows the server, and the revoked keys from all sources. If no
        source has a trusted key, the result has the CAs for the server instead.
        """
        location = (endpoint.address, endpoint.port)
        keys = _find_trusted_keys(self._cluster_known_hosts, *location)
        revoked = _find_revoked_keys(self._cluster_known_hosts, *location)
        pinned = [key for text in endpoint.host_keys if (key := parse_key(text, INVENTORY)) is not None]
        # `endpoint.host_keys` has the keys from the inventory, but also the keys from the cluster's known_hosts file.
        # If a key is in that file, use the file's entry, so that messages point to the file and not to the inventory.
        file_keys_by_blob = {key.blob: key for key in keys}
        keys = [file_keys_by_blob.get(key.blob, key) for key in pinned] or keys

        known_hosts_files = [self._read(path) for path in dict.fromkeys([*endpoint.known_hosts, *self._default_files])]
        if endpoint.known_hosts_command:
            known_hosts_files.append(self._run(endpoint.known_hosts_command, endpoint.timeout))
        # The HostKeyAlias is looked up first, always with the default SSH port.
        locations = [(endpoint.host_key_alias, Ssh().port), location] if endpoint.host_key_alias else [location]
        for name, port in locations:
            for known_hosts in known_hosts_files:
                # With hashed names, searching a file costs one hash for each line. So stop at the first source.
                keys = keys or _find_trusted_keys(known_hosts, name, port)
                revoked += _find_revoked_keys(known_hosts, name, port)
        if keys:
            return StoredKeys(keys, revoked)

        readable_files = [known_hosts for known_hosts in (self._cluster_known_hosts, *known_hosts_files) if known_hosts]
        preferred_name, preferred_port = locations[0]
        authorities = [
            key
            for known_hosts in readable_files
            for key in _parse_entries(known_hosts, known_hosts.authorities(preferred_name, preferred_port))
        ]
        # A `@revoked` line for a CA's key may list the server's name without its port. The lookup by name and port
        # above would miss that line. So add every revoked key in the files, whichever server it is listed for.
        if authorities:
            for known_hosts in readable_files:
                revoked += [key for text in known_hosts.revoked if (key := parse_key(text, str(known_hosts.path)))]
        return StoredKeys(keys, revoked, authorities)


def _read_known_hosts(path: Path) -> KnownHosts | None:
    """Parse a known_hosts file. Return None if the file cannot be read, which is treated like an empty file."""
    try:
        return KnownHosts(path)
    except OSError:
        return None


def _run_known_hosts_command(command: tuple[str, ...], timeout: float) -> KnownHosts | None:
    """Run a KnownHostsCommand, and parse its output. If the command fails, record a warning and return None."""
    try:
        result = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout,
            check=True,
        )
    except OSError, subprocess.SubprocessError:
        config_warnings.record(
            f"the KnownHostsCommand {command[0]} of your SSH configuration has failed, so its host keys were not used"
        )
        return None
    return KnownHosts(Path(command[0]), text=result.stdout)


def _find_trusted_keys(known_hosts: KnownHosts | None, name: str, port: int) -> list[HostKey]:
    return _parse_entries(known_hosts, known_hosts.trusted_entries(name, port)) if known_hosts else []


def _find_revoked_keys(known_hosts: KnownHosts | None, name: str, port: int) -> list[HostKey]:
    return _parse_entries(known_hosts, known_hosts.revoked_entries(name, port)) if known_hosts else []


def _parse_entries(known_hosts: KnownHosts, entries: Sequence[HostKeyEntry]) -> list[HostKey]:
    return [key for entry in entries if (key := parse_key(entry.key, f"{known_hosts.path} line {entry.line}"))]


def verify_host_key(endpoint: SshEndpoint, stored: StoredKeys, key: HostKey) -> None:
    """Check that the key that a server presents is among the stored keys, or is certified by a trusted CA.

    Raises TransportError otherwise. The error's cause is `host-key-changed` if the key is revoked or another key is
    stored, and `host-key-unknown` if no key is stored.
    """
    where = f"{endpoint.address} port {endpoint.port}"
    revoked = next((candidate for candidate in stored.revoked if candidate.blob == key.blob), None)
    if revoked is not None:
        raise TransportError(
            "host-key-changed",
            f"{where} presents the host key {key.type} {key.fingerprint}, which {revoked.source} marks as revoked",
            host=endpoint.host,
            fix="find out what is answering at this address before you connect to it again",
        )

    if any(known.blob == key.blob for known in stored.keys):
        return
    if stored.keys:
        known = next((stored_key for stored_key in stored.keys if stored_key.type == key.type), stored.keys[0])
        raise TransportError(
            "host-key-changed",
            f"the host key of {where} has CHANGED: it presents {key.type} {key.fingerprint}, "
            f"but {known.source} has {known.type} {known.fingerprint}",
            host=endpoint.host,
            fix=PINNED_KEY_CHANGED_FIX if known.source == INVENTORY else changed_host_keys.make_advice(endpoint.name),
        )

    certificate_remark = ""
    if stored.authorities:
        if not (flaw := _explain_missing_certification(endpoint, stored, key)):
            return
        certificate_remark = f"; {stored.authorities[0].source} lists a certificate authority for this host, but {flaw}"
    raise TransportError(
        "host-key-unknown",
        f"the host key of {where} is not known: {key.type} {key.fingerprint}{certificate_remark}",
        host=endpoint.host,
        fix="compare the fingerprint with the host's own, and store it with: mesosctl hosts trust",
    )


def _explain_missing_certification(endpoint: SshEndpoint, stored: StoredKeys, key: HostKey) -> str:
    """Return why the server's key lacks a valid certificate from a trusted CA, or "" if it has such a certificate."""
    if not key.certificate:
        return "it presents no certificate"
    authorities = {authority.blob for authority in stored.authorities}
    revoked = {revoked_key.blob for revoked_key in stored.revoked}
    reason = find_certificate_flaw(key.certificate, endpoint.host_key_alias or endpoint.address, authorities, revoked)
    return f"its certificate {reason}" if reason else ""
