"""What a host remembers of its cluster. `facts/record.sh` collects it, and `mesosctl.tasks.record` judges it."""

from __future__ import annotations

import re
from dataclasses import field

from mesosctl.facts.answer import PrintedValues
from mesosctl.model.record import Record, parse_record
from mesosctl.model.vault import Held
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class RecordFacts:
    copy: Record | None = None
    """A server's copy of the record."""
    passwords: str = field(default="", repr=False)
    """A master's copy of the vault, without private keys."""
    seeds: str = field(default="", repr=False)
    """The file in which earlier releases keep revocations on a master."""
    held: Held = field(default_factory=Held)
    lost_hosts: tuple[str, ...] = ()
    """The addresses that it does not answer."""


def read(answer: PrintedValues) -> RecordFacts:
    """The facts in a host's answer."""

    def text(key: str) -> str:
        return "".join(answer.all(key)).replace("|", "\n")

    own = tuple(filter(None, map(text, ("pem_exporter", "pem_zookeeper", "pem_mesos"))))
    return RecordFacts(
        copy=parse_record(answer.first("record")),
        passwords=text("passwords").strip(),
        seeds=text("seeds"),
        held=Held(own=own, ingress=text("pem_ingress"), keystore=answer.first("keystore")),
        lost_hosts=tuple(re.findall(r"route replace blackhole (\S+)", text("lost_hosts"))),
    )
