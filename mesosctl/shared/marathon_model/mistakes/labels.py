"""Finds labels of an app or a pod that ask for a host name, a service port or a virtual IP (VIP), but would not work.

`marathon_model.review` runs the public functions. Each yields a `Notice` per problem, with a correction if one can be
guessed. A notice with the code `NO_EFFECT` is only a warning. The other codes used here mark a probable mistake, which
the user must fix or explicitly accept.

Most checks concern the ingress, the cluster's HAProxy load balancer, which reads the same labels as marathon-lb:

    HAPROXY_GROUP=external              selects the load balancers that serve the app
    HAPROXY_0_VHOST=shop.example.com    gives a host name to the app's port with the index 0
    HAPROXY_0_PORT=10001                makes the ingress forward its own port 10001 (the "service port") to that port
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import islice

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.deployment_groups import format_differing_labels, list_deployment_groups
from mesosctl.shared.marathon_model.group import Group, RunSpec, collect_apps, find_group, parent
from mesosctl.shared.marathon_model.ingress import (
    APP_LABELS,
    PORT_LABELS,
    USUAL_GROUPS,
    IngressFacts,
    IngressRoute,
    LabelFault,
    LabelProblem,
    compute_exposure,
    pod_problems,
    sanitize_label,
)
from mesosctl.shared.marathon_model.mistakes.notice import Notice, did_you_mean
from mesosctl.shared.marathon_model.mistakes.vocabulary import find_closest_name
from mesosctl.shared.marathon_model.names import port_field, ports_of, vip_faults

_MARATHON_LB_ONLY_LABEL = re.compile(
    r"HAPROXY_[0-9]+_(SSL_CERT|BIND_(ADDR|OPTIONS)|USERLIST_HEAD|(HTTPS?_)?(GROUPED_)?(FRONTEND|BACKEND)_\w+)"
)
"""Matches labels that are valid for marathon-lb, but that the ingress does not support. They are not typos."""
_LABEL_PARTS = re.compile(
    r"(?P<prefix>HA[_-]?[A-Z]+?)[_.-]?(?:(?P<index>[0-9]{1,5})[_.-]?|[_.-])(?P<end>[A-Z].*)", re.S
)
"""Splits a possibly misspelt label, such as `HAPROX-0-VHOST`, into its prefix, port index and ending (`VHOST`)."""
_SYNONYMS = {
    **dict.fromkeys(("HOST", "HOSTS", "HOSTNAME", "DOMAIN", "URL", "VIRTUAL_HOST"), "VHOST"),
    **dict.fromkeys(("HTTPS", "REDIRECT", "REDIRECT_HTTPS", "SSL_REDIRECT"), "REDIRECT_TO_HTTPS"),
    **dict.fromkeys(("PROTOCOL", "PROTO", "GRPC", "HTTP2", "H2"), "BACKEND_PROTOCOL"),
    **dict.fromkeys(("TIMEOUT_SERVER", "SERVER_TIMEOUT", "READ_TIMEOUT"), "TIMEOUT"),
    "HSTS": "USE_HSTS",
}
"""Maps wrong endings that people write in labels to the correct endings."""
_VALUES_BY_ENDING = {
    "MODE": ("tcp", "http"),
    "BALANCE": ("roundrobin", "leastconn", "source", "first", "random"),
    "BACKEND_PROTOCOL": ("http1", "h2", "grpc"),
}
"""The values to suggest, by the ending of a label."""
_MAX_PARTNERS = 10
"""The most apps that `check_deployment_group` compares an app with. Usually an app has only one such partner."""
_VIP_KEY = re.compile(r"VIP_?[0-9]*", re.I)


def check_ingress_labels(spec: RunSpec, ingress: IngressFacts | None) -> Iterator[Notice]:
    """Yield a notice for each `HAPROXY_` label that is misspelt, misplaced, or cannot be served by the ingress.

    `ingress` has the ingress's settings, and is None if the cluster has no ingress. Another load balancer may still
    read the labels in such a cluster, so only their spelling is checked.
    """
    if not isinstance(spec, App):
        if ingress and pod_problems(spec):
            yield Notice(Code.NOT_SERVED, "/labels", "for the ingress have no effect in a pod", "run it as an app")
        return

    exposure = compute_exposure(spec)
    for problem in exposure.label_problems:
        yield from _explain_label_problem(spec, problem, has_ingress=ingress is not None)
    yield from _check_unread_labels(spec)

    for route in exposure.routes:
        yield from _check_group(spec, route, ingress)
        if ingress and ingress.serves(route):
            yield from _check_service_port(spec, route, ingress)
            yield from _check_https_labels(route, ingress)
            yield from _check_certificates(route, ingress)

    if ingress:
        yield from _check_public_group(exposure.routes, ingress)


def check_deployment_group(spec: RunSpec, root: Group) -> Iterator[Notice]:
    """Yield a notice for each port on which this app cannot share requests with another app of its deployment group.

    Apps with the same `HAPROXY_DEPLOYMENT_GROUP`, such as a blue and a green version, can serve a host name or a port
    together. The ingress allows that only if the labels of both apps give clients the same access. `root` is the whole
    tree of apps.
    """
    if not isinstance(spec, App) or not (deployment_groups := list_deployment_groups(spec)):
        return

    siblings = (find_group(root, parent(spec.id)) or Group()).apps.values()
    partners = (
        app for app in siblings if app.id != spec.id and not deployment_groups.isdisjoint(list_deployment_groups(app))
    )
    # Routes have the same `owner` if they have the same deployment group and the same port index.
    own_routes = {route.owner: route for route in compute_exposure(spec).routes}

    for partner in islice(partners, _MAX_PARTNERS):
        for partner_route in compute_exposure(partner).routes:
            if partner_route.owner not in own_routes:
                continue
            if differing_labels := format_differing_labels(own_routes[partner_route.owner], partner_route):
                port_label = f"HAPROXY_{partner_route.index}_DEPLOYMENT_GROUP"
                field = _format_label_field(port_label if port_label in spec.labels else "HAPROXY_DEPLOYMENT_GROUP")
                message = f"shares no tasks with {partner_route.app}, because they differ in {differing_labels}"
                yield Notice(Code.NO_EFFECT, field, message, "only the one with instances gets a common name or port")


def check_shadowed_paths(spec: RunSpec, root: Group, ingress: IngressFacts) -> Iterator[Notice]:
    """Yield a notice for each route of another app whose requests this app would take over.

    If a request matches the paths of two routes, the route with the higher `BACKEND_WEIGHT` gets the request. So a high
    weight can shadow a path of another app. The deployment would succeed, so without this check nothing would reveal
    the problem.
    """
    if not isinstance(spec, App):
        return

    for route in filter(ingress.serves, compute_exposure(spec).routes):
        if (label := f"HAPROXY_{route.index}_BACKEND_WEIGHT") not in spec.labels:
            continue
        for other in filter(ingress.serves, _find_routes_with_paths(root, route.hosts)):
            # Apps of one deployment group have the same `owner`. They are meant to share their URLs.
            is_unrelated = other.app != spec.id and other.owner != route.owner
            if is_unrelated and (url := _find_shadowed_url(route, other)):
                message = f"is higher than that of {other.app}, whose requests for {url} would go to this app"
                yield Notice(
                    Code.NOT_SERVED, _format_label_field(label), message, f"remove it, or give {other.app} a higher one"
                )


def _find_routes_with_paths(root: Group, hosts: Sequence[str]) -> Iterator[IngressRoute]:
    """Yield the routes that have paths and may use one of these host names.

    A quick text search in the labels selects the apps, which avoids parsing the labels of every app. The result can
    therefore include routes for other host names.
    """
    for app in collect_apps(root).values():
        names = " ".join(value for label, value in app.labels.items() if label.endswith("_VHOST")).lower()
        if any(host in names for host in hosts):
            yield from (route for route in compute_exposure(app).routes if route.paths)


def _find_shadowed_url(route: IngressRoute, other: IngressRoute) -> str | None:
    """Return a URL of `other` whose requests would go to `route` instead, or None."""
    if route.weight <= other.weight:
        return None
    prefixes = tuple(f"{path.rstrip('/')}/" for path in route.paths or ["/"])
    shadowed_paths = (path for path in other.paths if f"{path}/".startswith(prefixes))
    return next((host + path for path in shadowed_paths for host in other.hosts if host in route.hosts), None)


def check_vip_labels(spec: RunSpec, *, has_names: bool) -> Iterator[Notice]:
    """Yield a notice for each label that seems to ask for a VIP, but is misplaced, invalid or misnamed.

    A VIP is requested by a label on the port itself, such as `VIP_0=/shop/db:5432`. `has_names` tells whether the
    cluster has service discovery, which serves the VIPs. Invalid VIP labels are reported only in such a cluster.
    """
    for name in spec.labels:
        if _VIP_KEY.fullmatch(name):
            fix = "move it to the labels of the port"
            yield Notice(
                Code.UNKNOWN_LABEL, _format_label_field(name), "gives no VIP, because it is a label of the app", fix
            )

    if has_names:
        for fault in vip_faults(spec):
            field = f"{port_field(spec, fault.port_index)}/labels({sanitize_label(fault.label)})"
            yield Notice(Code.NOT_SERVED, field, f"gives no VIP: {fault.reason}")

    for index, port in enumerate(ports_of(spec)):
        for name, value in port.labels.items():
            # The value looks like a VIP, such as /shop/db:5432, but the label's name does not begin with VIP.
            is_misnamed = not name.upper().startswith("VIP") and re.fullmatch(r"/[\w./-]+:[0-9]+", value)
            if is_misnamed:
                field = f"{port_field(spec, index)}/labels({sanitize_label(name)})"
                yield Notice(Code.UNKNOWN_LABEL, field, "gives no VIP", "did you mean VIP_0?", "VIP_0")


def _explain_label_problem(app: App, problem: LabelProblem, *, has_ingress: bool) -> Iterator[Notice]:
    """Yield the notice for a label that the ingress' parser has rejected, with a suggested correction.

    Without an ingress, only unknown labels and labels for missing ports are reported.
    """
    field = _format_label_field(problem.label)
    is_marathon_lb_label = _MARATHON_LB_ONLY_LABEL.fullmatch(problem.label)

    if problem.fault is LabelFault.NO_SUCH_PORT:
        suggestion = _guess_label(app, problem.label)
        yield Notice(
            Code.UNKNOWN_LABEL, field, problem.reason, did_you_mean(suggestion, "ports count from 0"), suggestion
        )
    elif problem.fault in (LabelFault.UNSUPPORTED, LabelFault.MAY_RESTRICT) and not is_marathon_lb_label:
        # Both faults mean that the label is unknown. With `MAY_RESTRICT`, it may have been meant to restrict access.
        suggestion = _guess_label(app, problem.label)
        fix = did_you_mean(suggestion, "`mesosctl explain docs/ingress.md#labels` lists the labels")
        yield Notice(Code.UNKNOWN_LABEL, field, "is not a known label", fix, suggestion)
    elif has_ingress and problem.blocks_port:
        # The problem is serious enough that the ingress would not serve the port at all.
        suggestion = _guess_value(app, problem)
        message = f"{problem.reason}, so the port with the index {problem.port_index} would not be served"
        code = Code.NOT_SERVED if _is_for_usual_group(app, problem.port_index or 0) else Code.NO_EFFECT
        yield Notice(code, field, message, did_you_mean(suggestion, ""), suggestion)
    elif has_ingress:
        yield Notice(Code.NO_EFFECT, field, problem.reason)


def _check_unread_labels(app: App) -> Iterator[Notice]:
    """Yield a notice for each label that the ingress never reads, because its prefix is misspelt or it is misplaced."""
    for name in app.labels:
        if not name.startswith("HAPROXY_") and (suggestion := _guess_label(app, name)):
            yield Notice(
                Code.UNKNOWN_LABEL,
                _format_label_field(name),
                "is not a known label",
                did_you_mean(suggestion, ""),
                suggestion,
            )

    misplaced = [f"/env({sanitize_label(name)})" for name in app.env if _is_ingress_label(name)]
    for index, port in enumerate(app.ports):
        names = filter(_is_ingress_label, port.labels)
        misplaced += (f"{port_field(app, index)}/labels({sanitize_label(name)})" for name in names)
    for field in misplaced:
        yield Notice(Code.UNKNOWN_LABEL, field, "is not read by the ingress", "move it to the labels of the app")


def _is_ingress_label(name: str) -> bool:
    match = re.fullmatch(r"HAPROXY_[0-9]+_(\w+)", name)
    return match[1] in PORT_LABELS if match else name == "HAPROXY_GROUP"


def _guess_label(app: App, name: str) -> str | None:
    """Return the ingress label that `name` was probably meant to be, or None."""
    # A label can have any length, so only its beginning is compared.
    match = _LABEL_PARTS.fullmatch(name[:100].upper().strip())
    if not match or not find_closest_name(match["prefix"], ["HAPROXY"]):
        return None

    written_ending = match["end"]
    # The last attempt drops the ending's first word, so that `HTTP_VHOST` becomes `VHOST`.
    ending = (
        _SYNONYMS.get(written_ending)
        or find_closest_name(written_ending, PORT_LABELS)
        or find_closest_name(written_ending.partition("_")[2], PORT_LABELS)
    )
    if ending in APP_LABELS and match["index"] is None:
        return f"HAPROXY_{ending}"
    index = _guess_port_index(app, int(match["index"] or 0))
    return f"HAPROXY_{index}_{ending}" if ending and index is not None else None


def _guess_port_index(app: App, number: int) -> int | None:
    """Return the port index that a number in a label was probably meant to be, or None.

    There are two common mistakes: writing the port's number in place of its index, and counting from 1.
    """
    if number < len(app.ports):
        return number
    for index, (port, service_port) in enumerate(zip(app.ports, app.service_ports, strict=True)):
        if number in (getattr(port, "containerPort", None), service_port):
            return index

    # An app with one port can only mean that port. Someone who counts from 1 calls the last port `len(app.ports)`.
    means_last_port = len(app.ports) == 1 or number == len(app.ports)
    return len(app.ports) - 1 if means_last_port else None


def _guess_value(app: App, problem: LabelProblem) -> str | None:
    """Return the value that a label with a bad value was probably meant to have, or None."""
    value = app.labels[problem.label].strip()
    ending = problem.label.split("_", maxsplit=2)[-1]

    if ending == "VHOST":
        # Reduce a URL to its host name.
        url = re.fullmatch(r"(?:https?://)?([\w.-]+)(?::[0-9]+)?/?", value)
        return url[1] if url and url[1] != value else None
    if ending == "TIMEOUT":
        # Convert a duration such as `5m` to seconds.
        duration = re.fullmatch(r"([0-9]{1,5}) ?(s|m|h)[a-z]*", value) if not value.endswith("ms") else None
        return str(int(duration[1]) * {"s": 1, "m": 60, "h": 3600}[duration[2]]) if duration else None
    if ending == "PATH":
        return f"/{value}" if re.fullmatch(r"\w[\w/.-]*", value) else None
    if ending == "BACKEND_PROTOCOL" and value.lower() in ("https", "grpcs"):
        # These values are not typos. The ingress cannot use TLS towards the tasks, so there is nothing to suggest.
        return None

    valid_values = _VALUES_BY_ENDING.get(ending, ("true", "false"))
    suggestion = find_closest_name(value, valid_values)
    if not suggestion:
        # In a short word, swapped letters such as `ture` are too big a difference for `find_closest_name`.
        suggestion = next((word for word in valid_values if sorted(word) == sorted(value.lower())), None)
    return suggestion if suggestion != value and problem.fault is LabelFault.BAD_VALUE else None


def _pick_group_label(app: App, index: int) -> str:
    """Return the name of the label that sets a port's group.

    This is `HAPROXY_n_GROUP` if the app has that label, and otherwise `HAPROXY_GROUP`.
    """
    port_label = f"HAPROXY_{index}_GROUP"
    return port_label if port_label in app.labels else "HAPROXY_GROUP"


def _is_for_usual_group(app: App, index: int) -> bool:
    """Return whether a port is probably meant for this ingress: its group is unset, `external` or `internal`."""
    groups = app.labels.get(_pick_group_label(app, index), "").replace(",", " ").split()
    return not groups or not USUAL_GROUPS.isdisjoint(groups)


def _check_group(app: App, route: IngressRoute, ingress: IngressFacts | None) -> Iterator[Notice]:
    """Yield a notice if the ingress serves none of a route's groups (`HAPROXY_GROUP`)."""
    known_groups = ingress.groups if ingress else USUAL_GROUPS
    if not route.groups or not known_groups.isdisjoint(route.groups):
        return

    field = _format_label_field(_pick_group_label(app, route.index))
    message = f"is {', '.join(route.groups)}, which is not a group of the ingress, so the app would not be served"
    # A name such as external-2 is no typo. It more likely belongs to a second load balancer.
    misspelt = (group for group in route.groups if not re.fullmatch(rf"({'|'.join(USUAL_GROUPS)})[._-]?\w+", group))
    guesses = (find_closest_name(group, known_groups) for group in misspelt)
    if suggestion := next(filter(None, guesses), None):
        yield Notice(Code.NOT_SERVED, field, message, did_you_mean(suggestion, ""), suggestion)
    elif ingress and ingress.is_reported:
        # The ingress has reported its real settings, so the group certainly does not exist. Without such a report,
        # `known_groups` has only the default groups, and the next branch merely warns.
        yield Notice(
            Code.NOT_SERVED, field, message, f"use {' or '.join(sorted(known_groups))}, or add it to ingress.groups"
        )
    elif ingress:
        yield Notice(Code.NO_EFFECT, field, f"is {', '.join(route.groups)}, which the ingress may not have")


