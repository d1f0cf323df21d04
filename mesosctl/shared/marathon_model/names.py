"""The DNS names of apps and pods, as mesos-dns forms them, their VIPs, and which of them owns a contested name.

Names become the configuration of unbound and HAProxy. The patterns of the structs are allow-lists, which an agent's
host applies again when it decodes them.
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

from mesosctl.shared.marathon_model.app import App, PortDefinition, PortMapping
from mesosctl.shared.marathon_model.group import ROOT, RunSpec, below, parent
from mesosctl.shared.marathon_model.ingress import PortNumber, Upstream
from mesosctl.shared.marathon_model.pod import PodEndpoint

DOMAIN = "marathon.mesos"
VIP_DOMAIN = "marathon.l4lb.thisdcos.directory"

_MENTION = re.compile(r"\.mesos(?![\w-]|\.\w)|\.thisdcos\.directory")
"""The end of a name in one of the cluster's zones. `org.apache.mesos.Main` has none."""
_LABEL = r"[a-z0-9](?:[a-z0-9_-]{0,61}[a-z0-9])?"
_LONGEST = 150
"""Leaves room for a port's name and the domain in the 253 characters of a name."""
_NAME = re.compile(rf"\A{_LABEL}(?:\.{_LABEL})*\Z")
DnsLabel = Annotated[str, Meta(pattern=rf"\A{_LABEL}\Z")]
RelativeName = Annotated[str, Meta(pattern=_NAME.pattern, max_length=_LONGEST)]
_LONGEST_LABEL = 63
_LONGEST_TOP_GROUP = 24
"""Characters of the top group that a shortened name keeps."""
_TASK_NAME = re.compile(r"(?P<app>.+)-[13-9a-km-uw-z]{5}-s[0-9]+")
_KEPT_IN_TASK_NAME = 35
"""So many characters of an app's name are never cut off in the names of its tasks."""
_Z_BASE_32 = str.maketrans("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", "ybndrfg8ejkmcpqxot1uwisza345h769")


class TaskPort(msgspec.Struct, frozen=True, array_like=True):
    number: PortNumber
    protocol: Literal["tcp", "udp"]
    name: DnsLabel | None = None


class NamedTask(msgspec.Struct, frozen=True):
    name: DnsLabel
    host: str
    ports: tuple[TaskPort, ...] = ()


class VipRoute(msgspec.Struct, frozen=True):
    name: RelativeName
    port: PortNumber
    checked: bool = False
    """Whether Marathon's health checks connect to this port, so that HAProxy may do so too."""
    instances: int = 0
    upstreams: tuple[Upstream, ...] = ()


class NamedApp(msgspec.Struct, frozen=True, omit_defaults=True):
    """An app or a pod in `/v2/names`."""

    names: tuple[RelativeName, ...] = ()
    tasks: tuple[NamedTask, ...] = ()
    vips: tuple[VipRoute, ...] = ()
    problems: tuple[str, ...] = ()


class NamesAnswer(msgspec.Struct):
    """`/v2/names?after=DIGEST`."""

    digest: str
    apps: dict[str, msgspec.Raw]
    """Each a `NamedApp`, or null if it was removed."""
    complete: bool
    """False: only those that have changed since the caller's digest."""
    blank: bool
    """Marathon has no state at all."""
    master: tuple[str, PortNumber] | None
    marathon: tuple[str, PortNumber] | None
    """The host and the port of each leader."""


class VipLabel(NamedTuple):
    name: str
    port: int
    path: str
    """As written, in lower case: `/shop/db`."""
    port_index: int


class VipFault(NamedTuple):
    """A label that gives no VIP."""

    label: str
    port_index: int
    reason: str

    def __str__(self) -> str:
        return (
            f"{re.sub(r'[^A-Za-z0-9_]', '?', self.label[:40])} of port {self.port_index} is not served: {self.reason}"
        )


class NameClaim(NamedTuple):
    """A name that an app asks for. Only claims with equal `sharing` can have the same name."""

    name: str
    app: str
    sharing: tuple[str, ...]
    is_foreign: bool = False
    """A VIP whose path is outside the app's top group."""


def ports_of(spec: RunSpec) -> tuple[PortDefinition | PortMapping | PodEndpoint, ...]:
    return tuple(spec.ports) if isinstance(spec, App) else spec.endpoints


def port_field(spec: RunSpec, index: int) -> str:
    """The place of the port with this index."""
    if isinstance(spec, App):
        return f"/portDefinitions({index})" if spec.network == "host" else f"/container/portMappings({index})"
    for number, container in enumerate(spec.containers):
        if index < len(container.endpoints):
            return f"/containers({number})/endpoints({index})"
        index -= len(container.endpoints)
    return "/containers"


