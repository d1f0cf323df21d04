"""Checks the inventory's `browser_certificate`. Its dates are left to a safety check, which knows whether it is new."""

from __future__ import annotations

from mesosctl.inventory.server_certificates import check_certificate_file
from mesosctl.model import DeclaredCluster, Role, Secret
from mesosctl.model.browser_names import select_browser_hosts
from mesosctl.security.certificates import read_dns_names
from mesosctl.settings.reader import SettingsReader
from mesosctl.support.text import host_list, printable

_KEY = ("browser_certificate",)


def check_browser_certificate(cluster: DeclaredCluster, file: Secret, reader: SettingsReader) -> None:
    if not cluster.secure:
        expected = "no such key until you have run `mesosctl secure`"
        message = "`browser_certificate` needs a secured cluster"
        reader.report_at_path(_KEY, message, involved=(("secure",),), expected=expected)
    elif not cluster.with_role(Role.MARATHON):
        reader.report_at_path(_KEY, "only Marathon presents this certificate, but no host has the role marathon")
    elif check_certificate_file(file, _KEY, reader):
        names = read_dns_names(file.reveal())
        if not select_browser_hosts(cluster, names):
            reader.report_at_path(
                _KEY,
                f"{file.reference} covers no name of `browser_hosts`, apart from any that the cluster uses itself; "
                f"its subjectAltName has {printable(host_list(names, 80)) if names else 'no DNS name'}",
                involved=(("browser_hosts",),),
                expected="a DNS name that is in the certificate and in `browser_hosts`, and is not a host's own name",
            )