def _check_service_port(app: App, route: IngressRoute, ingress: IngressFacts) -> Iterator[Notice]:
    """Yield a notice if an app asks for a service port outside the ranges that the ingress allows."""
    label = f"HAPROXY_{route.index}_PORT"
    # Every port of an app gets a service port automatically. Check that service port only if a `PORT` or `GROUP` label
    # shows that the user wants it served.
    is_requested = label in app.labels or bool(route.groups)
    if route.port and not ingress.allows_service_port(route.port) and is_requested:
        ranges = ", ".join(f"{first}-{last}" if first < last else str(first) for first, last in ingress.service_ports)
        message = f"asks for port {route.port} of the ingress, which is not in ingress.service_ports ({ranges})"
        fix = "choose a port in that range, or have it added to the inventory"
        if label in app.labels:
            yield Notice(Code.NOT_SERVED, _format_label_field(label), message, fix)
        else:
            # A route with a host name can still be reached by that name.
            yield Notice(Code.NO_EFFECT if route.hosts else Code.NOT_SERVED, port_field(app, route.index), message, fix)


def _check_https_labels(route: IngressRoute, ingress: IngressFacts) -> Iterator[Notice]:
    """Yield a notice for a redirect to HTTPS, and for HSTS, if the ingress cannot serve HTTPS."""
    if not (ingress.lacks_https and route.hosts):
        return
    fix = "remove it, or give the ingress a certificate"
    if route.redirects:
        field = _format_label_field(f"HAPROXY_{route.index}_REDIRECT_TO_HTTPS")
        yield Notice(Code.NOT_SERVED, field, "redirects to HTTPS, but the ingress has no certificate", fix)
    if route.hsts:
        field = _format_label_field(f"HAPROXY_{route.index}_USE_HSTS")
        yield Notice(Code.NO_EFFECT, field, "has no effect: the ingress has no certificate", fix)


