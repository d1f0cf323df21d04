"""The inventory's section `names`: DNS names and virtual IP addresses (VIPs) with which tasks find each other.

Each field is a key of that section. `setting(...)` gives its default, the kind of its value, and its description.
"""

from __future__ import annotations

from mesosctl.settings import formats as form
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Names:
    """The section `names`."""

    enabled: bool = setting(False, BOOLEAN, "Run unbound and HAProxy on every agent.")
    network: str = setting(
        "198.19.240.0/20",
        form.HOST_NETWORK,
        "Addresses for the resolver and the VIPs. They never leave a host, and hide others in this network.",
    )
    """The default is from the range for benchmarks (RFC 2544), which is not routed. The upper half is for VIPs."""
    data_dir: str = setting(
        "/var/lib/mesos-names", form.DIRECTORY, "Directory of the last names, which are served until Marathon answers."
    )
