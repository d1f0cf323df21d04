"""Prints the output of `mesosctl keys show`: the cluster's SSH keys, and where on the hosts each key is authorized.

The hosts have already been searched, and the result is a `KeyList`. Each key in it has a list of `places`. A place is a
line with that key in the authorized_keys file of one account on one host. mesosctl writes its own lines between marker
comments, and calls such a group of lines a block.
"""

from collections.abc import Iterator, Sequence

from mesosctl.cli.screen import Fields, echo
from mesosctl.inspection.ssh_keys import KeyList, KeyOccurrence, ListedKey, Section
from mesosctl.support.text import host_list, list_some
lazy from mesosctl.transport.trust.host_keys import parse_key

HOST_LIST_WIDTH = 60
"""The most characters that a list of host names may take in a line."""


def show_keys(listing: KeyList) -> None:
    """Print each key with its fingerprint, its file, its public key and its places."""
    for key in listing.keys:
        # A key that has not been created yet is listed without a public key.
        if not key.public:
            continue
        echo(f"{key.kind}: {_compute_fingerprint(key)}{' (revoked)' if key.is_revoked else ''}")
        if key.file:
            echo(f"  {key.file}")
        echo(f"  {key.public}")
        for line in _describe_places(key.places):
            echo(f"  {line}")


def build_document(listing: KeyList) -> list[Fields]:
    """Return the keys for the JSON or YAML output."""
    unchecked = sorted({*listing.search.failures, *listing.search.unsearched})
    return [
        {
            "key": key.kind,
            "file": str(key.file or ""),
            "public": key.public,
            "fingerprint": _compute_fingerprint(key),
            "revoked": key.is_revoked,
            "places": [_build_place_document(place) for place in key.places],
            "unchecked_hosts": unchecked,
        }
        for key in listing.keys
    ]


def list_warnings(listing: KeyList, cluster_name: str) -> Iterator[str]:
    """Yield a message for each reason why the list of keys is empty or may be incomplete."""
    if not any(key.public for key in listing.keys):
        yield f"{cluster_name} has no keys yet; create them with: mesosctl keys push"

    search = listing.search
    for cause in dict.fromkeys(failure.cause for failure in search.failures.values()):
        hosts = [host for host, failure in search.failures.items() if failure.cause == cause]
        yield f"warning: the keys on {host_list(hosts, HOST_LIST_WIDTH)} are not listed: {cause}"
    for host, accounts in search.unsearched.items():
        yield f"warning: the keys of {list_some(accounts, 'accounts')} on {host} could not be read"
    if search.commands:
        hosts_text = host_list(search.commands, HOST_LIST_WIDTH)
        yield f"note: on {hosts_text}, sshd also gets keys from its AuthorizedKeysCommand; those are not listed"


def _describe_places(places: Sequence[KeyOccurrence]) -> Iterator[str]:
    """Yield a line for each account and file that contains the key, with a list of the hosts concerned."""
    hosts_by_place: dict[tuple[str, str], list[str]] = {}
    for place in places:
        file = place.file
        if place.section is Section.OUTSIDE:
            file += ", outside mesosctl's blocks"
        if not place.is_accepted:
            file += ", which sshd does not read"
        hosts_by_place.setdefault((place.account, file), []).append(place.host)

    for (account, file), hosts in hosts_by_place.items():
        yield f"for {account} on {host_list(dict.fromkeys(hosts), HOST_LIST_WIDTH)}: {file}"


def _build_place_document(place: KeyOccurrence) -> Fields:
    return {
        "host": place.host,
        "account": place.account,
        "file": place.file,
        "section": str(place.section),
        "accepted": place.is_accepted,
    }


def _compute_fingerprint(key: ListedKey) -> str:
    parsed = parse_key(key.public, key.kind)
    return parsed.fingerprint if parsed else ""
