"""The proxy test: finds out from the hosts whether their tools can use the inventory's proxy.

`check`, `bootstrap`, `proxy set`, `proxy test`, `doctor` and `verify` all get their result from `gather`. The test,
called a *trial* in the code, does not depend on the proxy settings that the hosts have now. It has two steps:

1. The host downloads what it really needs: its package manager fetches the index of each source (`proxy_sources.sh`),
   and curl or wget contacts a Docker mirror.
2. If there is no such file or client, or if the download fails, the host asks the proxy for a name that cannot exist.
   Any answer then comes from the proxy itself, so this step tells a broken proxy from a broken destination, and needs
   no internet.

`proxy_trial.sh` sends the requests, and `proxy_answers.py` interprets the answers.
"""

import base64
import shlex
from collections.abc import Callable, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyTrial, TrialResult
from mesosctl.inspection.proxy.proxy_answers import TEST_HOST_NAME, list_distinct_urls, parse_trials
from mesosctl.model import Cluster, Host, Proxy, ProxyUrl, Role
from mesosctl.support.frozen import frozen
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.common.proxy_url import format_login, make_urls, password, with_login
from mesosctl.tasks.proxy.advice import list_proxied_mirrors
from mesosctl.tasks.proxy.ca import SYSTEM_BUNDLES
from mesosctl.tasks.proxy.tools.package_managers import APT_CONF, DNF_CONF
from mesosctl.templates import render

GIT_PORT = 9418
DOWNLOAD_SECONDS = 10
REQUEST_SECONDS = 15
SOURCE_SECONDS = 60
DOWNLOAD_FAILURES = ("package-download", "package-unknown")
"""The ids of package installation errors whose real cause may be that the proxy has refused the download."""


@frozen(kw_only=True)
class Destinations:
    """What a host may download to test the proxy."""

    package_sources: bool = False
    """Whether to download the index of each of the host's package sources."""
    registry: str = ""
    """The URL of a Docker registry, or "" for none."""
    registry_ca: str = ""
    """The certificates of the registry's private CA, as PEM."""
    no_proxy: str = ""
    """The servers that bypass the proxy, as the value of the environment variable."""


def gather(run: Run, proxy: Proxy | None = None, *, with_git: bool = False) -> dict[str, list[ProxyTrial]]:
    """Test the proxy from all reachable hosts of `run`, and return the results by host name.

    `proxy` defaults to the inventory's. With `with_git`, a result also says if the proxy forbids the port of git://.
    """
    tested = proxy or run.cluster.proxy
    if not tested.configured:
        return {}
    answers = gather_answers(run, tested, with_git and tested.tools.git)
    return {
        name: [_add_forbidden_git_port(trial, answer) for trial in parse_trials(tested, answer)]
        for name, answer in answers.items()
    }


def gather_answers(run: Run, proxy: Proxy, with_git: bool = False) -> dict[str, PrintedValues]:
    """Run the proxy test, and return what each host has printed."""
    return ask_one_host_first(
        run,
        run.alive,
        lambda host: build_program(proxy, choose_destinations(run.cluster, host), with_git=with_git),
        is_login_refused=lambda answer: bool(find_refused_login(parse_trials(proxy, answer))),
    )


def _add_forbidden_git_port(trial: ProxyTrial, answer: PrintedValues) -> ProxyTrial:
    """Add a warning if the proxy accepts other requests but no tunnel for git://, as Squid does by default."""
    if trial.result is not TrialResult.ACCEPTED or trial.proxy not in answer.all("forbids_git"):
        return trial
    fix = f"for git://, ask the proxy's administrator to allow CONNECT to port {GIT_PORT}, or use https:// remotes"
    return replace(
        trial,
        result=TrialResult.FORBIDDEN,
        message=f"{trial.message}; but it forbids port {GIT_PORT}, so git:// will fail",
        fix=f"{trial.fix}; {fix}" if trial.fix else fix,
    )


def ask_one_host_first(
    run: Run, hosts: Sequence[Host], build: Callable[[Host], str], *, is_login_refused: Callable[[PrintedValues], bool]
) -> dict[str, PrintedValues]:
    """Run a program that logs in to a proxy on one host, and then on the others. Return the output by host name.

    If the proxy refuses the first login, the other hosts do not try, because a wrong password from hundreds of hosts
    would lock the account.
    """
    remaining = list(hosts)
    answers: dict[str, PrintedValues] = {}
    # A host whose SSH connection fails has not tried the credentials, so the next host takes its place.
    while remaining and not answers:
        answers = ask(run, "proxy trial", build, hosts=[remaining.pop(0)])
    if remaining and not any(map(is_login_refused, answers.values())):
        answers |= ask(run, "proxy trial", build, hosts=remaining)
    return {host.name: answers[host.name] for host in hosts if host.name in answers}


def find_refused_login(trials: Sequence[ProxyTrial]) -> ProxyTrial | None:
    """Return the first result in which a proxy refused the credentials, or None."""
    return next((trial for trial in trials if trial.result is TrialResult.REFUSED), None)


def find_failure(trials: Sequence[ProxyTrial]) -> ProxyTrial | None:
    """Return the first result which proves that a host cannot use one of its proxies, or None."""
    return next((trial for trial in trials if trial.result.is_failure), None)


