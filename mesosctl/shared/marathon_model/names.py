"""Computes the DNS names and VIPs of apps and pods, and decides which app gets a name that several apps ask for.

DNS names are formed as in mesos-dns: the app `/shop/web` is `web-shop.marathon.mesos`. A VIP (virtual IP) is a
load-balanced name and port. An app asks for a VIP by giving one of its ports a label such as `VIP_0=/shop/db:5432`.
Here `/shop/db` is the VIP's "path".

A "DNS label" is the part of a DNS name between two dots. The word "label" alone means a key and value in a Marathon
definition. An app's "top group" is the first segment of its id, such as `/shop` for `/shop/web`.

The msgspec structs make up Marathon's answer to `/v2/names`. A service on each agent's host uses that answer to
configure unbound (a DNS server) and HAProxy. The values end up in configuration files, so the annotated types such as
`DnsLabel` allow only harmless characters. The service checks the values again when it decodes the answer.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import re
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import Annotated, Literal, NamedTuple

import msgspec
from msgspec import Meta

from mesosctl.shared.marathon_model.answers.balancers import StopNotice
from mesosctl.shared.marathon_model.app import App, PortDefinition, PortMapping
from mesosctl.shared.marathon_model.group import ROOT, RunSpec, is_below, parent
from mesosctl.shared.marathon_model.ingress import PortNumber, Upstream
from mesosctl.shared.marathon_model.pod import PodEndpoint

DOMAIN = "marathon.mesos"
VIP_DOMAIN = "marathon.l4lb.thisdcos.directory"

_MENTION = re.compile(r"\.mesos(?![\w-]|\.\w)|\.thisdcos\.directory")
"""Matches the end of a name in one of the cluster's DNS zones. It does not match `org.apache.mesos.Main`."""
_LABEL = r"[a-z0-9](?:[a-z0-9_-]{0,61}[a-z0-9])?"
_LONGEST_NAME = 150
"""The maximum length of a name without its domain.

DNS allows 253 characters in total, so this leaves room for a port's name and the domain.
"""
_NAME = re.compile(rf"\A{_LABEL}(?:\.{_LABEL})*\Z")
DnsLabel = Annotated[str, Meta(pattern=rf"\A{_LABEL}\Z")]
RelativeName = Annotated[str, Meta(pattern=_NAME.pattern, max_length=_LONGEST_NAME)]
_LONGEST_LABEL = 63
_LONGEST_TOP_GROUP = 24
"""How many characters of the top group a shortened name keeps."""
_TASK_NAME = re.compile(r"(?P<app>.+)-[13-9a-km-uw-z]{5}-s[0-9]+")
"""Matches the names that `task_name` returns. The five characters are a hash in z-base-32."""
_KEPT_IN_TASK_NAME = 35
"""How many characters of an app's name are always kept when the name of one of its tasks is shortened."""
_Z_BASE_32 = str.maketrans("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", "ybndrfg8ejkmcpqxot1uwisza345h769")


class TaskPort(msgspec.Struct, frozen=True, array_like=True):
    number: PortNumber
    protocol: Literal["tcp", "udp"]
    name: DnsLabel | None = None


class NamedTask(msgspec.Struct, frozen=True):
    """A task, with its own DNS label and the host and ports where it can be reached."""

    name: DnsLabel
    host: str
    ports: tuple[TaskPort, ...] = ()


class VipRoute(msgspec.Struct, frozen=True):
    """A VIP, and the tasks (`upstreams`) that HAProxy forwards its connections to."""

    name: RelativeName
    port: PortNumber
    checked: bool = False
    """Whether Marathon's health checks connect to this port. If so, HAProxy may safely check the port too."""
    instances: int = 0
    upstreams: tuple[Upstream, ...] = ()


class NamedApp(msgspec.Struct, frozen=True, omit_defaults=True):
    """The names, tasks and VIPs of one app or pod in `/v2/names`."""

    names: tuple[RelativeName, ...] = ()
    tasks: tuple[NamedTask, ...] = ()
    vips: tuple[VipRoute, ...] = ()
    problems: tuple[str, ...] = ()


class NamesAnswer(msgspec.Struct):
    """Marathon's answer to `GET /v2/names?after=DIGEST`."""

    digest: str
    apps: dict[str, msgspec.Raw]
    """The encoded `NamedApp` of each app and pod, by id. The value is null if the app or pod was removed."""
    complete: bool
    """Whether `apps` has all apps. If not, it has only the apps that have changed since the digest in the request."""
    blank: bool
    """Whether Marathon has no state at all."""
    master: tuple[str, PortNumber] | None
    """The host and the port of the leading master."""
    marathon: tuple[str, PortNumber] | None
    """The host and the port of the leading Marathon."""
    notice: StopNotice | None = None


