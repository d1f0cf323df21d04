"""The checks that `mesosctl verify` runs for the outbound HTTP proxy.

Each tool (login shells, wget, Docker, Maven, git, the package manager …) must use the proxy to reach the outside, and
must connect to the cluster's own hosts directly. The tool name "profile" stands for login shells, which read
/etc/profile.
"""

import re
import shlex
import xml.etree.ElementTree
from dataclasses import replace
from urllib.parse import quote

import pytest
from testinfra.host import Host

from mesosctl.engine.scripts import TELL, render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_detours, proxy_overrides, proxy_processes
from mesosctl.model import Cluster, ProxyUrl, Role, Secret
from mesosctl.model import Host as Node
from mesosctl.model.user_account import UserAccount
from mesosctl.settings.proxy_syntax import split_port
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.proxy.ca import SYSTEM_BUNDLES
from mesosctl.verify.accounts import look_up_account, read_as_owner
from mesosctl.verify.checks import When, check

TITLE = "Proxy"

ROOT_ONLY_FILES = (
    "/etc/apt/apt.conf.d/90mesosctl-proxy",
    "/etc/systemd/system/docker.service.d/http-proxy.conf",
    "/etc/sysconfig/docker",
    "/etc/default/docker",
)
"""Files with proxy settings that only root's programs read. No other user needs access to these files."""

FILES_OF_TOOLS = (
    *("/etc/mesosctl-proxy.sh", "/etc/mesosctl-docker-proxy.env", "/etc/mesos-agent-proxy.sh"),
    *("/etc/profile.d/proxy.sh", "/etc/wgetrc", "/etc/wget2rc", "/etc/gitconfig", "/etc/dnf/dnf.conf", "/etc/yum.conf"),
)
"""Files that other accounts may read only without the password, unless `proxy.credentials_for` is `everyone`."""

URL_CREDENTIALS = re.compile(r"//[^/@]*@")
"""Matches the credentials in a URL."""


def configures_tool(name: str) -> When:
    """Return a condition for `@check`: the cluster has a proxy, and mesosctl configures the tool `name` to use it."""
    return lambda cluster: cluster.proxy.configured and bool(getattr(cluster.proxy.tools, name))


def reveal_password(password: Secret) -> str:
    """Return the proxy's password. Skips the check if the machine that runs mesosctl does not have the password."""
    if password.value is None:
        pytest.skip(f"the proxy's password ({password.reference}) is not available")
    return password.value


def format_proxy_url(cluster: Cluster, proxy: ProxyUrl) -> str:
    """Return the proxy's URL with its credentials, as in the environment variables (RFC 3986, 3.2.1)."""
    credentials = ""
    if cluster.proxy.username:
        password = f":{quote(reveal_password(cluster.proxy.password), safe='')}" if cluster.proxy.password else ""
        credentials = f"{quote(cluster.proxy.username, safe='')}{password}@"
    return f"{proxy.scheme}://{credentials}{bracket_ipv6(proxy.host)}:{proxy.port}"


def get_expected_urls(cluster: Cluster) -> dict[str, str]:
    """Return the URL of the declared proxy for each scheme that has one, with credentials."""
    declared = {"http": cluster.proxy.http, "https": cluster.proxy.https, "ftp": cluster.proxy.ftp}
    return {scheme: format_proxy_url(cluster, proxy) for scheme, proxy in declared.items() if proxy}


def list_declared_hosts(cluster: Cluster) -> set[str]:
    return {split_port(entry)[0] for entry in cluster.proxy.no_proxy.hosts}


def list_direct_hosts(cluster: Cluster) -> set[str]:
    """Return the names and addresses that must be reached without the proxy."""
    nodes = {name for node in cluster.hosts for name in node.names_in_cluster}
    return list_declared_hosts(cluster) | (nodes if cluster.proxy.no_proxy.nodes else set())


