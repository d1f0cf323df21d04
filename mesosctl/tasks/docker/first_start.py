"""Protects a host's other work from what Docker does by itself when it starts.

- If forwarding is off, Docker switches it on, and sets the policy of the chain FORWARD to DROP.
- Most releases load br_netfilter, which subjects bridged packets to that policy and to the host's firewall.
- Its first start reloads firewalld (`firewalld_reload.py`), and may wake old containers (`dormant.py`).

A drop-in keeps bridged traffic flowing. The rest needs a decision by the site, so it causes a refusal. A later edit of
Docker's settings is judged in the same way, but is refused only for a harm that the present settings do not have.
"""

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.docker_start import DockerStartFacts
from mesosctl.model import Cluster, Host
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.problems import Problem
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import Command, File, FileReverted, Resource
from mesosctl.tasks.docker import daemon_json, daemon_state, dormant, firewalld_reload
from mesosctl.tasks.docker.bridge import BRIDGE_DEVICE
from mesosctl.tasks.docker.daemon_json import Settings
from mesosctl.templates import render
from mesosctl.templates.filters import systemd

BRIDGED_RULE = "-m physdev --physdev-is-bridged -j ACCEPT"
_DROP_POLICY = "-P FORWARD DROP"
_COMPATIBLE_RULE = re.compile(r"^-P | -j (ACCEPT|(DOCKER|LIBVIRT|NETAVARK|CNI)\S*)$")
"""Matches the rules that ours cannot override: those that accept, and the jumps of Docker, libvirt and Podman."""
_GUEST_NETWORK = re.compile(r"(cni-)?podman\d+|virbr\d+")
"""Matches the bridges for which Podman and libvirt switch forwarding on."""
_FORWARD_AT_BOOT = (
    "to forward on all interfaces from each boot on, run on the host: "
    "`echo net.ipv4.ip_forward=1 | sudo tee /etc/sysctl.d/zz-forwarding.conf | sudo sysctl -p -`"
)
PURPOSE = Purpose(
    Topic.SYSTEM,
    "keep Docker from cutting off the guests on the host's bridges",
    "remove the protection of the host's bridges from Docker's unit",
)


def get_drop_in_path(engine: DockerFacts) -> str:
    return f"/etc/systemd/system/{engine.service}.service.d/mesosctl-bridges.conf"


