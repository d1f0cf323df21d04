"""Turns what a host has printed during the proxy test into one result for each proxy address.

`proxy_trial.sh` prints four kinds of lines. NUMBER is the position of the proxy's address in `list_distinct_urls`.

`source NAME URL ROUTE OUTCOME` reports the download of a package index, and `download NUMBER URL OUTCOME` a request to
a Docker mirror. The outcome is one of:

- `ok`: the expected content has arrived;
- `page STATUS`: an HTML page has arrived in its place, with a status that claims success;
- `status STATUS` or `error MESSAGE`: the download has failed, for which the destination may be to blame;
- `no-client`: the host has neither curl nor wget.

`exception NAME [FILE:LINE]` reports a source that the host sends to another proxy than the tested one.

`trial NUMBER OUTCOME` reports an answer that certainly comes from the proxy itself. The outcome is one of:

- `STATUS [METHOD…]`: an HTTP status, and the authentication methods that the proxy offers;
- `page STATUS`: the proxy claims success for a name that does not exist;
- `plain`: the proxy is declared with `https://`, but its port speaks plain HTTP;
- `no-parent`: the proxy is a relay, and cannot reach the proxy behind it;
- `error MESSAGE`: the connection has failed;
- `missing PROGRAM`: the request was not sent, because the host lacks this program.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyTrial, TrialResult
from mesosctl.model import Proxy, ProxyUrl
from mesosctl.support.text import plural
from mesosctl.tasks.common.proxy_url import extract_server

TEST_HOST_NAME = "mesosctl.invalid"
"""A host name that cannot exist (RFC 2606), so a request for it goes no further than the proxy and its name server."""
ADD_LOGIN_ADVICE = (
    "run `mesosctl proxy set http://USER@HOST:PORT`, which asks for the password; or "
    "add the proxy's user name and password to the inventory, as in: proxy: "
    "{http: URL, https: URL, username: NAME, password: env:VARIABLE}"
)
"""The advice for a proxy that requires a login.

The advice shows the whole `proxy` section, because the inventory may have the short form `proxy: URL`, which has no
place for a user name.
"""
ALLOW_ADVICE = (
    "ask the proxy's administrator whether it denies these hosts or that server; "
    "if the hosts reach the server directly, add its name or address to no_proxy"
)
EXCEPTION_ADVICE = "mesosctl keeps exceptions for single servers; remove that setting to use the inventory's proxy"
_UNKNOWN_NAME_STATUSES = ("404", "500", "502", "503", "504")
"""The statuses with which proxies report that they have accepted a request, but cannot find its server."""
_NO_TUNNEL_STATUSES = {"400", "405", "501"}
"""The statuses with which web servers reject the method CONNECT."""

BYPASS = "bypass"
"""The route to a server that is exempt from the proxy."""
DIRECT = "direct"
"""The route to a server for whose scheme there is no proxy."""


class Download(NamedTuple):
    """The outcome of one download."""

    name: str
    """A URL, or the id of one of dnf's repositories."""
    route: str
    """The proxy's URL, `BYPASS` or `DIRECT`."""
    outcome: str
    detail: str = ""

    @property
    def has_arrived(self) -> bool:
        return self.outcome == "ok"

    @property
    def status(self) -> str:
        """The HTTP status of a failed download, or "" if there is none."""
        # wget reports only the reason phrase of a refused tunnel.
        if self.detail.startswith("Proxy tunneling failed: Forbidden"):
            return "403"
        return self.detail.partition(" ")[0] if self.outcome == "status" else ""

    @property
    def title(self) -> str:
        return self.name if "://" in self.name else f"the repository {self.name}"

    @property
    def reason(self) -> str:
        """Why the download has failed."""
        if self.outcome == "page":
            return "an HTML page arrives instead"
        return f"status {self.detail}" if self.outcome == "status" else self.detail


def list_distinct_urls(proxy: Proxy) -> list[ProxyUrl]:
    """Return each of the proxy's addresses once. An address's position is its number in the host's output."""
    return list(dict.fromkeys(url for url in (proxy.http, proxy.https, proxy.ftp) if url))


