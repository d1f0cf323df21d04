"""Formats the addresses of a Marathon app, the warnings about those addresses, and the last output of a failed
instance.

The `mesosctl app` commands print these lines. Requests for an app's URL go to the ingress, which is the cluster's
HAProxy. A URL is "served" if the ingress reports that it routes the URL to the app. A URL is "unconfirmed" if the
ingress has reported nothing about it.
"""

from collections.abc import Iterator

from mesosctl.apps.inspection.access import AppAccess
from mesosctl.apps.inspection.logs import LogExcerpt
from mesosctl.shared.marathon_model.answers.serving import AppUrl


def format_access(access: AppAccess) -> Iterator[str]:
    """Yield a line for each way to reach the app: its URLs, a curl command to try, and its VIPs or else its name.

    URLs that are known not to be served are left out, because `format_access_warnings` reports them.
    """
    for url in access.served:
        # By default every app gets a TCP port, even a worker that never listens on it.
        if url.url.startswith("tcp:"):
            yield f"service port: {_format_url(url, url.message)}, if the app accepts connections"
        else:
            yield f"URL: {_format_url(url, url.message)}"
    for url in access.unconfirmed:
        yield f"URL: {_format_url(url)} (not confirmed)"
    if access.curl_command:
        yield f"try it without DNS: {access.curl_command}"
    if access.names and not access.vips:
        yield f"name: {access.names[0]}"
    for vip in access.vips:
        yield f"VIP: {vip}"


def format_access_warnings(access: AppAccess) -> list[str]:
    """Return the warnings about an app, without duplicates.

    There is a warning for each unserved or unconfirmed URL. The warnings that Marathon reports about the app follow.
    """
    texts: list[str] = []
    for url in access.unserved:
        subject = url.url or f"the port with index {url.port_index}"
        texts.append(f"{subject} is not served: {url.message}")
    for url in access.unconfirmed:
        if url.required:
            texts.append(f"it is unknown whether the ingress serves this app: {url.message}")
    for warning in access.warnings:
        texts.append(f"{warning.message}; {warning.fix}" if warning.fix else warning.message)

    return [f"warning: {text}" for text in dict.fromkeys(texts)]


def format_log_excerpt(excerpt: LogExcerpt) -> Iterator[tuple[str, list[str]]]:
    """Yield a heading and the quoted last lines for each of a task's log files.

    If the output could not be read, the first item has the error as its heading, and an empty list of lines.
    """
    if error := excerpt.error:
        yield ": ".join(filter(None, ("its output cannot be read", error.where, error.what))), []
    for tail in excerpt.files:
        origin = f"{tail.source.container or tail.source.task.short} on {tail.source.task.host}"
        yield f"the end of {tail.name} ({origin}):", [f"| {line}" for line in tail.lines]


def _format_url(url: AppUrl, remark: str = "") -> str:
    remarks = "; ".join(filter(None, ("" if url.public else "internal networks only", remark)))
    return f"{url.url} ({remarks})" if remarks else url.url