class VipLabel(NamedTuple):
    """A valid VIP label of a port."""

    name: str
    """The VIP's name, which is its path without the slashes, such as `shopdb`."""
    port: int
    path: str
    """The VIP's path as it is written in the label, in lower case, such as `/shop/db`."""
    port_index: int


class VipFault(NamedTuple):
    """A VIP label that is invalid or unsupported, with the reason."""

    label: str
    port_index: int
    reason: str

    def __str__(self) -> str:
        printable_label = re.sub(r"[^A-Za-z0-9_]", "?", self.label[:40])
        return f"{printable_label} of port {self.port_index} is not served: {self.reason}"


class NameClaim(NamedTuple):
    """A DNS name or VIP that an app asks for."""

    name: str
    app: str
    sharing: tuple[str, ...]
    """The sharing key. Two apps can have the same name only if their claims have equal sharing keys.

    For a DNS name, the key is the app's id, so no other app can share the name. For a VIP, the key is the app's group
    and the VIP's path.
    """
    is_foreign: bool = False
    """Whether this is a VIP whose path is outside the app's top group."""


def ports_of(spec: RunSpec) -> tuple[PortDefinition | PortMapping | PodEndpoint, ...]:
    return tuple(spec.ports) if isinstance(spec, App) else spec.endpoints


def port_field(spec: RunSpec, index: int) -> str:
    """Return the path, for error messages, of the field that defines the port with this index."""
    if isinstance(spec, App):
        return f"/portDefinitions({index})" if spec.network == "host" else f"/container/portMappings({index})"
    for number, container in enumerate(spec.containers):
        if index < len(container.endpoints):
            return f"/containers({number})/endpoints({index})"
        index -= len(container.endpoints)
    return "/containers"


def describe_port(spec: RunSpec, index: int) -> str:
    """Return a port as the app's author knows it, such as `the port $PORT0` or `the container's port 80`."""
    port = ports_of(spec)[index]
    if container_port := getattr(port, "containerPort", None):
        return f"the container's port {container_port}"
    return f"the port $PORT{index}" if isinstance(spec, App) else f"the endpoint {port.name}"


def make_dns_label(text: str) -> str:
    """Turn a text into one DNS label, such as `web.shop` into `web-shop`.

    The label is truncated if it is too long. It is empty if the text has no usable characters.
    """
    return _convert_to_dashes(text)[:_LONGEST_LABEL].rstrip("-")


def _convert_to_dashes(text: str) -> str:
    """Return the text in lower case, with dashes for dots and underscores, and without other special characters."""
    return re.sub(r"[^a-z0-9-]", "", re.sub(r"[._]", "-", text.lower())).strip("-")


def to_dotted_name(id: str) -> str:
    """Return the segments of an id in reverse order, joined by dots: `/shop/web` becomes `web.shop`."""
    return ".".join(reversed(id.strip("/").split("/")))


def _is_name(text: str) -> bool:
    return len(text) <= _LONGEST_NAME and bool(_NAME.match(text))


def _hash_text(text: str, length: int) -> str:
    """Return the first `length` characters of the text's SHA-1 hash in z-base-32."""
    digest = hashlib.sha1(text.encode(), usedforsecurity=False).digest()
    return base64.b32encode(digest).decode()[:length].translate(_Z_BASE_32)


def is_shortened(id: str) -> bool:
    """Return whether an id is too long for one label of a DNS name."""
    return len(id) - 1 > _LONGEST_LABEL  # The leading slash does not count.


def app_names(id: str) -> tuple[str, ...]:
    """Return the DNS names of an id, without the domain: `/shop/web` has `web-shop` and `web.shop`.

    If the name with dashes is too long, it is shortened as in `web-of-a-long-na-HASH-shop`. The hash of the id keeps
    the shortened name unique. The name still ends with the top group, so that it cannot collide with the names of apps
    in another top group.
    """
    dashed = _convert_to_dashes(to_dotted_name(id))
    if is_shortened(id):
        top_group = _convert_to_dashes(id.split("/")[1])[-_LONGEST_TOP_GROUP:].lstrip("-") if parent(id) != ROOT else ""
        suffix = f"-{_hash_text(id, 10)}-{top_group}".rstrip("-")
        dashed = dashed[: _LONGEST_LABEL - len(suffix)].rstrip("-") + suffix
    return tuple(filter(_is_name, dict.fromkeys((dashed, to_dotted_name(id)))))


def keeps_truncated_name(spec: RunSpec) -> bool:
    """Return whether an app or a pod with a long id also keeps the truncated name that it got before mesosctl 0.4.

    Releases before 0.4 simply truncated a long name, and added no hash. A definition dates from such a release if it is
    stored (it has a `version`), but lacks the flag `hashedName`, which later releases set on new definitions.
    """
    is_stored = bool(spec.version)
    return is_shortened(spec.id) and is_stored and not (spec.versionInfo and spec.versionInfo.hashedName)