def parse_trials(proxy: Proxy, answer: PrintedValues) -> list[ProxyTrial]:
    """Parse what the shell program printed on a host, and return one result for each proxy address."""
    all_sources = parse_sources(answer)
    trials = []
    for number, url in enumerate(list_distinct_urls(proxy)):
        own_lines = [line for key, line in answer.pairs("trial") if key == str(number)]
        mirrors = [_parse_download(line, url) for key, line in answer.pairs("download") if key == str(number)]
        sources = [source for source in all_sources if source.route == str(url)]
        if not (own_lines or mirrors or sources):
            continue

        trial = _combine(proxy, url, own_lines, sources, mirrors)
        if not trial.result.is_failure and _refuses_all(sources, all_sources, own_lines):
            trial = _report_undelivered(url, sources)
        trials.append(trial)

    if trials and (trials[0].result is TrialResult.UNDELIVERED or not trials[0].result.is_failure):
        trials[0] = _add_diverted_sources(trials[0], all_sources, dict(answer.pairs("exception")))
    return trials


def _add_diverted_sources(trial: ProxyTrial, sources: Sequence[Download], places: Mapping[str, str]) -> ProxyTrial:
    """Add a warning for each setting that sends a source to another proxy. `places` has FILE:LINE by source name."""
    warnings: dict[tuple[str, str], str] = {}
    for source in sources:
        if source.name in places:
            place = places[source.name] or "a setting of the package manager"
            failure = "" if source.has_arrived else f", where it fails: {source.reason}"
            warning = f"{place} sends {source.title} to another proxy ({extract_server(source.route)}){failure}"
            warnings.setdefault((place, source.route), warning)
    if not warnings:
        return trial

    message = "; ".join([*warnings.values(), trial.message.replace("the proxy", "the inventory's proxy", 1)])
    return replace(trial, message=message, fix=f"{EXCEPTION_ADVICE}; {trial.fix}" if trial.fix else EXCEPTION_ADVICE)


def parse_sources(answer: PrintedValues) -> list[Download]:
    """Return the downloads of package indexes in a host's output. They are sorted, because they end in any order."""
    lines = (line.split(" ", 4) for line in answer.all("source"))
    sources = (Download(name, *rest) for name, _url, *rest in lines)
    return sorted(sources, key=lambda source: (source.name.split("/"), source.route))


def _parse_download(line: str, proxy_url: ProxyUrl) -> Download:
    url, *outcome = line.split(" ", 2)
    return Download(url, str(proxy_url), *outcome)


def _refuses_all(sources: Sequence[Download], all_sources: Sequence[Download], own_lines: Sequence[str]) -> bool:
    """Return whether none of the `sources` behind a proxy has arrived, and the proxy is to blame for that."""
    if not sources or any(source.has_arrived for source in sources):
        return False
    if not any(source.has_arrived for source in all_sources):
        return True

    # The host has a mirror that needs no proxy, and the remaining sources may simply be dead. So only a clear refusal
    # counts: 403, or a client error that the proxy also sends for a name that does not exist.
    refusals = {"403", *(line for line in own_lines if line.startswith("4"))}
    return any(source.status in refusals for source in sources)


def _report_undelivered(url: ProxyUrl, sources: Sequence[Download]) -> ProxyTrial:
    first = sources[0]
    message = f"the proxy delivers no package source ({url}): {first.title}: {first.reason}"
    fix = f"{advise_on_failure(first)}; if packages need no proxy, set proxy.tools.packages to false"
    return ProxyTrial(proxy=str(url), result=TrialResult.UNDELIVERED, message=message, fix=fix)


def advise_on_failure(download: Download) -> str:
    """Return what to do about a download that has failed."""
    if download.route == BYPASS:
        return "remove this server from no_proxy"
    if download.route == DIRECT:
        return "set both proxy.http and proxy.https in the inventory"
    if download.status == "407":
        return "check proxy.username and proxy.password in the inventory"
    if "certificate" in download.detail.lower():
        return "if the proxy inspects TLS, set proxy.ca to the certificate of its CA"
    if download.status == "403" or download.outcome == "page":
        return ALLOW_ADVICE
    return "check the proxy's address and port, and that it reaches this server; or add the server to no_proxy"