def label(text: str) -> str:
    """`web.shop` as `web-shop`, cut off if it is too long; "" if nothing is left."""
    return _dashed(text)[:_LONGEST_LABEL].rstrip("-")


def _dashed(text: str) -> str:
    return re.sub(r"[^a-z0-9-]", "", re.sub(r"[._]", "-", text.lower())).strip("-")


def _dotted(id: str) -> str:
    return ".".join(reversed(id.strip("/").split("/")))


def _is_name(text: str) -> bool:
    return len(text) <= _LONGEST and bool(_NAME.match(text))


def _digest(text: str, length: int) -> str:
    digest = hashlib.sha1(text.encode(), usedforsecurity=False).digest()
    return base64.b32encode(digest).decode()[:length].translate(_Z_BASE_32)


def is_shortened(id: str) -> bool:
    """Whether an id is too long for one label of a DNS name."""
    return len(id) - 1 > _LONGEST_LABEL


def app_names(id: str) -> tuple[str, ...]:
    """`/shop/web` is `web-shop` and `web.shop`.

    A name that must be shortened still ends with its top group, so that it cannot be one of another group's, and gets
    a hash of the id, so that it stays unique: `web-of-a-long-na-HASH-shop`.
    """
    dashed = _dashed(_dotted(id))
    if is_shortened(id):
        top_group = _dashed(id.split("/")[1])[-_LONGEST_TOP_GROUP:].lstrip("-") if parent(id) != ROOT else ""
        end = f"-{_digest(id, 10)}-{top_group}".rstrip("-")
        dashed = dashed[: _LONGEST_LABEL - len(end)].rstrip("-") + end
    return tuple(filter(_is_name, dict.fromkeys((dashed, _dotted(id)))))


def keeps_cut_name(spec: RunSpec) -> bool:
    """Whether a release before 0.4 has stored it, and given it a name that was simply cut off."""
    is_stored = bool(spec.version)
    return is_shortened(spec.id) and is_stored and not (spec.versionInfo and spec.versionInfo.hashedName)


def names_of(spec: RunSpec) -> tuple[str, ...]:
    """The names that an app or a pod asks for."""
    cut = (label(_dotted(spec.id)),) if keeps_cut_name(spec) else ()
    return (*cut, *app_names(spec.id))


@functools.lru_cache(maxsize=2**16)
def task_name(app_id: str, task_id: str, agent_id: str) -> str:
    """`web-shop-HASH-s0`."""
    end = f"-{_digest(task_id, 5)}-{label(agent_id.rpartition('-')[2])[:20]}"
    return label(label(_dotted(app_id))[: _LONGEST_LABEL - len(end)] + end)


def vip_labels(spec: RunSpec) -> tuple[list[VipLabel], list[str]]:
    """The VIPs of an app or a pod, and the reasons why other labels give none."""
    read = list(_read_vips(spec))
    return [vip for vip in read if isinstance(vip, VipLabel)], [str(vip) for vip in read if isinstance(vip, VipFault)]


def uses_names(spec: RunSpec) -> bool:
    """Whether an app or a pod has a VIP, or mentions one of the cluster's names, as in its command or environment."""
    vips, _ = vip_labels(spec)
    fields = msgspec.to_builtins(spec)
    for unrelated in ("id", "dependencies", "constraints", "scheduling"):  # ids and hosts may look like our names
        fields.pop(unrelated, None)
    return bool(vips) or _mentions_a_name(fields)


def _mentions_a_name(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_mentions_a_name, value.values()))
    if isinstance(value, list | tuple):
        return any(map(_mentions_a_name, value))
    return isinstance(value, str) and bool(_MENTION.search(value))


def vip_faults(spec: RunSpec) -> Iterator[VipFault]:
    return (vip for vip in _read_vips(spec) if isinstance(vip, VipFault))


def _read_vips(spec: RunSpec) -> Iterator[VipLabel | VipFault]:
    for index, port in enumerate(ports_of(spec)):
        for key in sorted(key for key in port.labels if key.upper().startswith("VIP")):
            path, _, number = port.labels[key].strip().lower().rpartition(":")
            name = path.replace("/", "")
            if re.fullmatch(r"[0-9.]+|\[?[0-9a-f]*:[0-9a-f:.]*\]?", path):
                yield VipFault(key, index, "fixed addresses are not supported; use a name, such as /shop/db:5432")
            elif not (_is_name(name) and re.fullmatch(r"[0-9]{1,5}", number) and 0 < int(number) < 2**16):
                yield VipFault(key, index, "it must be a name and a port, such as /shop/db:5432")
            elif "tcp" not in port.protocol:
                yield VipFault(key, index, "only TCP is supported")
            else:
                yield VipLabel(name, int(number), f"/{path.lstrip('/')}", index)


