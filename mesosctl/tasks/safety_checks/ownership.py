"""Keeps mesosctl from taking over files, directories or ports that belong to other software.

Each host reports its occupants (see `mesosctl.facts.ownership`). This module turns the occupants into refusals.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.ownership import ForeignDirectory, ForeignFile, ForeignListener, Occupant
from mesosctl.problems import Problem, merge_problems
from mesosctl.support.text import MAX_LISTED_NAMES, quoted_if_unprintable
from mesosctl.tasks.ports import advise_on_port_conflict

FOREIGN_IDS = {
    "zookeeper": "zookeeper-foreign",
    "mesos-master": "mesos-foreign",
    "mesos-agent": "mesos-foreign",
    "marathon": "mesos-foreign",
    "": "service-foreign",
}
"""The id of the refusal for each service. The key "" stands for all other services."""
EQUIVALENT_REFUSAL_IDS = {"zookeeper-directory": "zookeeper-foreign"}
"""Maps the id of a refusal from another module to the id that this module uses for the same files."""


def find_refusals(facts: Mapping[str, Facts], other_refusals: Iterable[Problem]) -> list[Problem]:
    """Return a refusal for each file, directory or port that belongs to another program.

    Identical refusals for several hosts are merged into one.

    `other_refusals` come from more specific checks, such as ZooKeeper's, which have already run. If such a refusal
    cannot be overridden, this function does not report the same conflict again. A second refusal would suggest
    `--accept`, which could not help.
    """
    # Pairs of (refusal id, host name).
    already_refused = {
        (EQUIVALENT_REFUSAL_IDS.get(refusal.id, refusal.id), name)
        for refusal in other_refusals
        if not refusal.may_be_accepted
        for name in refusal.hosts
    }

    problems: list[Problem] = []
    for name, host_facts in facts.items():
        for refusal in _find_conflicts_on_host(host_facts.occupants):
            if (refusal.id, name) not in already_refused:
                problems.append(replace(refusal, hosts=(name,)))
    return merge_problems(problems)


def _find_conflicts_on_host(occupants: Sequence[Occupant]) -> Iterator[Problem]:
    """Yield the refusals for one host's occupants. The caller fills in the host's name.

    A port that an unrelated program uses gets its own refusal, and so does a directory with unrelated files. The other
    occupants could be taken over by a service of mesosctl. They are collected in one refusal for each service.
    """
    taken_over: dict[str, list[str]] = {}
    for occupant in occupants:
        parts = taken_over.setdefault(occupant.service, [])
        match occupant:
            case ForeignFile():
                parts.append(occupant.path)
            case ForeignListener(is_replaceable=True):
                parts.append(f"the server on port {occupant.port} ({occupant.holder})")
            case ForeignListener():
                yield _make_port_refusal(occupant)
            case ForeignDirectory():
                if occupant.data:
                    parts.append(f"the content of {occupant.path} ({_format_names(occupant.data)})")
                if occupant.others:
                    yield _make_shared_directory_refusal(occupant)

    for service, parts in taken_over.items():
        if parts:
            yield Problem(
                _get_refusal_id(service),
                (),
                f"the service {service} would take over what mesosctl did not install: {', '.join(parts)}",
                "use another host, or remove these; to take them over, accept this: data and tasks are kept, and "
                "`mesosctl reset` restores the files",
                may_be_accepted=True,
            )


def _make_port_refusal(listener: ForeignListener) -> Problem:
    return Problem(
        "port-foreign",
        (),
        f"the service {listener.service} needs port {listener.port}, which is in use by {listener.holder}",
        f"{advise_on_port_conflict(listener.service, listener.key)}; "
        "accept this only if the two listen on different addresses",
        may_be_accepted=True,
    )


def _make_shared_directory_refusal(directory: ForeignDirectory) -> Problem:
    """Return the refusal for a service's directory that also contains unrelated files.

    mesosctl never changes the mode or owner of such a directory. So the refusal can be overridden only if the service
    can use the directory unchanged: either the service may write there, or its data is already there.
    """
    is_usable = directory.is_writable or bool(directory.data)
    fix = f"set {directory.key} to a directory of its own, such as {directory.path}/{directory.service}"
    foreign_files = _format_names(directory.others)
    return Problem(
        _get_refusal_id(directory.service),
        (),
        f"{directory.path} has files that the service {directory.service} did not write: {foreign_files}",
        f"{fix}; to share it, accept this: those files are never touched"
        if is_usable
        else f"{fix}. It cannot be shared, because the service's user may not write there",
        may_be_accepted=is_usable,
    )


def _get_refusal_id(service: str) -> str:
    return FOREIGN_IDS.get(service, FOREIGN_IDS[""])


def _format_names(names: Sequence[str]) -> str:
    """Return the first few file names for a message. A name with unprintable characters is quoted."""
    printable = [quoted_if_unprintable(name) for name in names[:MAX_LISTED_NAMES]]
    return ", ".join(printable) + (" …" if len(names) > MAX_LISTED_NAMES else "")
