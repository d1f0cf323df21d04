"""Reads the keys of Docker's daemon.json, and gives the known ones the types that Docker requires.

Any other key is passed on as it is, because new versions of Docker add keys.
"""

from typing import Any

from mesosctl.settings import nodes
from mesosctl.settings.formats import DIRECTORY
from mesosctl.settings.json_value import ANY_JSON, JsonList, JsonObject, JsonScalar, JsonValue
from mesosctl.settings.kinds import BOOLEAN, MapOf, Text, Wrong
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import KeyPath, SettingsReader

_LIST_KEYS = """allow-nondistributable-artifacts authorization-plugins cdi-spec-dirs dns dns-opts dns-search exec-opts
    host-gateway-ips hosts insecure-registries labels node-generic-resources registry-mirrors storage-opts"""
_NUMBER_KEYS = """cpu-rt-period cpu-rt-runtime max-concurrent-downloads max-concurrent-uploads max-download-attempts mtu
    network-control-plane-mtu oom-score-adjust shutdown-timeout"""
_SWITCH_KEYS = """allow-direct-routing cri-containerd debug experimental icc init ip-forward ip-forward-no-drop ip-masq
    ip6tables iptables ipv6 live-restore no-new-privileges raw-logs selinux-enabled tls tlsverify userland-proxy"""
_TEXT_KEYS = """bip bip6 bridge cgroup-parent containerd containerd-namespace containerd-plugins-namespace
    default-cgroupns-mode default-gateway default-gateway-v6 default-ipc-mode default-runtime exec-root firewall-backend
    fixed-cidr fixed-cidr-v6 group host-gateway-ip init-path ip log-driver log-format log-level metrics-addr pidfile
    seccomp-profile storage-driver tlscacert tlscert tlskey userland-proxy-path userns-remap"""

_TEXT = JsonScalar()
_SWITCH = JsonScalar(BOOLEAN, drops_comma=True)
_NUMBER = JsonScalar(Text("a whole number", r"-?(0|[1-9][0-9]{0,18})", int), drops_comma=True)
# Docker starts with any value for these `log-opts`, and only fails when it starts a container.
_LOG_OPTIONS = {
    "max-size": JsonScalar(Text("a size such as 50m", r"(?=.*[1-9])[0-9]+(\.[0-9]+)? ?[kKmMgGtTpP]?[iI]?[bB]?")),
    "max-file": JsonScalar(Text("a whole number above 0", r"[1-9][0-9]*")),
}
_KINDS: dict[str, JsonValue] = {
    **dict.fromkeys(_LIST_KEYS.split(), JsonList(_TEXT)),
    **dict.fromkeys(_NUMBER_KEYS.split(), _NUMBER),
    **dict.fromkeys(_SWITCH_KEYS.split(), _SWITCH),
    **dict.fromkeys(_TEXT_KEYS.split(), _TEXT),
    **dict.fromkeys(("builder", "proxies", "runtimes"), JsonObject()),
    "data-root": JsonScalar(DIRECTORY),
    "default-address-pools": JsonList(JsonObject({"size": _NUMBER})),
    "default-network-opts": JsonObject(others=JsonObject(others=_TEXT)),
    "default-shm-size": ANY_JSON,
    "default-ulimits": JsonObject(others=JsonObject(dict.fromkeys(("Hard", "Soft", "hard", "soft"), _NUMBER))),
    "features": JsonObject(others=_SWITCH),
    "log-opts": JsonObject(_LOG_OPTIONS, others=_TEXT),
}


class _DaemonValue(JsonValue):
    """The value of the top-level key at the end of the path. A key that resembles a known one causes a warning."""

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        key = path[-1]
        if key not in _KINDS and (intended := find_closest_match(key, _KINDS, min_similarity=0.8)):
            message = f"`{key}` is not a known key of daemon.json, so Docker may reject or ignore it"
            reader.warning(reader.find_position(path), message, suggestion=intended)
            # The warning quotes the line, which may contain a log driver's token.
            reader.hide_rest_of_line(node.mark)
        return _KINDS.get(key, ANY_JSON).read(node, path, reader)


def _refuse_underscores(key: str) -> str:
    if "_" in key:
        raise Wrong(suggestion=key.replace("_", "-"))
    return key


DAEMON_SETTINGS = MapOf(
    Text("a key of Docker's daemon.json", r"[a-z][a-z0-9_-]*", _refuse_underscores),
    _DaemonValue(),
    "a mapping with the keys of Docker's daemon.json",
)
