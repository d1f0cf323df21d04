"""The loopback tests of ingress, names and ACME, run against the programs of other Debian releases."""