def assert_proxy_urls(
    actual_urls: dict[str, str], cluster: Cluster, schemes: tuple[str, ...] = ("http", "https", "ftp")
) -> None:
    """Fail unless `actual_urls` has the declared proxy for each of the `schemes`.

    The failure messages never show a password.
    """
    for scheme, expected_url in get_expected_urls(cluster).items():
        if scheme in schemes:
            actual_url = actual_urls.get(scheme, "").rstrip("/")
            without_credentials = URL_CREDENTIALS.sub("//", actual_url) or "no proxy"
            assert without_credentials == URL_CREDENTIALS.sub("//", expected_url), (
                f"{scheme} goes to {without_credentials}"
            )
            assert actual_url == expected_url, f"{scheme} goes to the proxy with a different login, or none"


def assert_no_proxy_list(value: str, cluster: Cluster) -> None:
    """Fail if the value of a `no_proxy` setting lacks a host that must be reached directly."""
    missing = list_direct_hosts(cluster) - set(re.split(r"[,\s]+", value))
    assert not missing, f"not reached directly: {', '.join(sorted(missing))}"


def get_credentials(cluster: Cluster) -> tuple[str, str]:
    """Return the user name and the password for the proxy. Each is "" if the inventory does not set it."""
    proxy = cluster.proxy
    return proxy.username or "", reveal_password(proxy.password) if proxy.password else ""


def list_proxy_users(host: Host, cluster: Cluster, *, with_root: bool = False) -> list[UserAccount]:
    """Return the accounts of the users in `proxy.users`, leaving out users that the host does not have."""
    names = dict.fromkeys(("root", *cluster.proxy.users) if with_root else cluster.proxy.users)
    accounts = (look_up_account(host, name) for name in names)
    return [account for account in accounts if account]


def parse_variables(text: str) -> dict[str, str]:
    return {name: value for name, _, value in (line.partition("=") for line in text.splitlines())}


def run_query_program(host: Host, program: str) -> PrintedValues:
    """Run a shell program that reports values with `tell KEY VALUE`, and return those values by key.

    `TELL` defines the shell function `tell`, which prints the line `LABEL KEY VALUE`. LABEL is the value of the shell
    variable `n`, and identifies the program when several programs share one output. Only one program runs here, so the
    label is simply "-".
    """
    answer = PrintedValues("-")
    for line in host.check_output(f"n=-\n{TELL}{program}").splitlines():
        answer.add_line(line)
    return answer


def read_login_variables(host: Host) -> dict[str, str]:
    """Return the proxy variables of root's own login shell."""
    program = render_script("inspection/proxy/proxy_env.sh", {}) + 'as_login env | sed "s/^/$n variable /"'
    return parse_variables("\n".join(run_query_program(host, program).all("variable")))


def assert_not_overridden(host: Host, node: Node, cluster: Cluster, name: str) -> None:
    """Fail if a setting that mesosctl did not write overrides the proxy for the tool `name`.

    The tool's files are searched, and then the tool is run. The failure message says where the setting is, because
    mesosctl's own files are correct and `mesosctl plan` shows nothing to change.
    """
    # For login shells, `with_environments` also reads the proxy variables that the shells really get.
    answer = run_query_program(host, proxy_overrides.build_program(cluster, node, with_environments=name == "profile"))
    findings = proxy_overrides.parse_findings(cluster, node, answer)
    overrides = [finding.override for finding in findings if finding.override.tool == name]
    if not overrides:
        program = proxy_detours.build_program(cluster, node, "packages" if name in ("apt", "dnf") else name)
        routes = proxy_detours.parse_routes(cluster, node, run_query_program(host, program))
        overrides = list(proxy_detours.find_detours(cluster, node, routes, explained=()))
    if overrides:
        raise AssertionError("; ".join(f"{override.message} ({override.fix})" for override in overrides))


@check(when=configures_tool("profile"))
def test_login_shell(host: Host, node: Node, cluster: Cluster) -> None:
    """Login shells have the proxy variables, in lower and upper case"""
    assert_not_overridden(host, node, cluster, "profile")
    environment = read_login_variables(host)
    assert_proxy_urls(
        {scheme: environment.get(f"{scheme}_proxy", "") for scheme in get_expected_urls(cluster)}, cluster
    )
    assert_proxy_urls(
        {scheme: environment.get(f"{scheme.upper()}_PROXY", "") for scheme in get_expected_urls(cluster)}, cluster
    )