def _combine(
    proxy: Proxy, url: ProxyUrl, own_lines: Sequence[str], sources: Sequence[Download], mirrors: Sequence[Download]
) -> ProxyTrial:
    """Return the result for one proxy address, from the proxy's own answers and from the downloads through it."""
    own = _interpret_own_answers(proxy, url, own_lines)
    indexes = [source.title for source in sources if source.has_arrived]
    delivered = indexes[:1] + [mirror.title for mirror in mirrors if mirror.has_arrived]
    if len(indexes) > 1:
        delivered.append(plural(len(indexes) - 1, "other source"))
    failed = [download for download in (*sources, *mirrors) if download.outcome not in ("ok", "no-client")]

    if own and own.result.is_failure:
        is_wrong_password = own.result is TrialResult.REFUSED and proxy.username
        if is_wrong_password or not delivered:
            return own
        # Some proxies let servers download from chosen destinations, and demand a login or drop the connection for all
        # others. Such a proxy is of use, so it must not be refused.
        message = f"the proxy delivers {delivered[0]}, but for other requests {own.message}"
        return replace(own, result=TrialResult.FORBIDDEN, message=message)

    # If other sources arrive, a page may be all that is left of a vendor's server.
    suspects = mirrors if indexes else failed
    if page := next((download for download in suspects if download.outcome == "page"), None):
        message = f"the proxy answers with a block page ({url}): {page.title} is an HTML page with status {page.detail}"
        return ProxyTrial(proxy=str(url), result=TrialResult.BLOCKED, message=message, fix=ALLOW_ADVICE)

    if delivered:
        message = f"{_describe_acceptance(proxy, url)}, and delivers {' and '.join(delivered)}"
        trial = ProxyTrial(proxy=str(url), result=TrialResult.ACCEPTED, message=message)
    else:
        assert own, "without a successful download, the host always asks the proxy itself"
        trial = own

    if failed:
        return _add_failed_download(trial, failed[0])
    if delivered or trial.result is TrialResult.UNTRIED:
        return trial
    reason = (
        "the host has neither curl nor wget"
        if mirrors
        else "the host uses this proxy for no package source or Docker mirror"
    )
    return replace(trial, message=f"{trial.message}; no download was tested, because {reason}")


def _add_failed_download(trial: ProxyTrial, download: Download) -> ProxyTrial:
    """Add to a result that a download has failed. That is no failure of the proxy, but deserves a warning."""
    if download.status == "403":
        message = f"the proxy answers ({trial.proxy}), but it or the server blocks {download.title} with status 403"
        return replace(trial, result=TrialResult.FORBIDDEN, message=message, fix=ALLOW_ADVICE)

    return replace(
        trial,
        message=f"{trial.message}; it was not shown that it delivers {download.title}: {download.reason}",
        fix="if the hosts need this server, check that it is up and that the proxy can reach it",
    )


def _describe_acceptance(proxy: Proxy, url: ProxyUrl) -> str:
    return f"the proxy {'accepted the login' if proxy.username else 'answers'} ({url})"


def _interpret_own_answers(proxy: Proxy, url: ProxyUrl, lines: Sequence[str]) -> ProxyTrial | None:
    """Return the most telling result of a proxy's `trial` lines, or None if there are none."""
    if "404" in lines and _NO_TUNNEL_STATUSES.intersection(lines):
        message, fix = f"this is a web server, not a proxy ({url})", "check the proxy's address and port"
        return ProxyTrial(proxy=str(url), result=TrialResult.UNDELIVERED, message=message, fix=fix)

    trials = (_interpret_own_answer(proxy, url, line) for line in lines)
    return min(trials, key=lambda trial: list(TrialResult).index(trial.result), default=None)


