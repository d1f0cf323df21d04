"""Reports the settings on a host that take precedence over mesosctl's proxy settings, and differ from them.

Variables can be set in too many files to read them all, so the environments that a login shell, an SSH command and a
systemd unit really get are examined too. Credentials are compared, but never shown. `proxy_detours` finds the
overrides of the other tools by their effect.
"""

import base64
import re
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from functools import partial

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts import proxy_overrides as override_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyOverride
from mesosctl.facts.proxy_overrides import Access, CandidateFile
from mesosctl.model import Cluster, Host, Proxy
from mesosctl.support.frozen import frozen
from mesosctl.tasks.common.proxy_url import extract_server, remove_login
from mesosctl.tasks.proxy import agent, shells
from mesosctl.tasks.proxy.overrides import bypass_lists, edits
from mesosctl.tasks.proxy.overrides.kinds import KINDS, SEARCHED_PATHS
from mesosctl.tasks.proxy.tools.settings import BYPASS_LIST, extract_scheme

ENVIRONMENT_LABELS = {"login": "login shells", "user": "login shells", "ssh": "SSH commands", "unit": "systemd's units"}
"""The words that messages use for each kind of environment. `login` is root's, and `user` is anybody else's."""


class Fixer(Enum):
    """Who can remove an override."""

    ANY_RUN = auto()
    """mesosctl owns the setting, so `bootstrap` corrects it too."""
    PROXY_SET = auto()
    ADMINISTRATOR = auto()
    USER = auto()
    """The override affects only one user other than root."""


@frozen()
class Finding:
    override: ProxyOverride
    fixer: Fixer
    is_of_session: bool = False
    """Whether it was seen in mesosctl's own SSH session, which keeps the variables from the time of its login."""


def gather(run: Run) -> dict[str, list[ProxyOverride]]:
    """Return the overrides of each host that answers, by host name."""
    return {name: [finding.override for finding in findings] for name, findings in gather_findings(run).items()}


def gather_findings(run: Run) -> dict[str, list[Finding]]:
    """Return the overrides like `gather`, each together with who can remove it."""
    return {host.name: parse_findings(run.cluster, host, answer) for host, answer in gather_answers(run)}


def gather_answers(run: Run, *, with_ssh_user: bool = False) -> list[tuple[Host, PrintedValues]]:
    """Run `build_program`, and return each host that answers with its output."""
    if not run.cluster.proxy.configured:
        return []
    build = partial(build_program, run.cluster, with_environments=True, with_ssh_user=with_ssh_user)
    answers = ask(run, "proxy overrides", build)
    return [(host, answers[host.name]) for host in run.hosts if host.name in answers]


def build_program(
    cluster: Cluster, host: Host, root: str = "", *, with_environments: bool = False, with_ssh_user: bool = False
) -> str:
    """Return the shell program that prints the proxy settings which mesosctl has not written itself.

    `root` is a prefix for all paths that the program reads, and is normally empty. With `with_environments`, the
    program also prints the proxy variables that shells and systemd's units really get. With `with_ssh_user`, it also
    searches the files of the account that mesosctl logs in to, even if `proxy.users` does not list it.
    """
    users = " ".join(cluster.proxy.users)
    owners = f"{users} {host.ssh.user}" if with_ssh_user and host.ssh.user not in cluster.proxy.users else users
    variables = override_facts.variables(cluster, host) | {"override_root": root, "override_users": owners, "nl": "\n"}
    text = render_script("facts/proxy_overrides.sh", variables | {"override_paths": SEARCHED_PATHS})

    if with_environments and cluster.proxy.tools.profile:
        text += render_script("inspection/proxy/proxy_env.sh", {})
        text += agent.read_shell_functions()
        text += render_script("inspection/proxy/proxy_environments.sh", {"users": users, "profile": shells.PROFILE})
    return text


def parse_findings(cluster: Cluster, host: Host, answer: PrintedValues) -> list[Finding]:
    """Return the overrides in the output of `build_program`, at most one for each file."""
    files = override_facts.read(answer).files
    in_files = list(find_in_files(cluster, host, files))

    reported_paths = {finding.override.path for finding in in_files}
    variable_files = [file for file in files if KINDS[file.kinds[0]].switch == "profile"]
    values = [found.setting.value for file in variable_files for found in edits.find_overrides(cluster, host, file)]
    values += [setting.value for file in variable_files for setting in bypass_lists.find_lists(file)]
    in_environments = _find_in_environments(cluster.proxy, answer, explained_values=values)
    return [*in_files, *(finding for finding in in_environments if finding.override.path not in reported_paths)]


def find_in_files(cluster: Cluster, host: Host, files: Iterable[CandidateFile]) -> Iterator[Finding]:
    """Yield a finding for each of these files that overrides the inventory's proxy."""
    for file in files:
        overrides = list(edits.find_overrides(cluster, host, file))
        if not overrides:
            continue

        kind, first = KINDS[file.kinds[0]], overrides[0]
        location = edits.format_location(file.path, (override.line for override in overrides))
        if obstacle := edits.explain_obstacle(cluster, file):
            fixer = Fixer.USER if file.access is Access.FOREIGN and not _is_system(file.path) else Fixer.ADMINISTRATOR
            fix = f"mesosctl cannot change {location}, because {obstacle}; remove the proxy there"
            if kind.switch == "docker":
                fix += ", then drain the host and restart Docker, which can end its containers"
        else:
            fixer = Fixer.ANY_RUN if all(override.is_ours for override in overrides) else Fixer.PROXY_SET
            fix = f"`mesosctl proxy set` corrects {location}, once the inventory's proxy passes its test"

        is_login = first.setting.subject in ("username", "password")
        difference = "another login" if is_login else _describe_difference(first.setting.value, first.declared)
        message = _format_message(file.path, kind.readers, difference)
        yield Finding(ProxyOverride(tool=kind.tool, path=file.path, message=message, fix=fix), fixer)


