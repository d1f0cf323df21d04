"""Searches the authorized_keys files of all accounts on the hosts for the cluster's SSH keys, for `mesosctl keys`.

mesosctl keeps two marked blocks in those files. One block has the operators' keys. The other block has the *nodes'
key*, which the masters use to log in to the other hosts. The machine that runs mesosctl stores its own operator key,
and a copy of the nodes' key.

The search finds every key in the two blocks. Outside the blocks, it only looks for keys that have been revoked.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts.answer import PrintedValues
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model.report import HostFailure
from mesosctl.model.state import ClusterState
from mesosctl.support.frozen import frozen
from mesosctl.tasks.ssh import accounts
from mesosctl.tasks.ssh.keys import extract_key, list_revoked_keys, split_key_line

# This script is appended to `accounts.sh`, which defines `each_file`, `list_keys` and `$settings`. The first command
# prints the keys of every authorized_keys file. The second command picks AuthorizedKeysCommand from sshd's settings,
# unless it is `none`, and prints it under the key `command`. The last `sed` begins each line with `$n`, a random marker
# by which mesosctl recognizes the script's output.
_LIST_KEYS_SCRIPT = r"""{
	each_file list_keys
	printf '%s\n' "$settings" | sed -n '/ none$/d; s/^authorizedkeyscommand /command\t/p'
} | sed "s/\t/ /; s/^/$n /"
"""
"""Shell commands that print the keys, and sshd's AuthorizedKeysCommand."""


class Section(StrEnum):
    """The part of an authorized_keys file that a line is in: one of mesosctl's two blocks, or the rest."""

    OPERATOR = "operator"
    NODES = "nodes"
    OUTSIDE = "outside"
    """Outside mesosctl's blocks."""


@frozen(kw_only=True)
class KeyOccurrence:
    """One occurrence of a key: a line in an authorized_keys file on a host."""

    host: str
    account: str
    file: str
    section: Section
    line: str
    is_accepted: bool
    """Whether the key works for a login. False if sshd does not read this file for this account."""

    @property
    def key(self) -> str:
        return extract_key(self.line)


@dataclass(slots=True)
class KeySearch:
    """The result of searching the hosts: the keys in mesosctl's blocks, and the revoked keys wherever they are."""

    places: list[KeyOccurrence] = field(default_factory=list)
    """All occurrences of these keys."""
    unsearched: dict[str, list[str]] = field(default_factory=dict)
    """By host, the accounts whose files could not be read in time."""
    commands: dict[str, str] = field(default_factory=dict)
    """By host, sshd's AuthorizedKeysCommand. The keys that this program supplies cannot be searched."""
    failures: Mapping[str, HostFailure] = field(default_factory=dict)
    """The hosts that did not answer."""


@frozen(kw_only=True)
class ListedKey:
    """A key, with all its occurrences (`places`) on the hosts."""

    kind: str
    """`operator` for this machine's operator key, `nodes` for its nodes' key, and `other` for any other key."""
    public: str
    file: Path | None = None
    """The path of the private key, if this machine has it."""
    is_revoked: bool = False
    places: Sequence[KeyOccurrence] = ()


@frozen(kw_only=True)
class KeyList:
    keys: Sequence[ListedKey]
    search: KeySearch


def list_keys(run: Run) -> KeyList:
    """Return this machine's operator key and nodes' key, followed by all other keys that the search finds."""
    # Another operator may have revoked keys, and such revocations are stored only on the cluster's servers. So query
    # the hosts, and update the cluster from their answers.
    run.gather()
    revoked = list_revoked_keys(resolve_cluster(run.cluster, run.facts, refresh_only=True))
    result = search_accounts(run, revoked)

    revoked_keys = {extract_key(line) for line in revoked.splitlines()}
    occurrences_by_key: dict[str, list[KeyOccurrence]] = {}
    for occurrence in result.places:
        occurrences_by_key.setdefault(occurrence.key, []).append(occurrence)

    def make_listed_key(kind: str, public: str, file: Path | None = None) -> ListedKey:
        """Return a key with its occurrences.

        The key is removed from `occurrences_by_key`, so that it is listed only once.
        """
        key = extract_key(public)
        return ListedKey(
            kind=kind, public=public, file=file, is_revoked=key in revoked_keys, places=occurrences_by_key.pop(key, ())
        )

    keys, state = run.cluster.keys, ClusterState(run.cluster.state_dir)
    operator = make_listed_key("operator", keys.operator_public, state.operator_key)
    nodes = make_listed_key("nodes", keys.node_public, state.node_key)
    # Iterate over a copy, because `make_listed_key` removes entries.
    others = [
        make_listed_key("other", _strip_options(occurrences[0].line))
        for occurrences in list(occurrences_by_key.values())
    ]
    return KeyList(keys=[operator, nodes, *others], search=result)


def search_accounts(run: Run, revoked: str) -> KeySearch:
    """Search all accounts on the run's hosts for keys. `revoked` has one public key on each line."""
    program = accounts.build_program(revoked, is_thorough=True) + _LIST_KEYS_SCRIPT
    answers = ask(run, "keys", lambda host: program, shown=False)

    result = KeySearch(failures=run.report.failures)
    for name in (host.name for host in run.alive):
        result.places += _parse_occurrences(name, answers[name])
        if unsearched := answers[name].all("unsearched"):
            result.unsearched[name] = sorted(set(unsearched))
        if command := answers[name].first("command"):
            result.commands[name] = command
    return result


def _parse_occurrences(host: str, answer: PrintedValues) -> Iterator[KeyOccurrence]:
    """Parse lines of the form `ACCOUNT<tab>FILE<tab>IS_READ<tab>SECTION LINE`, and skip malformed lines.

    IS_READ is 0 if sshd does not read that file for that account.
    """
    for value in answer.all("key"):
        # Any user of the host can put text into an authorized_keys file, and that text will be printed on the
        # operator's terminal. So remove control characters.
        fields = [_make_printable(text) for text in value.split("\t", 3)]
        section, _, line = fields[-1].partition(" ")
        if len(fields) == 4 and section in tuple(Section):
            account, file, is_read, _ = fields
            yield KeyOccurrence(
                host=host, account=account, file=file, section=Section(section), line=line, is_accepted=is_read != "0"
            )


def _make_printable(text: str) -> str:
    return "".join(character if character.isprintable() else " " for character in text).strip()


def _strip_options(line: str) -> str:
    """Return a line of authorized_keys without the options before the key. The comment is kept."""
    _, key, comment = split_key_line(line)
    return f"{key} {comment}".strip()