def _check_certificates(route: IngressRoute, ingress: IngressFacts) -> Iterator[Notice]:
    """Yield a notice for each host name of a route that no certificate of the ingress covers.

    `ingress.certified` has the names in the certificates. Nothing is checked if it is None, which means that the names
    are unknown or that certificates are obtained on demand.
    """
    if ingress.certified is None:
        return
    for name in route.hosts:
        is_address = name.replace(".", "").isdigit()
        wildcard = f"*.{name.partition('.')[2]}"
        if not is_address and name not in ingress.certified and wildcard not in ingress.certified:
            message = f"has {name}, which no certificate of the ingress covers, so clients would refuse HTTPS"
            fix = "add it to ingress.domains, and run bootstrap"
            yield Notice(Code.NO_EFFECT, _format_label_field(f"HAPROXY_{route.index}_VHOST"), message, fix)


def _check_public_group(routes: Sequence[IngressRoute], ingress: IngressFacts) -> Iterator[Notice]:
    """Yield a notice if an app is in a public group, but none of its ports becomes public."""
    public = [route for route in routes if ingress.is_public(route)]
    if public and not any(route.hosts or ingress.has_public_port(route) for route in public):
        fix = f"give a port a host name, or a group of its own such as HAPROXY_{public[0].index}_GROUP"
        yield Notice(Code.NO_EFFECT, _format_label_field("HAPROXY_GROUP"), "makes none of the app's ports public", fix)


def _format_label_field(label: str) -> str:
    """Return the path by which a notice refers to one of the app's labels."""
    return f"/labels({sanitize_label(label)})"