def names_of(spec: RunSpec) -> tuple[str, ...]:
    """Return the DNS names that an app or a pod asks for, without the domain."""
    truncated_names = (make_dns_label(to_dotted_name(spec.id)),) if keeps_truncated_name(spec) else ()
    return (*truncated_names, *app_names(spec.id))


@functools.lru_cache(maxsize=2**16)
def task_name(app_id: str, task_id: str, agent_id: str) -> str:
    """Return the DNS label of a task, such as `web-shop-HASH-s0`.

    It consists of the app's name, a hash of the task's id, and the last part of the agent's id.
    """
    suffix = f"-{_hash_text(task_id, 5)}-{make_dns_label(agent_id.rpartition('-')[2])[:20]}"
    app_label = make_dns_label(to_dotted_name(app_id))
    return make_dns_label(app_label[: _LONGEST_LABEL - len(suffix)] + suffix)


def vip_labels(spec: RunSpec) -> tuple[list[VipLabel], list[str]]:
    """Return the valid VIPs of an app or a pod, and a message for each of its invalid VIP labels."""
    parsed = list(_parse_vip_labels(spec))
    vips = [vip for vip in parsed if isinstance(vip, VipLabel)]
    messages = [str(fault) for fault in parsed if isinstance(fault, VipFault)]
    return vips, messages


def list_valid_vips(spec: RunSpec) -> list[VipLabel]:
    return [vip for vip in _parse_vip_labels(spec) if isinstance(vip, VipLabel)]


def uses_names(spec: RunSpec) -> bool:
    """Return whether an app or a pod depends on the cluster's DNS names.

    That is the case if it has a VIP, or if it mentions such a DNS name, for example in its command or environment.
    """
    vips = list_valid_vips(spec)
    fields = msgspec.to_builtins(spec)
    # Skip the fields that hold ids and host names, which may happen to look like the cluster's DNS names.
    for unrelated in ("id", "dependencies", "constraints", "scheduling"):
        fields.pop(unrelated, None)
    return bool(vips) or _mentions_a_name(fields)


def _mentions_a_name(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_mentions_a_name, value.values()))
    if isinstance(value, list | tuple):
        return any(map(_mentions_a_name, value))
    return isinstance(value, str) and bool(_MENTION.search(value))


def vip_faults(spec: RunSpec) -> Iterator[VipFault]:
    return (vip for vip in _parse_vip_labels(spec) if isinstance(vip, VipFault))


def _parse_vip_labels(spec: RunSpec) -> Iterator[VipLabel | VipFault]:
    """Yield a `VipLabel` or a `VipFault` for each port label whose key begins with `VIP`."""
    for index, port in enumerate(ports_of(spec)):
        for key in sorted(key for key in port.labels if key.upper().startswith("VIP")):
            path, _, number = port.labels[key].strip().lower().rpartition(":")
            name = path.replace("/", "")

            is_ip_address = re.fullmatch(r"[0-9.]+|\[?[0-9a-f]*:[0-9a-f:.]*\]?", path)
            if is_ip_address:
                yield VipFault(key, index, "fixed addresses are not supported; use a name, such as /shop/db:5432")
            elif not (_is_name(name) and re.fullmatch(r"[0-9]{1,5}", number) and 0 < int(number) < 2**16):
                yield VipFault(key, index, "it must be a name and a port, such as /shop/db:5432")
            elif "tcp" not in port.protocol:
                yield VipFault(key, index, "only TCP is supported")
            else:
                yield VipLabel(name, int(number), f"/{path.lstrip('/')}", index)


def find_foreign_vips(old: RunSpec | None, new: RunSpec, is_own: Callable[[str], bool]) -> Iterator[VipLabel]:
    """Yield the VIPs that a change adds although their paths are outside the groups that the user may change.

    `is_own(path)` says whether the user may change that path. A VIP that is named after the app itself is always
    allowed. For example, the app `/shop/db` may write its VIP as `shopdb`, because that gives the same name as
    `/shop/db`.
    """
    old_names = {vip.name for vip in list_valid_vips(old)} if old else set()
    for vip in list_valid_vips(new):
        if vip.name not in old_names and not is_own(vip.path) and vip.name != new.id.replace("/", ""):
            yield vip


def collect_name_claims(spec: RunSpec) -> set[NameClaim]:
    """Return the claims of an app or a pod to its DNS names and VIPs.

    A DNS name belongs to one app. A VIP can be shared by apps of the same group, such as a blue and a green version.
    """
    top_group = f"/{spec.id.split('/')[1]}"
    dns_claims = {NameClaim(f"{name}.{DOMAIN}", spec.id, (spec.id,)) for name in names_of(spec)}

    vip_claims: set[NameClaim] = set()
    for vip in list_valid_vips(spec):
        is_foreign = vip.path != top_group and not is_below(top_group, vip.path)
        sharing = (parent(spec.id), vip.path)
        vip_claims.add(NameClaim(f"{vip.name}.{VIP_DOMAIN}", spec.id, sharing, is_foreign))
    return dns_claims | vip_claims