@check(when=configures_tool("profile"))
def test_login_shell_direct(host: Host, cluster: Cluster) -> None:
    """Login shells connect to the cluster's hosts directly"""
    environment = read_login_variables(host)
    assert_no_proxy_list(environment.get("no_proxy", ""), cluster)
    assert_no_proxy_list(environment.get("NO_PROXY", ""), cluster)


def gives_proxy_to_tasks(cluster: Cluster) -> bool:
    tools = cluster.proxy.tools
    return cluster.proxy.configured and (tools.configures_agent or tools.containers)


@check(Role.AGENT, when=gives_proxy_to_tasks)
def test_agent_proxy(host: Host, cluster: Cluster) -> None:
    """The running agent gives the proxy to its fetcher and to new tasks"""
    if cluster.proxy.password:
        # Skip the check if the password, which the comparison below needs, is not available.
        reveal_password(cluster.proxy.password)

    # Read the proxy variables from the environment of the agent's process.
    running = proxy_processes.parse_agent_proxy(run_query_program(host, proxy_processes.build_program()))
    if running is None:
        pytest.skip("the agent is not running")
    if deviations := list(proxy_processes.describe_deviations(cluster, running)):
        raise AssertionError("; ".join(deviations))


@check(when=configures_tool("wget"))
def test_wget_proxy(host: Host, node: Node, cluster: Cluster) -> None:
    """wget uses the proxy for all users, and connects to the cluster's hosts directly"""
    assert_not_overridden(host, node, cluster, "wget")

    is_private = cluster.proxy.has_private_login
    texts = {"/etc/wgetrc": host.check_output("cat /etc/wgetrc")}
    for user in list_proxy_users(host, cluster, with_root=is_private):
        texts[f"{user.home}/.wgetrc"] = read_as_owner(host, user, ".wgetrc")

    for path, text in texts.items():
        settings: dict[str, str] = {}
        for line in text.splitlines():
            name, sign, value = line.partition("=")
            if sign and not name.lstrip().startswith("#"):
                settings[name.strip().replace("-", "_")] = value.strip()

        # With private credentials, the other accounts get the proxy's address from their variables.
        if not (is_private and path == "/etc/wgetrc"):
            urls = {scheme: settings.get(f"{scheme}_proxy", "") for scheme in get_expected_urls(cluster)}
            assert_proxy_urls(urls, cluster)
        assert settings.get("use_proxy", "on") == "on", f"{path} switches the proxy off"
        assert_no_proxy_list(settings.get("no_proxy", ""), cluster)


@check(Role.AGENT, when=lambda cluster: configures_tool("docker")(cluster) and cluster.docker.source != "none")
def test_docker_proxy(host: Host, node: Node, cluster: Cluster) -> None:
    """The Docker engine pulls images through the proxy"""
    assert_not_overridden(host, node, cluster, "docker")

    info = host.run("docker info --format '{{.HTTPProxy}}|{{.HTTPSProxy}}|{{.NoProxy}}'")
    assert info.succeeded, "the Docker engine does not answer, so its proxy is unknown"
    http, https, direct_hosts = info.stdout.strip().split("|")
    # `docker info` masks the credentials in a proxy's URL.
    masked_urls = {
        scheme: URL_CREDENTIALS.sub("//xxxxx:xxxxx@", url) for scheme, url in get_expected_urls(cluster).items()
    }
    for scheme, actual_url in (("http", http), ("https", https)):
        assert actual_url.rstrip("/") == masked_urls.get(scheme, ""), f"{scheme} goes to {actual_url or 'no proxy'}"

    missing = list_declared_hosts(cluster) - set(direct_hosts.split(","))
    assert not missing, f"not reached directly: {', '.join(sorted(missing))}"

    # The daemon's environment has the real credentials.
    daemon_environment = parse_variables(host.check_output("tr '\\0' '\\n' </proc/$(pgrep -o -x dockerd)/environ"))
    assert_proxy_urls(
        {scheme: daemon_environment.get(f"{scheme.upper()}_PROXY", "") for scheme in ("http", "https")},
        cluster,
        ("http", "https"),
    )


