"""Facts about the cluster's files that a host stores: the cluster record, passwords and certificates.

`facts/record.sh` prints these files, `read` parses its output, and `mesosctl.tasks.record` evaluates the result.
"""

import re
from dataclasses import field

from mesosctl.facts.answer import PrintedValues
from mesosctl.model.applied_settings import AppliedSettings, parse_applied_settings
from mesosctl.model.record import Record, parse_record
from mesosctl.model.vault import InstalledCertificates
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class RecordFacts:
    copy: Record | None = None
    """The host's copy of the cluster record. Only servers have one."""
    baseline: str = ""
    """A server's JSON of what worked before a change that has not passed its check yet."""
    settings: AppliedSettings = field(default_factory=AppliedSettings)
    """The settings of the last successful run on the host."""
    digest_key: str = field(default="", repr=False)
    """A master's copy of the key for the digests in all hosts' `settings`."""
    metrics_days: int = 0
    """How long the host's Prometheus keeps metrics, or 0."""
    passwords: str = field(default="", repr=False)
    """A master's copy of the cluster's generated secrets. The private keys are not part of it."""
    held: InstalledCertificates = field(default_factory=InstalledCertificates)
    """The certificates and keys that are installed on the host."""
    lost_hosts: tuple[str, ...] = ()
    """The addresses of hosts that were given up as lost. This host has blackhole routes to them, so they cannot
    rejoin.
    """


def read(answer: PrintedValues) -> RecordFacts:
    """Parse the output of `facts/record.sh`."""

    def get_file_text(key: str) -> str:
        """Return the content of the files that the script printed under a key. The script prints `|` for each line
        end.
        """
        return "".join(answer.all(key)).replace("|", "\n")

    service_pems = tuple(filter(None, map(get_file_text, ("pem_exporter", "pem_zookeeper", "pem_mesos"))))
    return RecordFacts(
        copy=parse_record(answer.first("record")),
        baseline=answer.first("baseline"),
        settings=parse_applied_settings(answer.first("settings")),
        digest_key=get_file_text("digest_key").strip(),
        metrics_days=int(days) if (days := answer.first("metrics_days")).isdecimal() else 0,
        passwords=get_file_text("passwords").strip(),
        held=InstalledCertificates(
            own=service_pems, ingress=get_file_text("pem_ingress"), keystore=answer.first("keystore")
        ),
        lost_hosts=tuple(re.findall(r"route replace blackhole (\S+)", get_file_text("lost_hosts"))),
    )
