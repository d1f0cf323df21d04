"""Searches a log for every secret of a cluster, in plain text and encoded.

    assert_no_secret(log, state_folder, "the proxy's password")
    python -m tests.helpers.leaks STATE_FOLDER LOG… --secret PASSWORD

The state folder is the cluster's own, below MESOSCTL_STATE. Secrets that it does not hold are given by the caller.
"""

from __future__ import annotations

import argparse
import base64
import html
import json
import re
import shlex
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from urllib.parse import quote, quote_plus

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from mesosctl.model.state import ClusterState, read_lines_or_empty
from mesosctl.model.vault import METRICS, NAMES, Vault, agent_principal
from mesosctl.security import vault

LINE_BREAK = re.compile(r"\\+[nr]|[\r\n]")
"""Also one that is escaped. `base64` and `xxd` break their lines, perhaps in the middle of a secret."""


def assert_no_secret(log: str, state_folder: Path, *given: str) -> None:
    secrets = secrets_of(state_folder, *given)
    assert secrets, f"there is no secret to search for in {state_folder}"
    assert leaks(log, secrets) == []


def leaks(log: str, secrets: Mapping[str, str]) -> list[str]:
    """The names of the secrets that the log contains, each with its encoding."""
    unbroken = LINE_BREAK.sub("", log)
    found = (
        f"{name} ({encoding})"
        for name, secret in secrets.items()
        for encoding, text in _encodings(secret)
        if text in log or text in unbroken
    )
    return list(dict.fromkeys(found))


def secrets_of(state_folder: Path, *given: str) -> dict[str, str]:
    """The secrets in a cluster's state folder and the given ones, by a name that can be shown."""
    state = ClusterState(state_folder)
    secrets = {f"given secret {number}": secret for number, secret in enumerate(given, 1)}
    secrets |= {
        f"key {number} of apps' secrets": key for number, key in enumerate(read_lines_or_empty(state.secret_keys), 1)
    }
    for path in (state.operator_key, state.node_key):
        if path.exists():
            secrets |= _private_lines(path.name, path.read_text())
    if stored := vault.read(state):
        secrets |= _of_vault(stored)
    return secrets


def _of_vault(stored: Vault) -> dict[str, str]:
    secrets = {"password of the keystores": stored.keystore}
    agents = [agent_principal(holder.rpartition("@")[2]) for holder in stored.holders]

    for index, generation in enumerate(stored.generations):
        passwords = {**generation.passwords, "ZooKeeper": generation.zookeeper, "seed": generation.seed}
        for principal in (METRICS, NAMES, *agents, *stored.holders):
            passwords[principal] = stored.derive_passwords(principal)[index]
        secrets |= {f"password of {name}, generation {index}": password for name, password in passwords.items()}
        if generation.authority.key:
            secrets |= _private_lines(f"authority {index}", generation.authority.key)

    for holder, certified in stored.hosts.items():
        secrets |= _private_lines(holder, certified.identity.key)
        if certified.keystore:
            secrets[f"keystore of {holder}"] = certified.keystore[len(certified.keystore) // 2 :][:40]
    return secrets


def _private_lines(holder: str, pem: str) -> dict[str, str]:
    """The lines of a key that have a part of its private number. The others also occur in its public half."""
    if "OPENSSH" in pem:
        key = serialization.load_ssh_private_key(pem.encode(), None)
    else:
        key = serialization.load_pem_private_key(pem.encode(), None)
    is_curve = isinstance(key, ec.EllipticCurvePrivateKey)
    private = key.private_numbers().private_value.to_bytes(32) if is_curve else key.private_bytes_raw()

    lines = pem.strip().splitlines()[1:-1]
    start = base64.b64decode("".join(lines)).index(private)
    first, last = (offset * 4 // 3 // len(lines[0]) for offset in (start, start + len(private) - 1))
    return {f"private key of {holder}, line {index + 1}": lines[index] for index in range(first, last + 1)}


def _encodings(secret: str) -> Iterator[tuple[str, str]]:
    """The secret as files spell it, and each spelling as a transport may encode the file."""
    spellings = {
        secret: "plain",
        quote(secret, safe=""): "URL-quoted",
        quote_plus(secret): "URL-quoted",
        json.dumps(secret)[1:-1]: "JSON-escaped",
        json.dumps(json.dumps(secret)[1:-1])[1:-1]: "JSON-escaped twice",
        repr(secret.encode())[2:-1]: "Python's bytes",
        html.escape(secret): "XML-escaped",
        shlex.quote(secret): "shell-quoted",
    } | {secret: "plain"}
    for text, spelling in spellings.items():
        data = text.encode()
        yield spelling, text
        yield f"{spelling}, hex", data.hex()
        yield f"{spelling}, hex", data.hex().upper()
        for offset in range(3):
            yield f"{spelling}, base64", _base64_at(offset, data)


def _base64_at(offset: int, data: bytes) -> str:
    """The characters that depend only on the data, if `offset` other bytes precede them."""
    encoded = base64.b64encode(bytes(offset) + data).decode()
    return encoded[(offset * 8 + 5) // 6 : (offset + len(data)) * 8 // 6]


def main() -> int:
    parser = argparse.ArgumentParser(description="Search logs for every secret of a cluster.")
    parser.add_argument("state_folder", type=Path)
    parser.add_argument("logs", type=Path, nargs="+")
    parser.add_argument("--secret", action="append", default=[], help="one that the state folder does not hold")
    arguments = parser.parse_args()

    secrets = secrets_of(arguments.state_folder, *arguments.secret)
    found = [f"{log}: {leak}" for log in arguments.logs for leak in leaks(log.read_text(errors="replace"), secrets)]
    print(*found, f"{len(secrets)} secrets, {len(arguments.logs)} logs, {len(found)} leaks", sep="\n")
    return 1 if found or not secrets else 0


if __name__ == "__main__":
    sys.exit(main())
