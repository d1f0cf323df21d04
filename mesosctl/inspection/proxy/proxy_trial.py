"""Tests from the hosts whether the inventory's proxy is reachable and accepts the inventory's credentials.

The test, called a *trial* in the code, does not depend on the proxy settings that the hosts have now. Each host sends
the proxy a request for a host name that cannot exist (RFC 2606). So no request goes beyond the proxy and its name
server, and the test needs no internet. Every answer comes from the proxy itself. Even an error page such as "host not
found" shows that the proxy has accepted the credentials.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Sequence

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyTrial, TrialResult
from mesosctl.model import Host, Proxy, ProxyUrl
from mesosctl.tasks.common.proxy_url import format_login

TEST_HOST_NAME = "mesosctl.invalid"
TIMEOUT_SECONDS = 15
DOWNLOAD_FAILURES = ("package-download", "package-unknown")
"""The ids of package installation errors whose real cause may be that the proxy has refused the download."""
ADD_LOGIN_ADVICE = (
    "add the login to the inventory, as in: proxy: {http: URL, https: URL, username: NAME, password: env:VARIABLE}"
)
"""The advice for a proxy that requires a login.

The advice shows the whole `proxy` section, because the inventory may have the short form `proxy: URL`, which has no
place for a user name.
"""


def gather(run: Run, hosts: Sequence[Host] | None = None, proxy: Proxy | None = None) -> dict[str, list[ProxyTrial]]:
    """Test the proxy from the hosts, and return the results by host name.

    One host goes first. If the proxy refuses the credentials there, the other hosts do not try, because a wrong
    password from hundreds of hosts would lock the account. By default, the inventory's proxy is tested from all
    reachable hosts of `run`.
    """
    proxy = proxy or run.cluster.proxy
    if not proxy.configured:
        return {}

    if hosts is None:
        hosts = run.alive
    program = build_program(proxy)

    trials: dict[str, list[ProxyTrial]] = {}
    first_host, other_hosts = hosts[:1], hosts[1:]
    for batch in (first_host, other_hosts):
        if any(map(find_refused_login, trials.values())):
            break
        answers = ask(run, "proxy trial", lambda host: program, hosts=batch)
        trials |= {host.name: parse_trials(proxy, answers[host.name]) for host in batch if host.name in answers}
    return trials


def find_refused_login(trials: Sequence[ProxyTrial]) -> ProxyTrial | None:
    """Return the first result in which a proxy refused the credentials, or None."""
    return next((trial for trial in trials if trial.result is TrialResult.REFUSED), None)


def has_failed(trials: Sequence[ProxyTrial]) -> bool:
    """Return whether these results prove that a host cannot use one of its proxies."""
    return any(trial.result in (TrialResult.REFUSED, TrialResult.UNREACHABLE) for trial in trials)


def build_program(proxy: Proxy) -> str:
    """Return the shell program that sends the test requests. The program's text contains the password.

    `proxy_trial.sh` defines the function `try_proxy`. Each call of that function sends one request to one proxy, and
    prints the outcome with the proxy's number.
    """
    text = render_script(
        "inspection/proxy/proxy_trial.sh", {"seconds": str(TIMEOUT_SECONDS), "ca": "".join(proxy.authorities)}
    )
    for number, url in enumerate(_list_distinct_urls(proxy)):
        call = f"try_proxy {number} {url.scheme} {shlex.quote(url.host)} {url.port}"
        text += " && ".join(f"{call} {shlex.quote(request)}" for request in _build_requests(proxy, url)) + "\n"
    return text


def parse_trials(proxy: Proxy, answer: PrintedValues) -> list[ProxyTrial]:
    """Parse what the shell program printed on a host, and return one result for each proxy address.

    A proxy may have got two requests, with different results. In that case the order of the enum `TrialResult` decides.
    REFUSED comes first in that enum, so a refusal is never hidden.
    """
    urls = _list_distinct_urls(proxy)
    order = list(TrialResult)
    by_proxy: dict[str, list[ProxyTrial]] = {}
    for number, outcome in answer.pairs("trial"):
        status, _, detail = outcome.partition(" ")
        by_proxy.setdefault(number, []).append(_interpret_status(proxy, urls[int(number)], status, detail))
    return [min(trials, key=lambda trial: order.index(trial.result)) for trials in by_proxy.values()]


def _list_distinct_urls(proxy: Proxy) -> list[ProxyUrl]:
    return list(dict.fromkeys(url for url in (proxy.http, proxy.https, proxy.ftp) if url))


def _build_requests(proxy: Proxy, url: ProxyUrl) -> list[str]:
    """Return the HTTP requests to send to the proxy at `url`.

    The proxy for http or ftp gets a GET, and the proxy for https gets a CONNECT. A proxy that serves both purposes gets
    both, because proxies have separate rules for plain requests and for tunnels.
    """
    headers = "User-Agent: mesosctl\r\nConnection: close\r\n"
    if proxy.username:
        headers += f"Proxy-Authorization: Basic {base64.b64encode(format_login(proxy).encode()).decode()}\r\n"

    plain = f"GET http://{TEST_HOST_NAME}/ HTTP/1.1\r\nHost: {TEST_HOST_NAME}\r\n{headers}\r\n"
    tunnel = f"CONNECT {TEST_HOST_NAME}:443 HTTP/1.1\r\nHost: {TEST_HOST_NAME}:443\r\n{headers}\r\n"
    requests: list[str] = []
    if url in (proxy.http, proxy.ftp):
        requests.append(plain)
    if url == proxy.https:
        requests.append(tunnel)
    return requests


def _interpret_status(proxy: Proxy, url: ProxyUrl, status: str, detail: str) -> ProxyTrial:
    """Turn the outcome of one request into a result, with a message and a fix.

    The meaning of `detail` depends on `status`:

    - an HTTP status: `detail` lists the authentication methods that the proxy offers;
    - `missing`: the request was not sent, and `detail` is the program that the host lacks;
    - `error`: the connection failed, and `detail` is the error message.
    """
    fix = ""
    match status:
        case "missing":
            result, message = TrialResult.UNTRIED, f"the proxy was not tried ({url}): the host has no {detail}"
        case "error":
            result, message = TrialResult.UNREACHABLE, f"the proxy cannot be reached ({url}): {detail}"
            fix = "check its address and port, and any firewalls in between"
        case "401" | "407" if detail and "basic" not in detail.lower().split():
            result = TrialResult.UNSUPPORTED
            message = f"the proxy offers only {', '.join(detail.split())} ({url}); apt, wget and Docker need Basic"
            fix = (
                "ask the proxy's administrator to allow Basic authentication for the hosts, or use a relay such as "
                "Cntlm"
            )
        case "401" | "407" if proxy.username:  # tinyproxy answers a wrong password with 401
            result, message = TrialResult.REFUSED, f"the proxy refused the login of {proxy.username} ({url})"
            fix = "correct proxy.username and proxy.password in the inventory"
        case "401" | "407":
            result, message = TrialResult.REFUSED, f"the proxy requires a login ({url})"
            fix = ADD_LOGIN_ADVICE
        # The test address does not exist, so these errors mean that the proxy let the request through.
        case _ if status.startswith("2") or status in ("404", "500", "502", "503", "504"):
            result = TrialResult.ACCEPTED
            message = f"the proxy {'accepted the login' if proxy.username else 'answers'} ({url})"
        case _:
            result = TrialResult.FORBIDDEN
            message = f"the proxy answers ({url}), but forbids the test address {TEST_HOST_NAME} with status {status}"
            message += "; that does not show whether the login is right" if proxy.username else ""

    return ProxyTrial(proxy=str(url), result=result, message=message, fix=fix)