def find_lost_names(specs: Iterable[RunSpec]) -> dict[str, dict[str, str]]:
    """Decide who gets each name that several apps claim, and return the losers as {app id: {name: id of the winner}}.

    Marathon refuses a change that causes a conflict. So conflicts exist only among apps that were created before the
    cluster had DNS names. The result depends only on the definitions, so a name does not move when an app gets a new
    version or Marathon gets a new leader. There are three rules:

    1. Tasks have DNS names too, such as `web-shop-HASH-s0`. An app loses a name that looks like such a task name, if
       the task's app is in another top group.
    2. An app that claims a VIP inside its own top group wins over an app from outside that group.
    3. The app with the deeper id wins, so `web-shop` goes to `/shop/web` and not to `/web-shop`.
    """
    all_specs = list(specs)
    task_owners = _index_by_task_prefix(all_specs)
    ranked_claims = sorted(
        (claim for spec in all_specs for claim in collect_name_claims(spec)),
        key=lambda candidate: (candidate.is_foreign, -candidate.app.count("/"), candidate.app, candidate),
    )

    holders: dict[str, NameClaim] = {}
    lost: dict[str, dict[str, str]] = {}
    for claim in ranked_claims:
        if owner := _find_task_owner(claim, task_owners):
            lost.setdefault(claim.app, {})[claim.name] = owner
            continue
        holder = holders.setdefault(claim.name, claim)
        if holder.sharing != claim.sharing and holder.app != claim.app:
            lost.setdefault(claim.app, {})[claim.name] = holder.app
    return lost


def find_taken_names(
    changed: Iterable[tuple[RunSpec | None, RunSpec]], specs: Iterable[RunSpec], is_own: Callable[[str], bool]
) -> Iterator[tuple[str, str, str]]:
    """Yield (app id, name, id of the holder) for each name that a change claims although another app has the name.

    `changed` has the old and the new definition of each changed app, and `specs` has all apps and pods after the
    change.

    Two apps can share a VIP only if the user may change both. `is_own(id)` says whether the user may change an app.
    """
    new_claims: list[NameClaim] = []
    for old, new in changed:
        claims = collect_name_claims(new)
        old_claims = collect_name_claims(old) if old else set()
        new_claims += sorted(claims - old_claims)
    if not new_claims:
        return

    all_specs = list(specs)
    # Maps each name to its sharing keys, and each sharing key to the first app that claims the name with that key.
    holders: dict[str, dict[tuple[str, ...], str]] = {}
    # Maps each name to the first app that claims it, among the apps that the user may not change.
    other_users_holders: dict[str, str] = {}
    for claim in (claim for spec in all_specs for claim in sorted(collect_name_claims(spec))):
        holders.setdefault(claim.name, {}).setdefault(claim.sharing, claim.app)
        if not is_own(claim.app):
            other_users_holders.setdefault(claim.name, claim.app)

    task_owners = _index_by_task_prefix(all_specs)
    for new_claim in new_claims:
        # Three kinds of app can block the claim, and the first app that is found is reported. A rival claims the name
        # with a different sharing key. Another user's app claims the name with any key. A task owner has tasks whose
        # DNS names could equal the name.
        rivals = (app for sharing, app in holders.get(new_claim.name, {}).items() if sharing != new_claim.sharing)
        candidates = chain(rivals, (other_users_holders.get(new_claim.name), _find_task_owner(new_claim, task_owners)))
        if holder := next((app for app in candidates if app and app != new_claim.app), None):
            yield new_claim.app, new_claim.name, holder


def _index_by_task_prefix(specs: Iterable[RunSpec]) -> dict[str, str]:
    """Return the id of each app and pod, keyed by the prefix that the DNS names of its tasks begin with."""
    return {make_dns_label(to_dotted_name(spec.id))[:_KEPT_IN_TASK_NAME].rstrip("-"): spec.id for spec in specs}


def _find_task_owner(claim: NameClaim, owners: dict[str, str]) -> str | None:
    """If the claimed name looks like the name of a task of an app in another top group, return that app's id.

    Otherwise return None. `owners` is the result of `_index_by_task_prefix`.
    """
    match = _TASK_NAME.fullmatch(claim.name.removesuffix(f".{DOMAIN}"))
    if not match:
        return None
    owner = owners.get(match["app"][:_KEPT_IN_TASK_NAME].rstrip("-"))
    is_in_other_top_group = owner and owner.split("/")[1] != claim.app.split("/")[1]
    return owner if is_in_other_top_group else None
