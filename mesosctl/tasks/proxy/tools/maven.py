"""Sets Maven's proxy, with `<proxy>` elements in the settings.xml of each user in `proxy.users`.

This automates the chapter "Maven Proxy" of the install guide. Maven has one file for all its settings, so the
module `maven_settings` merges mesosctl's elements into the user's existing file.
"""

import hashlib
import re
from collections.abc import Iterator
from contextlib import suppress
from xml.etree import ElementTree

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.home_files import HomeFile, HomeFileReverted
from mesosctl.resources.types import Directory, File, FileReverted, Merge, MergeUndo, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.proxy.tools import maven_settings, users
from mesosctl.tasks.proxy.tools.settings import (
    Remedy,
    Setting,
)
from mesosctl.tasks.proxy.tools.tool import (
    ConfigFiles,
    ProbePhase,
    ProxyTool,
    RouteProbe,
    SettingsReader,
    WrittenFiles,
    decode_sent_text,
    excuse_ipv6,
)
from mesosctl.templates import render


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of each user's settings.xml.

    The file gets the inventory's proxies. If Maven should use no proxy, mesosctl's changes to the file are undone.
    """
    maven_users = users.find_on_host(cluster, facts)
    if not _is_on(cluster):
        return [_build_settings_removal(facts, user) for user in maven_users]

    # These files are skipped here. A safety check reports them to the operator.
    broken_files = find_unmergeable_files(cluster, facts)
    desired: list[Resource] = []
    for user in maven_users:
        if _settings_path(user) not in broken_files:
            desired += _build_settings_file(cluster, facts, user)
    return desired


def find_unmergeable_files(cluster: Cluster, facts: Facts) -> dict[str, str]:
    """Return the settings.xml files that are too malformed to add a proxy to, as a mapping from path to reason.

    Each file is tested by merging an empty list of proxies into it.
    """
    if not _is_on(cluster):
        return {}

    reasons = {}
    for user in users.find_on_host(cluster, facts):
        path = _settings_path(user)
        try:
            maven_settings.merge(facts.files.get(path, ""), "")
        except maven_settings.InvalidSettings as error:
            reasons[path] = error.what
    return reasons


def _is_on(cluster: Cluster) -> bool:
    return cluster.proxy.configured and cluster.proxy.tools.maven


def _settings_path(user: UserAccount) -> str:
    return f"{user.home}/.m2/settings.xml"


def _build_settings_file(cluster: Cluster, facts: Facts, user: UserAccount) -> list[Resource]:
    path = _settings_path(user)
    existing = facts.files.get(path, "")
    # As for the other tools, a later `bootstrap` leaves a proxy alone that the site has activated since.
    may_disable = facts.proxy_overrides.may_disable or path not in facts.ownership.paths
    own_names = no_proxy.list_own_names(cluster, facts.proxy_files)
    content = _merge_our_proxies(cluster, existing, own_names, may_disable=may_disable)
    merge = _describe_merge(existing, facts.files.get(f"original {path}", ""))

    # `secret` hides the whole content from diffs. Masking only known passwords would not be enough, because the user's
    # own passwords and tokens can be in elements of any name.
    if user.is_root:
        file = File(path=path, content=content, mode="0600", secret=True, merge=merge)
        folder = Directory(path=f"{user.home}/.m2")
        is_folder_of_site = bool(existing) and folder.path not in facts.ownership.paths
        return [file] if is_folder_of_site else [folder, file]
    return [HomeFile(path=path, content=content, mode="0600", secret=True, merge=merge, writer=user)]


def _build_settings_removal(facts: Facts, user: UserAccount) -> Resource:
    path, merge = _settings_path(user), None
    if path in facts.ownership.paths:
        try:
            merge = _describe_merge(facts.files.get(path, ""), facts.files.get(f"original {path}", ""))
        except maven_settings.InvalidSettings as error:
            warning = f"warning: the proxy stays in {path} ({error.what}); repair the file, and run this again"
            return make_note(f"proxy in {path}", warning)

    if user.is_root:
        return FileReverted(path=path, merge=merge)
    return HomeFileReverted(path=path, merge=merge, writer=user)


def _describe_merge(existing: str, original: str) -> Merge:
    """Return how to undo mesosctl's changes to a settings.xml. `original` is the host's backup, or ""."""
    checksum = hashlib.sha256(existing.encode(errors="surrogateescape")).hexdigest()
    if not existing.strip():
        return Merge(source_sha256=checksum, undo=MergeUndo.RESTORE)
    if "mesosctl" not in existing:
        return Merge(source_sha256=checksum, undo=MergeUndo.LEAVE)

    remainder = maven_settings.unmerge(existing)
    if maven_settings.is_unedited(remainder, original):
        return Merge(source_sha256=checksum, undo=MergeUndo.RESTORE)
    return Merge(source_sha256=checksum, undo=MergeUndo.WRITE, remainder=remainder)


def list_older_exceptions(cluster: Cluster, facts: Facts) -> dict[str, list[str]]:
    """Return, by path, the `nonProxyHosts` of the site's proxies that mesosctl's replace, as entries for `no_proxy`."""
    exceptions: dict[str, list[str]] = {}
    for user in users.find_on_host(cluster, facts) if _is_on(cluster) else ():
        path = _settings_path(user)
        try:
            proxies = maven_settings.active_proxies(maven_settings.unmerge(facts.files.get(path, "")))
        except maven_settings.InvalidSettings, ElementTree.ParseError:
            continue  # a safety check reports it

        replaced = [fields for protocol in _list_protocols(cluster) for fields in proxies.get(protocol, ())]
        patterns = "|".join(fields.get("nonProxyHosts", "") for fields in replaced)
        exceptions[path] = [_convert_wildcard(pattern) for pattern in re.findall(r"[^|,\s]+", patterns)]
    return exceptions


def _convert_wildcard(pattern: str) -> str:
    """Return a pattern such as `10.1.*` as a network, and any other pattern unchanged."""
    if not re.fullmatch(r"(\d+\.){1,3}\*(\.\*)*", pattern):
        return pattern
    octets = re.findall(r"\d+", pattern)
    return f"{'.'.join([*octets, '0', '0', '0'][:4])}/{8 * len(octets)}"


def _list_protocols(cluster: Cluster) -> list[str]:
    return [protocol for protocol, url in (("http", cluster.proxy.http), ("https", cluster.proxy.https)) if url]


@once_per_cluster  # most hosts have the same file, or none
def _merge_our_proxies(cluster: Cluster, existing: str, own_names: tuple[str, ...], *, may_disable: bool) -> str:
    """Return the text of the settings.xml `existing`, with the inventory's proxies merged into it."""
    proxy = cluster.proxy
    # For https, Maven falls back to the http proxy by itself.
    proxies = tuple((protocol, url) for protocol, url in (("http", proxy.http), ("https", proxy.https)) if url)

    elements = render(
        "/root/dot-m2/settings.xml",
        proxies=proxies,
        username=proxy.username or "",
        password=proxy_url.password(proxy),
        non_proxy_hosts=no_proxy.format_for_java(cluster, own_names),
    )
    merged = maven_settings.merge(existing, elements.rstrip("\n"))
    return maven_settings.deactivate_others(merged, _list_protocols(cluster)) if may_disable else merged