@check(when=lambda cluster: cluster.proxy.configured and bool(cluster.proxy.password))
def test_password_is_kept(host: Host, cluster: Cluster) -> None:
    """Only the user who needs the proxy's password can read it"""
    user_files = [
        f"{user.home}/{name}" for user in list_proxy_users(host, cluster) for name in (".wgetrc", ".m2/settings.xml")
    ]
    proxy_hosts_pattern = "|".join(
        re.escape(proxy.host) for proxy in (cluster.proxy.http, cluster.proxy.https) if proxy
    )
    paths = " ".join(map(shlex.quote, [*user_files, *ROOT_ONLY_FILES]))
    # An older setting that mesosctl has disabled may name the same server.
    pattern = f"^(?!.*disabled.by.mesosctl).*({proxy_hosts_pattern})"
    files_with_proxy = host.run(f"grep -lP '{pattern}' {paths} 2>/dev/null").stdout.splitlines()

    modes = {path: host.check_output("stat -c %%a %s", path) for path in files_with_proxy}
    readable_by_others = [path for path, mode in modes.items() if int(mode, 8) & 0o077]
    if cluster.proxy.has_private_login:
        # In the files of all accounts, a URL with a password or a setting for one gives it away.
        credentials = "^[^#]*(://[^/@ ]*:[^/@ ]*@|proxy.password *=)"
        files = " ".join(FILES_OF_TOOLS)
        readable_by_others += host.run(
            f"find -L {files} -perm /044 -exec grep -lE '{credentials}' {{}} + 2>/dev/null"
        ).stdout.splitlines()
    assert not readable_by_others, f"others read {', '.join(readable_by_others)}"


@check(when=configures_tool("maven"))
def test_maven_proxy(host: Host, node: Node, cluster: Cluster) -> None:
    """Maven's settings contain the proxy, and it is active"""
    assert_not_overridden(host, node, cluster, "maven")

    for user in list_proxy_users(host, cluster):
        root = xml.etree.ElementTree.fromstring(read_as_owner(host, user, ".m2/settings.xml"))
        active_proxies: dict[str, dict[str, str]] = {}
        for proxy in root.iterfind(".//{*}proxies/{*}proxy"):
            # Remove the XML namespace from each tag: `{namespace}host` becomes `host`.
            values = {field.tag.rpartition("}")[2]: field.text or "" for field in proxy}
            if values.get("active", "true") == "true":
                active_proxies.setdefault(values.get("protocol", "http"), values)  # Maven uses the first

        for scheme, declared in (("http", cluster.proxy.http), ("https", cluster.proxy.https)):
            if declared:
                values = active_proxies.get(scheme, {})
                endpoint = f"{values.get('host')}:{values.get('port', '8080')}" if values else "no proxy"
                assert endpoint == f"{declared.host}:{declared.port}", f"{scheme} goes to {endpoint}"
                credentials = values.get("username", ""), values.get("password", "")
                assert credentials == get_credentials(cluster), (
                    f"{scheme} goes to the proxy with a different login, or none"
                )


def assert_git_login(host: Host, cluster: Cluster, command: str) -> None:
    """Fail unless the command prints the inventory's credentials, in the format of git's credential helpers."""
    answer = parse_variables(host.run(f"env -i PATH=/usr/bin:/bin:/usr/local/bin sh -c {shlex.quote(command)}").stdout)
    is_declared = (answer.get("username"), answer.get("password")) == get_credentials(cluster)
    assert is_declared, "git has a different login for the proxy, or none"