def foreign_vips(old: RunSpec | None, new: RunSpec, is_own: Callable[[str], bool]) -> Iterator[VipLabel]:
    """The VIPs that a change adds although their paths are outside the caller's groups.

    `shopdb` in the app `/shop/db` is only another way to write `/shop/db`.
    """
    held = {vip.name for vip in vip_labels(old)[0]} if old else set()
    for vip in vip_labels(new)[0]:
        if vip.name not in held and not is_own(vip.path) and vip.name != new.id.replace("/", ""):
            yield vip


def claims(spec: RunSpec) -> set[NameClaim]:
    """Apps of one group can share a VIP, for example a blue and a green version."""
    top = f"/{spec.id.split('/')[1]}"
    return {NameClaim(f"{name}.{DOMAIN}", spec.id, (spec.id,)) for name in names_of(spec)} | {
        NameClaim(
            f"{vip.name}.{VIP_DOMAIN}",
            spec.id,
            (parent(spec.id), vip.path),
            vip.path != top and not below(top, vip.path),
        )
        for vip in vip_labels(spec)[0]
    }


def lost_names(specs: Iterable[RunSpec]) -> dict[str, dict[str, str]]:
    """By app, the names that it does not get, each with the app that does.

    This settles conflicts from before the cluster had names. It depends on definitions alone, so neither a new version
    nor a new leader moves a name: `/shop/web` has `web-shop` before `/web-shop` does.
    """
    holders, lost = dict[str, NameClaim](), dict[str, dict[str, str]]()
    every = list(specs)
    wishes, task_owners = (claim for spec in every for claim in claims(spec)), _task_owners(every)
    for claim in sorted(wishes, key=lambda wish: (wish.is_foreign, -wish.app.count("/"), wish.app, wish)):
        if owner := _task_owner(claim, task_owners):
            lost.setdefault(claim.app, {})[claim.name] = owner
            continue
        holder = holders.setdefault(claim.name, claim)
        if holder.sharing != claim.sharing and holder.app != claim.app:
            lost.setdefault(claim.app, {})[claim.name] = holder.app
    return lost


def taken_names(
    changed: Iterable[tuple[RunSpec | None, RunSpec]], specs: Iterable[RunSpec], is_own: Callable[[str], bool]
) -> Iterator[tuple[str, str, str]]:
    """The changed apps (old and new) that newly claim a name of one of `specs`: id, name, and that other's id.

    Apps can share a VIP only if the caller may change both (`is_own`).
    """
    wishes = [claim for old, new in changed for claim in sorted(claims(new) - (claims(old) if old else set()))]
    if not wishes:
        return
    every = list(specs)
    holders: dict[str, dict[tuple[str, ...], str]] = {}  # by name, the first app of each way to share it
    foreign: dict[str, str] = {}
    for claim in (claim for spec in every for claim in sorted(claims(spec))):
        holders.setdefault(claim.name, {}).setdefault(claim.sharing, claim.app)
        if not is_own(claim.app):
            foreign.setdefault(claim.name, claim.app)
    task_owners = _task_owners(every)
    for wish in wishes:
        rivals = (app for sharing, app in holders.get(wish.name, {}).items() if sharing != wish.sharing)
        candidates = chain(rivals, (foreign.get(wish.name), _task_owner(wish, task_owners)))
        if holder := next((app for app in candidates if app and app != wish.app), None):
            yield wish.app, wish.name, holder


def _task_owners(specs: Iterable[RunSpec]) -> dict[str, str]:
    """The ids of apps and pods, by the beginning of their tasks' names."""
    return {label(_dotted(spec.id))[:_KEPT_IN_TASK_NAME].rstrip("-"): spec.id for spec in specs}


def _task_owner(claim: NameClaim, owners: dict[str, str]) -> str | None:
    """The app in another top group whose task could have this name."""
    match = _TASK_NAME.fullmatch(claim.name.removesuffix(f".{DOMAIN}"))
    owner = owners.get(match["app"][:_KEPT_IN_TASK_NAME].rstrip("-")) if match else None
    return owner if owner and owner.split("/")[1] != claim.app.split("/")[1] else None