def _find_login_warnings(cluster: Cluster) -> list[str]:
    """Return a warning if Maven would garble the proxy's credentials. settings.xml has no escape that helps."""
    if not proxy_url.format_login(cluster.proxy).isascii():
        return ["Maven garbles credentials with non-ASCII characters, so the proxy will refuse it; choose others"]
    return []


def _list_expected_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the settings that `proxy show` expects Maven to have, by key."""
    settings = {}
    for scheme, url in (("http", cluster.proxy.http), ("https", cluster.proxy.https)):
        if url:
            settings[scheme] = f"{url.host}:{url.port}"
            settings[f"{scheme}.nonProxyHosts"] = no_proxy.format_for_java(
                cluster, no_proxy.list_own_names(cluster, files)
            )
    return settings


def _parse_settings(answer: PrintedValues) -> dict[str, str]:
    """Return the proxy settings in the settings.xml that a host has sent for `proxy show`.

    Like Maven, this uses only the first active proxy of each protocol.
    """
    try:
        proxies = maven_settings.active_proxies(decode_sent_text(answer, "maven") or "<settings/>")
    except ElementTree.ParseError:
        return {"http": "settings.xml cannot be read"}

    settings = {}
    for scheme, (first, *_) in proxies.items():
        settings[scheme] = f"{first.get('host', '')}:{first.get('port', '8080')}"
        settings[f"{scheme}.nonProxyHosts"] = first.get("nonProxyHosts", "")
    return settings


def _find_settings(text: str) -> Iterator[Setting]:
    """Yield the proxies that Maven uses. They need no positions, because `maven_settings` makes the edits."""
    with suppress(ElementTree.ParseError):
        for protocol, (first, *_) in maven_settings.active_proxies(text.lstrip()).items():
            url = f"http://{first['host']}:{first.get('port', '8080')}" if first.get("host") else ""
            yield Setting(subject=protocol.lower(), value=url, key_span=(0, 0), value_span=(0, 0), remedy=Remedy.EMPTY)


_SHOW_SCRIPT = r"""
if [ -f "$home/.m2/settings.xml" ]; then send maven <"$home/.m2/settings.xml"; fi
if has mvn; then tell tool maven; fi
"""

# The part of `proxy test` that runs Maven. First the script writes a project that lists each address to test as a
# repository. The project's parent POM does not exist, so Maven searches every repository for it. Then the script runs
# Maven without a network (`unshare -n`), with the variables of a login shell (`$_folder/login`). For each repository,
# Maven logs a line "Using connector …" that says whether it uses a proxy. `sed` gives those lines the prefix `$n saw
# maven`, which marks them as results for mesosctl.
_TRY_MAVEN = r"""
# Maven resolves a parent that exists nowhere from all addresses as repositories, and says for each which way it goes.
try_maven() {
	mkdir "$_folder/maven"
	{
		printf '<project><modelVersion>4.0.0</modelVersion><artifactId>a</artifactId><parent><groupId>mesosctl.test</groupId>'
		printf '<artifactId>none</artifactId><version>1</version><relativePath/></parent><repositories>'
		_id=central
		_number=0
		for _address in $addresses; do
			_text=$(printf '%s' "$_address" | sed 's/&/\&amp;/g; s/</\&lt;/g')
			printf '<repository><id>%s</id><url>%s</url></repository>' "$_id" "$_text"
			_number=$((_number + 1))
			_id=r$_number
		done
		printf '</repositories></project>\n'
	} >"$_folder/maven/pom.xml"
	# The installation's settings may have proxies too. Its mirrors would take the place of the addresses, so they are
	# renamed to an element that Maven skips.
	_program=$(readlink -f "$(as_login sh -c 'command -v mvn')")
	sed 's|<\(/\?\)mirrors\b|<\1skipped|g' "${_program%/*}/../conf/settings.xml" >"$_folder/maven/settings.xml" 2>/dev/null ||
		echo '<settings/>' >"$_folder/maven/settings.xml"
	timeout 90 unshare -n env -i sh "$_folder/login" mvn -B -X -gs "$_folder/maven/settings.xml" -f "$_folder/maven/pom.xml" \
		-Dmaven.repo.local="$_folder/maven/repository" -Daether.connector.connectTimeout=2000 validate </dev/null 2>&1 |
		sed -n "s/.*Using connector .* for \(http[^ ]*\)\(.*\)/$n saw maven \1 connector\2/p"
}
"""  # noqa: E501


TOOL = ProxyTool(
    switch="maven",
    title="Maven",
    resources=resources,
    written=WrittenFiles(
        paths={"~/.m2/settings.xml": None}, content="The proxy", loss="Maven downloads without the proxy."
    ),
    supports_tls_proxy=False,
    find_warnings=_find_login_warnings,
    readers=(
        SettingsReader(
            name="maven",
            position=60,
            script=_SHOW_SCRIPT,
            list_declared=_list_expected_settings,
            parse_settings=_parse_settings,
        ),
    ),
    probes=(
        RouteProbe(
            name="maven",
            position=80,
            command="mvn",
            functions=_TRY_MAVEN,
            phase=ProbePhase.ONCE,
            call="try_maven",
            is_reported_if_missing=True,
            reads_variables=False,
            find_excuse=excuse_ipv6,
        ),
    ),
    files=(ConfigFiles(paths=("/etc/maven/settings.xml", "~/.m2/settings.xml"), parse=_find_settings),),
)
