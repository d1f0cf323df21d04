"""`python -m tests.cluster.short_certificates END ARGUMENT…` is mesosctl, but the certificates that it makes end at
END, in seconds since the epoch. It replaces only those of the hosts in MESOSCTL_TEST_REISSUE."""

import os
import sys
from datetime import UTC, datetime

from mesosctl import cli
from mesosctl.security import certificates, vault


def provide_short_certificate(stored, need, now):
    end = float(sys.argv[1])
    current = stored.hosts.get(need.holder)
    is_selected = need.holder in os.environ.get("MESOSCTL_TEST_REISSUE", "").split()
    if need.is_met_by(current, now) and not (is_selected and current.until > end + 1):
        return current

    until = datetime.fromtimestamp(end, UTC)
    return certificates.issue_certificate(stored.signer, need.names, now, as_client=need.is_for_server, until=until)


if __name__ == "__main__":
    vault._renew_if_due = provide_short_certificate
    cli.main(sys.argv[2:])