def tests_package_sources(cluster: Cluster) -> bool:
    """Return whether the hosts need their package sources, and their package managers get the proxy."""
    return cluster.proxy.tools.packages and not cluster.bundle


def choose_destinations(cluster: Cluster, host: Host) -> Destinations:
    """Return what a host needs to download through the proxy, according to the inventory."""
    mirrors = list_proxied_mirrors(cluster) if host.has(Role.AGENT) else []
    registry = mirrors[0] if mirrors else ""
    return Destinations(
        package_sources=tests_package_sources(cluster),
        registry=registry,
        registry_ca=cluster.docker.authorities.get(urlsplit(registry).netloc, ""),
        no_proxy=no_proxy.format_for_environment(cluster),
    )


def build_program(proxy: Proxy, destinations: Destinations, *, with_git: bool = False) -> str:
    """Return the shell program that tests each of the proxy's addresses. The program's text contains the password."""
    # The clients get one list of CAs. A registry's CA must not be able to vouch for a proxy that gets the password.
    speaks_tls = any(url.scheme == "https" for url in list_distinct_urls(proxy))
    trial_variables = {
        "packages": "1" if destinations.package_sources else "",
        "registry": f"{destinations.registry.rstrip('/')}/v2/" if destinations.registry else "",
        "declared_routes": " ".join(map(str, list_distinct_urls(proxy))),
        "download_seconds": str(DOWNLOAD_SECONDS),
        "request_seconds": str(REQUEST_SECONDS),
        "test_name": TEST_HOST_NAME,
        "system_bundles": SYSTEM_BUNDLES,
        "ca": "\n".join([*proxy.authorities, "" if speaks_tls else destinations.registry_ca]).strip(),
    }
    text = build_source_functions(proxy, destinations.no_proxy) if destinations.package_sources else ""
    text += render_script("inspection/proxy/proxy_trial.sh", trial_variables)

    for number, url in enumerate(list_distinct_urls(proxy)):
        arguments = (number, url.scheme, url.host, url.port, with_login(proxy, url), url)
        text += shlex.join(["select_proxy", *map(str, arguments)])
        for purpose in _list_purposes(proxy, url):
            text += f" && try_proxy {purpose} {shlex.quote(_build_request(proxy, url, purpose))}"
        if with_git and url == (proxy.http or proxy.https):
            requests = (_build_request(proxy, url, purpose) for purpose in ("git", "https"))
            text += f" && try_git_port {shlex.join(requests)}"
        text += "\n"
    return text + '[ -z "$trusted" ] || rm -f "$trusted"\n'


def build_source_functions(proxy: Proxy, exceptions: str) -> str:
    """Return `proxy_sources.sh` with the package managers' settings for `proxy`. `exceptions` becomes no_proxy."""
    dnf_proxy = str(proxy.https or proxy.http or "")
    networks = [entry for entry in exceptions.split(",") if "/" in entry]
    variables = {
        "apt_name": APT_CONF.rpartition("/")[2],
        "apt_conf": render(APT_CONF, make_urls(proxy), direct=()),
        "dnf_conf": render(DNF_CONF["dnf"], address=dnf_proxy, username=proxy.username or "", password=password(proxy)),
        "new_no_proxy": exceptions,
        "address_prefixes": " ".join(prefix for network in networks for prefix in no_proxy.split_network(network)),
        "proxy_ca": "\n".join(proxy.authorities),
        "system_bundles": SYSTEM_BUNDLES,
        "idle_seconds": str(REQUEST_SECONDS),
        "source_seconds": str(SOURCE_SECONDS),
    }
    return render_script("inspection/proxy/proxy_sources.sh", variables)


def _list_purposes(proxy: Proxy, url: ProxyUrl) -> list[str]:
    """Return the kinds of addresses for which the proxy at `url` must be tested.

    http and https are tested separately, because proxies have separate rules for plain requests and for tunnels. A
    request for ftp is a plain request too, so ftp needs a test only if it has a proxy of its own.
    """
    purposes = []
    if url == proxy.http:
        purposes.append("http")
    elif url == proxy.ftp:
        purposes.append("ftp")
    if url == proxy.https:
        purposes.append("https")
    return purposes


def _build_request(proxy: Proxy, url: ProxyUrl, purpose: str) -> str:
    """Return the request for `TEST_HOST_NAME`: a CONNECT for https and git, and otherwise a GET."""
    headers = "User-Agent: mesosctl\r\n"
    # openssl ends only when the proxy closes the connection. A plain proxy must not get this header: Cntlm would pass
    # it on, and its NTLM handshake needs a connection that stays open.
    if url.scheme == "https":
        headers += "Connection: close\r\n"
    if proxy.username:
        headers += f"Proxy-Authorization: Basic {base64.b64encode(format_login(proxy).encode()).decode()}\r\n"

    if port := {"https": 443, "git": GIT_PORT}.get(purpose):
        return f"CONNECT {TEST_HOST_NAME}:{port} HTTP/1.1\r\nHost: {TEST_HOST_NAME}:{port}\r\n{headers}\r\n"
    return f"GET http://{TEST_HOST_NAME}/ HTTP/1.1\r\nHost: {TEST_HOST_NAME}\r\n{headers}\r\n"
