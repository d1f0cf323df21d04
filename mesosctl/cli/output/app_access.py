"""Shows how to reach an app, and the last output of an instance that has failed."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.inspection.apps.access import AppAccess
from mesosctl.inspection.apps.logs import LogExcerpt
from mesosctl.shared.marathon_model.answers.serving import AppUrl


def access_lines(access: AppAccess) -> Iterator[str]:
    """A URL that is not served is not among them, only among the warnings."""
    for url in access.served:
        yield f"URL: {_reachable_by(url)}"
    for url in access.unconfirmed:
        yield f"URL: {_reachable_by(url)} (not confirmed)"
    if access.trial:
        yield f"try it without DNS: {access.trial}"
    for name in access.names[:1]:
        yield f"name: {name}"
    for vip in access.vips:
        yield f"VIP: {vip}"


def warning_lines(access: AppAccess) -> list[str]:
    unknown = (url for url in access.unconfirmed if url.required)
    texts = [
        *(
            f"{url.url or f'the port with index {url.port_index}'} is not served: {url.message}"
            for url in access.unserved
        ),
        *(f"it is unknown whether the ingress serves this app: {url.message}" for url in unknown),
        *(f"{warning.message}; {warning.fix}" if warning.fix else warning.message for warning in access.warnings),
    ]
    return [f"warning: {text}" for text in dict.fromkeys(texts)]


def excerpt_lines(excerpt: LogExcerpt) -> Iterator[tuple[str, list[str]]]:
    """A heading and the quoted lines, for each file."""
    if error := excerpt.error:
        yield ": ".join(filter(None, ("its output cannot be read", error.where, error.what))), []
    for end in excerpt.files:
        origin = f"{end.source.container or end.source.task.short} on {end.source.task.host}"
        yield f"the end of {end.name} ({origin}):", [f"| {line}" for line in end.lines]


def _reachable_by(url: AppUrl) -> str:
    return url.url if url.public else f"{url.url} (internal networks only)"