def find_unread_profile(answer: PrintedValues) -> Iterator[ProxyOverride]:
    """Yield a warning if root has a login shell that does not get mesosctl's variables, such as fish."""
    if shell := answer.first("other_shell"):
        message = f"`sh -l` was tested, because root's shell {shell} hangs or does not read {shells.PROFILE}"
        fix = "to get the proxy's variables as root, run `sh -l`"
        yield ProxyOverride(tool="profile", path=shells.PROFILE, message=message, fix=fix)


def list_added_exceptions(answer: PrintedValues) -> set[str]:
    """Return the entries that root's start-up files add to mesosctl's no_proxy, in lower case."""
    entries: set[str] = set()
    for kind, _, name, value in _parse_variables(answer):
        if (kind, name) == ("login", "no_proxy"):
            entries.update(bypass_lists.split_entries(value.lower()))
    return entries.difference(bypass_lists.split_entries(answer.first("written_no_proxy").lower()))


def _parse_variables(answer: PrintedValues) -> Iterator[tuple[str, str, str, str]]:
    """Yield the kind of environment, the place, the name and the value of each variable that a host has reported."""
    for line in answer.all("environment"):
        # The place is missing if the host could not find the file that sets the variable.
        kind, content, place = [*line.split(" ", 2), ""][:3]
        name, _, value = base64.b64decode(content).decode(errors="replace").partition("=")
        yield kind, place, name, value


def _is_public_address(proxy: Proxy, kind: str, name: str, value: str) -> bool:
    """Return whether an environment that all accounts share has the right proxy, without its private credentials."""
    address = remove_login(edits.get_declared_value(proxy, extract_scheme(name)))
    return proxy.has_private_login and kind in ("ssh", "unit") and edits.is_same_address(value, address)


def _find_in_environments(proxy: Proxy, answer: PrintedValues, explained_values: Sequence[str]) -> list[Finding]:
    """Return the variables that differ from mesosctl's, except for the values that have already been found in files."""
    findings: dict[str, Finding] = {}
    for kind, place, name, value in _parse_variables(answer):
        if any(edits.is_same_address(value, known) for known in explained_values):
            continue
        if _is_public_address(proxy, kind, name, value):
            continue

        subject = extract_scheme(name)
        declared = edits.get_declared_value(proxy, subject)
        if subject == BYPASS_LIST:
            difference = _describe_missing_entries(name, value, answer.first("written_no_proxy"))
        else:
            is_declared = not declared or edits.is_same_address(value, declared)
            difference = "" if is_declared else _describe_difference(value, declared)

        if difference:
            finding = _make_environment_finding(kind, place, name, difference)
            findings.setdefault(finding.override.path or kind, finding)
    return list(findings.values())


def _describe_missing_entries(variable: str, value: str, written: str) -> str:
    """Describe which entries of mesosctl's list `written` are not in `value`. Return "" if it has them all."""
    present = bypass_lists.split_entries(value)
    missing = [entry for entry in bypass_lists.split_entries(written) if entry not in present]
    return f"a {variable} that lacks {bypass_lists.format_some(missing)}" if missing else ""


def _make_environment_finding(kind: str, place: str, variable: str, difference: str) -> Finding:
    """Return the finding for a variable. `kind` is a key of `ENVIRONMENT_LABELS`, and `place` is PATH:LINES or ""."""
    path = place.rpartition(":")[0]
    message = _format_message(path or f"the variable {variable}", ENVIRONMENT_LABELS[kind], difference)
    if extract_scheme(variable) == BYPASS_LIST:
        fix = f"move the entries in {place or 'the start-up files'} to the inventory's no_proxy, and remove them there"
    elif kind != "unit":
        fix = f"remove the proxy settings from {place or 'the start-up files of the shell'}"
    elif path:
        fix = f"remove the proxy settings from {place}, and run: systemctl daemon-reexec"
    else:
        fix = f"run on the host: systemctl unset-environment {variable}"

    fixer = Fixer.ADMINISTRATOR if kind in ("login", "unit") or _is_system(path) else Fixer.USER
    override = ProxyOverride(tool="profile", path=path, message=message, fix=fix)
    return Finding(override, fixer, is_of_session=kind == "ssh")


def _is_system(path: str) -> bool:
    return path.startswith("/etc/")


def _describe_difference(value: str, expected: str) -> str:
    """Describe how a setting differs from the declared address, without revealing credentials."""
    if value.upper() in ("", "DIRECT", "FALSE", "_NONE_"):
        return "no proxy"
    if extract_server(value) == extract_server(expected):
        return "another login"

    # A command, or a URL that a special character has cut short, may show a password.
    is_address = re.fullmatch(r"([\w./-]+|\[[\w:]+\])(:\d{1,5})?", extract_server(value))
    return extract_server(value) if is_address else "another proxy"


def _format_message(source: str, readers: str, difference: str) -> str:
    return f"{source} overrides the inventory's proxy for {readers}: it sets {difference}"