@check(when=configures_tool("git"))
def test_git_proxy(host: Host, node: Node, cluster: Cluster) -> None:
    """git uses the proxy for http and https"""
    assert_not_overridden(host, node, cluster, "git")
    if not host.exists("git"):
        pytest.skip("git is not installed")

    # git has only one proxy setting for both http and https remotes. It gets the proxy for https if there is one.
    declared = cluster.proxy.https or cluster.proxy.http
    if not declared:
        pytest.skip("the inventory has a proxy only for ftp")
    if cluster.proxy.has_private_login and host.exists("yum") and not host.exists("dnf"):
        pytest.skip("this system's git gets the proxy from its variables")
    actual_urls = {
        scheme: host.run(
            "HOME=/root git config --get-urlmatch http.proxy %s", f"{scheme}://outside.invalid/"
        ).stdout.strip()
        for scheme in ("http", "https")
    }
    for_git = replace(cluster.proxy, http=declared, https=declared, ftp=None)
    if for_git.has_private_login:
        # The address has a placeholder for the user, so that git asks its credential helper.
        assert_git_login(host, cluster, f"echo url={declared} | GIT_TERMINAL_PROMPT=0 git credential fill")
        for_git = replace(for_git, username="gitproxy", password=None)
    assert_proxy_urls(actual_urls, replace(cluster, proxy=for_git))


@check(when=configures_tool("git"))
def test_git_protocol(host: Host, cluster: Cluster) -> None:
    """git:// uses the proxy, through gitproxy and socat"""
    program = host.file("/usr/bin/gitproxy")
    assert program.exists, "/usr/bin/gitproxy is missing"
    assert program.mode & 0o111 == 0o111, f"/usr/bin/gitproxy has the mode {program.mode:o}"
    assert host.exists("socat"), "socat is missing"

    configured = host.run("sed -n 's/^[[:space:]]*gitProxy *= *//p' /etc/gitconfig").stdout.replace('"', "").split("\n")
    assert "/usr/bin/gitproxy" in configured, "git is not configured to use it"
    if cluster.proxy.username and (url := cluster.proxy.http or cluster.proxy.https):
        assert_git_login(host, cluster, f"echo host={bracket_ipv6(url.host)}:{url.port} | /usr/bin/gitproxy-login get")


@check(when=configures_tool("packages"))
def test_package_manager_proxy(host: Host, node: Node, cluster: Cluster) -> None:
    """The package manager uses the proxy"""
    has_apt = host.exists("apt-config")
    assert_not_overridden(host, node, cluster, "apt" if has_apt else "dnf")

    if has_apt:
        dump = host.check_output("apt-config dump")
        settings = dict(re.findall(r'^Acquire::(https?|ftp)::Proxy "(.*)";$', dump, re.MULTILINE))
        assert_proxy_urls(settings, cluster)
    else:
        conf = host.check_output("cat /etc/dnf/dnf.conf 2>/dev/null || cat /etc/yum.conf")
        # Parse the `proxy…` settings. `proxy_username` gets the key "username", and `proxy` itself gets the key "".
        settings = dict(re.findall(r"^proxy(?:_(\w+))?[ \t]*=[ \t]*(.*?)[ \t]*$", conf, re.MULTILINE))
        declared = cluster.proxy.https or cluster.proxy.http
        assert declared

        # dnf accepts the credentials either in the proxy's URL, or as separate settings.
        if settings.get("", "").rstrip("/") == format_proxy_url(cluster, declared):
            return
        assert settings.get("", "").rstrip("/") == str(declared).rstrip("/"), "dnf uses a different proxy, or none"
        credentials = (settings.get("username", ""), settings.get("password", ""))
        assert credentials == get_credentials(cluster), "dnf sends a different name or password to the proxy"


@check(when=configures_tool("sudo"))
def test_sudo_keeps_proxy(host: Host) -> None:
    """sudo keeps the proxy variables"""
    if not host.exists("sudo"):
        pytest.skip("sudo is not installed")
    kept = host.check_output("http_proxy=http://kept.invalid/ sudo -n -u root env | grep ^http_proxy= || true")
    assert kept == "http_proxy=http://kept.invalid/", "sudo drops http_proxy"


@check(when=lambda cluster: bool(cluster.proxy.ca))
def test_proxy_ca(host: Host, cluster: Cluster) -> None:
    """The system trusts the certificate authority of the proxy"""
    store = host.run(f"cat {SYSTEM_BUNDLES}").stdout
    # Compare without whitespace, because the lines of a certificate may be wrapped differently.
    store_text = "".join(store.split())
    missing = sum("".join(pem.split()) not in store_text for pem in cluster.proxy.authorities)
    assert not missing, f"the trust store lacks {missing} of the certificates in proxy.ca"