def _interpret_own_answer(proxy: Proxy, url: ProxyUrl, line: str) -> ProxyTrial:
    """Turn the outcome in a `trial` line into a result, with a message and a fix."""
    status, _, detail = line.partition(" ")
    fix = ""
    match status:
        case "401" | "407":  # tinyproxy answers a wrong password with 401
            return _interpret_login_demand(proxy, url, methods=detail.split())
        case "missing":
            result, message = TrialResult.UNTRIED, f"the proxy was not tried ({url}): the host has no {detail}"
        case "error":
            result, message = TrialResult.UNREACHABLE, f"the proxy cannot be reached ({url}): {detail}"
            fix = "check its address and port, and any firewalls in between"
        case "no-parent":
            result, message = TrialResult.UNREACHABLE, f"the proxy behind the relay cannot be reached ({url})"
            fix = "check the line `Proxy` in the relay's cntlm.conf, and any firewalls in between"
        case "plain":
            result, message = TrialResult.WRONG_SCHEME, f"the proxy speaks plain HTTP, not TLS ({url})"
            fix = _advise_plain_scheme(proxy, url)
        case _ if status.startswith("2") or status in _UNKNOWN_NAME_STATUSES:
            result, message = TrialResult.ACCEPTED, _describe_acceptance(proxy, url)
        case _:
            # A proxy that allows only some destinations answers like this, so it is no failure.
            how = "a block page" if status == "page" else f"status {status}"
            result = TrialResult.FORBIDDEN
            message = f"the proxy answers ({url}), but forbids the test address {TEST_HOST_NAME} with {how}"
            message += "; that does not show whether the password is right" if proxy.username else ""

    return ProxyTrial(proxy=str(url), result=result, message=message, fix=fix)


def _interpret_login_demand(proxy: Proxy, url: ProxyUrl, *, methods: Sequence[str]) -> ProxyTrial:
    """Return the result for a proxy that has asked for credentials, and offers these authentication methods."""
    result = TrialResult.REFUSED
    if "Cntlm" in methods:
        message = f"the proxy behind Cntlm refused the login ({url})"
        fix = "correct the user, the domain and the password in the relay's cntlm.conf, and restart Cntlm"
    elif methods and "basic" not in map(str.lower, methods):
        result = TrialResult.UNSUPPORTED
        message = f"the proxy offers only {', '.join(dict.fromkeys(methods))} ({url}); apt, wget and Docker need Basic"
        # Debian's Cntlm cannot log in with Kerberos.
        if "ntlm" in map(str.lower, methods):
            alternative = "declare a relay such as Cntlm as the proxy (see `mesosctl explain docs/proxy.md`)"
        else:
            alternative = "install from a bundle (see `mesosctl explain docs/offline.md`)"
        fix = f"ask the proxy's administrator to admit the hosts with Basic authentication or none, or {alternative}"
    elif proxy.username:
        message = f"the proxy refused the login of {proxy.username} ({url})"
        fix = "correct proxy.username and proxy.password in the inventory"
    else:
        message, fix = f"the proxy requires a login ({url})", ADD_LOGIN_ADVICE
    return ProxyTrial(proxy=str(url), result=result, message=message, fix=fix)


def _advise_plain_scheme(proxy: Proxy, url: ProxyUrl) -> str:
    """Return advice with the inventory's lines for a proxy that was declared with `https://` by mistake."""
    plain_url = replace(url, scheme="http")
    declared = {"http": proxy.http, "https": proxy.https, "ftp": proxy.ftp}
    lines = [f"`{key}: {plain_url}`" for key, address in declared.items() if address == url]
    advice = f"a proxy for https addresses is also reached with http://, so write {' and '.join(lines)} under `proxy`"
    # The short form replaces the whole section, so it is offered only if the section has nothing else.
    if proxy.http == proxy.https == url and replace(proxy, http=None, https=None, ftp=None) == Proxy():
        advice += f", or `proxy: {plain_url}`"
    elif proxy.username:
        advice += ", and keep the user name and password"
    return advice