def build_protection(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that must come before the engine's packages."""
    start = facts.docker_start
    drop_in = with_purpose(PURPOSE, _build_drop_in(facts, _predict_settings(cluster, host, facts)))
    return [*drop_in, *firewalld_reload.build_warnings(start.firewalld), *dormant.build_record(start.dormant)]


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to start Docker, or to change its settings, on a host whose other work that would harm."""
    for name, host_facts in facts.items():
        for text, fix in _list_new_harms(cluster, cluster.host(name), host_facts):
            yield Problem("docker-forwarding", (name,), text, fix, may_be_accepted=True)
        yield from firewalld_reload.find_refusals(name, host_facts.docker_start.firewalld)
        yield from dormant.find_refusals(name, host_facts.docker_start.dormant)


def _build_drop_in(facts: Facts, settings: Settings) -> list[Resource]:
    """Return the drop-in. An existing one stays as it is, because the host's state before Docker is no longer known."""
    start, engine = facts.docker_start, facts.docker_engine
    path, content = get_drop_in_path(engine), start.drop_in
    if content is None and start.is_first:
        content = _render_drop_in(facts, settings)
    if content is None:
        return [FileReverted(path=path)] if path in facts.ownership.paths else []

    return [File(path=path, content=content), *build_drop_in_reload(engine, path)]


def _render_drop_in(facts: Facts, settings: Settings) -> str | None:
    """Return the text of a new drop-in, or None if none is needed or none would help."""
    start = facts.docker_start
    bridges = _list_endangered_bridges(start, settings, start.bridges) if _can_protect_bridges(facts, settings) else ()
    rules = [f"-i {systemd(name)} {BRIDGED_RULE}" for name in bridges if start.filters_bridges]
    for name in _list_guest_networks(facts):
        if _may_change_policy(start, settings) or f"-A FORWARD -o {name} -j ACCEPT" in start.forward_rules:
            rules += [f"-i {name} -j ACCEPT", f"-o {name} -j ACCEPT"]

    if not (bridges or rules):
        return None
    return render(get_drop_in_path(DockerFacts()), rules=tuple(rules), filters_bridges=start.filters_bridges)


def build_drop_in_reload(engine: DockerFacts, path: str) -> list[Resource]:
    """Return the command that makes systemd read a drop-in of the engine's unit."""
    if not engine.path:  # the package will make systemd read its units
        return []
    is_loaded = f"systemctl show -p LoadState -p DropInPaths {engine.service}.service | grep -qF -e =masked -e {path}"
    return [Command(name=f"systemd knows {posixpath.basename(path)}", check=is_loaded, apply="systemctl daemon-reload")]


def _predict_settings(cluster: Cluster, host: Host, facts: Facts) -> Settings:
    """Return the settings with which the engine will start."""
    engine, declared = facts.docker_engine, cluster.merge_docker_settings(host)
    is_valid = not daemon_json.find_syntax_error(engine.settings)
    return daemon_state.predict_settings(engine, declared) if is_valid else declared


def _uses_nftables(settings: Settings) -> bool:
    return settings.get("firewall-backend") == "nftables"


def _may_change_policy(start: DockerStartFacts, settings: Settings) -> bool:
    """Return whether Docker may set the policy to DROP, now or when it starts before the site's programs at a boot."""
    is_forbidden = False in (settings.get("iptables"), settings.get("ip-forward")) or settings.get("ip-forward-no-drop")
    is_settled = start.always_forwards or _DROP_POLICY in start.forward_rules
    return not (is_forbidden or is_settled or _uses_nftables(settings))


def _find_filtering_key(start: DockerStartFacts, settings: Settings) -> str:
    """Return the key for which Docker would begin to filter bridged packets despite the drop-in, or ""."""
    keys = [key for key in ("icc", "userland-proxy") if settings.get(key) is False]
    return keys[0] if keys and not start.filters_bridges else ""


def _list_endangered_bridges(start: DockerStartFacts, settings: Settings, bridges: Iterable[str]) -> tuple[str, ...]:
    """Return those of the site's `bridges` whose packets Docker may subject to a new filter."""
    site_bridges = tuple(name for name in bridges if not BRIDGE_DEVICE.fullmatch(name))
    if not start.filters_bridges or _may_change_policy(start, settings):
        return site_bridges
    # Between a reset and the next boot, the policy is still Docker's, and our rules are still there.
    return tuple(name for name in site_bridges if f"-A FORWARD -i {name} {BRIDGED_RULE}" in start.forward_rules)


def _can_add_rules(facts: Facts) -> bool:
    """Return whether a new drop-in's rules would accept only packets that pass today."""
    start = facts.docker_start
    # After a boot, our rule could come before a rule of the site that drops packets. firewalld's reloads delete it.
    is_compatible = all(map(_COMPATIBLE_RULE.search, start.forward_rules)) and not start.has_firewalld
    return start.is_first and facts.init == "systemd" and is_compatible


def _can_protect_bridges(facts: Facts, settings: Settings) -> bool:
    """Return whether a new drop-in lets exactly those bridged packets pass that pass today."""
    start = facts.docker_start
    if start.filters_bridges:
        return _can_add_rules(facts)
    return start.is_first and facts.init == "systemd" and not _find_filtering_key(start, settings)


def _list_guest_networks(facts: Facts) -> list[str]:
    """Return Podman's and libvirt's bridges, if the host routes for nothing else and the drop-in can protect them."""
    network = facts.network
    bridges = list(filter(_GUEST_NETWORK.fullmatch, facts.docker_start.bridges))
    devices = network.default_route_devices.union(route.device for route in network.routes)
    uplinks = [name for name in devices if name not in bridges and not BRIDGE_DEVICE.fullmatch(name)]
    return bridges if len(uplinks) <= 1 and _can_add_rules(facts) else []


def _list_new_harms(cluster: Cluster, host: Host, facts: Facts) -> list[tuple[str, str]]:
    """Return the harms of the coming settings, without those that an engine in use already has."""
    engine = facts.docker_engine
    harms = list(_list_harms(facts, _predict_settings(cluster, host, facts)))
    if facts.docker_start.is_first:
        return harms
    if not harms or daemon_json.find_syntax_error(engine.settings):
        return []
    present = list(_list_harms(facts, daemon_state.read_state(engine).settings))
    return [harm for harm in harms if harm not in present]


def _list_harms(facts: Facts, settings: Settings) -> Iterator[tuple[str, str]]:
    """Yield the text and the advice for each kind of traffic that Docker would drop with these settings."""
    start = facts.docker_start
    if start.routes and _may_change_policy(start, settings) and not _list_guest_networks(facts):
        text = "the host routes traffic, which Docker would drop whenever it starts while net.ipv4.ip_forward is off"
        yield text, _FORWARD_AT_BOOT

    if bridges := _list_endangered_bridges(start, settings, start.busy_bridges):
        text = f"Docker would cut off the guests on {', '.join(bridges)}"
        rules = "; ".join(f"iptables -A FORWARD -i {name} {BRIDGED_RULE}" for name in bridges)
        fix = f"let the host's own firewall rules end with `{rules}`, also after a reboot, and then accept this"
        if key := _find_filtering_key(start, settings):
            yield f"with `{key}: false`, {text}", f"leave that setting out, or {fix}"
        elif start.drop_in is None and not _can_protect_bridges(facts, settings):
            yield text, fix

    if _uses_nftables(settings) and not start.always_forwards and settings.get("ip-forward") is not False:
        yield "with its backend nftables, Docker does not start while net.ipv4.ip_forward is off", _FORWARD_AT_BOOT
    if _uses_nftables(settings) and _DROP_POLICY in start.forward_rules:
        text = "with Docker's backend nftables, the policy DROP of iptables' chain FORWARD would cut off all containers"
        yield text, "leave firewall-backend out, or run on the host: `sudo iptables -P FORWARD ACCEPT`"
