"""A package source on a host itself, with an update that a test controls."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.cluster.conftest import Cluster

PACKAGE = "patch-sample"
OFFER = """set -e
mkdir -p /srv/updates/build/DEBIAN && cd /srv/updates
for version in 1 2; do
    printf '%s\\n' 'Package: {name}' "Version: $version" 'Architecture: all' 'Maintainer: test <test@example.org>' \\
        'Description: test' >build/DEBIAN/control
    dpkg-deb --build build $version.deb
    printf '#!/bin/sh\\n%s\\n' '{script}' >build/DEBIAN/postinst && chmod +x build/DEBIAN/postinst
done
dpkg -i 1.deb
dpkg-deb -f 2.deb >Packages
printf '%s\\n' 'Filename: ./2.deb' "Size: $(wc -c <2.deb)" "SHA256: $(sha256sum <2.deb | cut -c-64)" >>Packages
echo 'deb [trusted=yes] file:/srv/updates ./' >updates.list
printf '%s\\n' 'Dir::Etc::SourceList "/srv/updates/updates.list";' 'Dir::Etc::SourceParts "-";' \\
    'APT::Get::List-Cleanup "false";' >/etc/apt/apt.conf.d/99updates
"""


@contextmanager
def update_on(cluster: Cluster, *hosts: str, script: str = "true") -> Iterator[None]:
    """These hosts have exactly one update, whose installation runs the script."""
    for host in hosts:
        cluster.sh(host, OFFER.format(name=PACKAGE, script=script))
    try:
        yield
    finally:
        for host in hosts:
            cluster.sh(host, f"dpkg --purge {PACKAGE} && rm -r /srv/updates /etc/apt/apt.conf.d/99updates")


def version(cluster: Cluster, host: str) -> str:
    return cluster.sh(host, f"dpkg-query -W -f '${{Version}}' {PACKAGE}")


def started(cluster: Cluster, host: str) -> str:
    """Changes with each reboot. A container has its machine's boot id."""
    return cluster.sh(host, "cut -d ' ' -f 22 /proc/1/stat")
