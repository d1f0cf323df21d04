"""The inventory's section `names`: DNS names and virtual IP addresses (VIPs) with which tasks find each other."""

from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_changed, is_removed
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Names:
    """The section `names`."""

    enabled: bool = setting(
        False,
        BOOLEAN,
        "Give tasks DNS names and VIPs. This runs unbound and HAProxy on every agent.",
        cautions=[Caution(is_removed, "The apps' DNS names and VIPs will stop working.")],
    )
    network: str = setting(
        "198.19.240.0/20",
        form.HOST_NETWORK,
        "The network from which the DNS resolver and the VIPs get their addresses. Choose an unused one: agents "
        "cannot reach real hosts in it.",
        cautions=[Caution(is_changed, "The VIPs and the DNS resolver will get other addresses.")],
    )
    """The default is from the range for benchmarks (RFC 2544), which is not routed. The upper half is for VIPs."""
    data_dir: str = setting(
        "/var/lib/mesos-names",
        form.DIRECTORY,
        "The directory in which each agent keeps the latest DNS names, to serve them while Marathon does not answer.",
    )
