"""`python -m tests.cluster.short_certificates END ARGUMENT…` is mesosctl, but it renews no certificate, and those that
it makes end at END, in seconds since the epoch."""

from __future__ import annotations

import sys
import time
from datetime import timedelta

from mesosctl import cli
from mesosctl.security import certificates, vault

if __name__ == "__main__":
    certificates.HOST_CERTIFICATE_LIFETIME = timedelta(seconds=float(sys.argv[1]) - time.time())
    vault.RENEW_BEFORE_EXPIRY = timedelta(0)
    cli.main(sys.argv[2:])
