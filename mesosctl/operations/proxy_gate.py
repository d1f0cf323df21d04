"""Tests the HTTP proxy from the hosts before an operation writes new proxy settings to them.

A wrong password or address would cut every tool on the hosts off from the internet. So a change is refused if the new
proxy certainly cannot work, or if a host would lose a package source.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyOverride, ProxyTrial, TrialResult
from mesosctl.inspection.proxy import proxy_answers, proxy_losses, proxy_present, proxy_trial
from mesosctl.inspection.proxy.proxy_losses import LostSource
from mesosctl.model import Host, Proxy, ProxyUrl
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem, merge_problems
from mesosctl.problems.refusals import refuse
from mesosctl.support.text import host_list, plural
from mesosctl.tasks.common.proxy_url import format_login
from mesosctl.tasks.proxy.overrides.commands import is_new_with_overrides

UNREACHABLE = "proxy-unreachable"
BLOCKED = "proxy-blocked"
REFUSAL_IDS = {
    TrialResult.REFUSED: "proxy-login",
    TrialResult.UNSUPPORTED: "proxy-login",
    TrialResult.WRONG_SCHEME: "proxy-scheme",
    TrialResult.BLOCKED: BLOCKED,
}
"""The results that always refuse a change of the proxy, each with the id that the operator can pass to `--accept`."""


class LoginRefusal(Problem):
    """The refusal of a proxy that demands a user name and password, or rejects those that it was given."""


def check_changed_proxy_settings(
    context: ClusterReader, *, command: str = "", always: bool = False, url_argument: ProxyUrl | None = None
) -> None:
    """Test the inventory's proxy if the operation would change the proxy settings of a selected host.

    With `always`, test the proxy even if nothing changes. This function is called before every operation that writes
    the proxy settings. `url_argument` is the proxy's address if the operator has given it on the command line.

    Raises RefusedError if the new proxy certainly cannot work, or would make things worse for a host. The message
    advises adding `--accept` to the mesosctl command `command`. Other failed tests, and all failures of an unchanged
    proxy, are printed as warnings.
    """
    if not context.cluster.proxy.configured:
        return

    reached_hosts = context.reached_hosts
    # The settings change if a host has another proxy address or other credentials than the inventory, or another
    # `no_proxy` list (the destinations that bypass the proxy).
    previous_proxies = find_previous_proxies(context)
    current_settings = {context.facts[host.name].proxy_files.settings for host in reached_hosts}
    changes_no_proxy = any(proxy_present.has_different_no_proxy(context.cluster, text) for text in current_settings)
    switching_hosts = {host.name for hosts in previous_proxies.values() for host in hosts}
    switching_hosts |= {host.name for host in reached_hosts if always or _gives_proxy_to_apt(context, host)}
    switching_hosts |= {
        host.name for host in reached_hosts if is_new_with_overrides(context.cluster, host, context.facts[host.name])
    }
    if not (switching_hosts or changes_no_proxy):
        return

    with context.on(*reached_hosts).open_run() as run:
        answers = proxy_trial.gather_answers(run, context.cluster.proxy)
    trials = {name: proxy_answers.parse_trials(context.cluster.proxy, answer) for name, answer in answers.items()}
    if url_argument:
        trials = {name: [_advise_command(trial, url_argument) for trial in results] for name, results in trials.items()}

    problems = _find_unusable_proxies(context, trials, previous_proxies) if previous_proxies else []
    # One fault should need only one `--accept`. A refused login also stands for the hosts that did not try it.
    refused_hosts = {name for problem in problems for name in problem.hosts}
    candidates = [host for host in reached_hosts if host.name in answers or not problems]
    other_hosts = [host for host in candidates if host.name not in refused_hosts]
    for name, losses in _find_lost_sources(context, other_hosts, answers).items():
        # Removing a host changes no_proxy, and an expired password must not prevent that.
        if relevant := [loss for loss in losses if name in switching_hosts or loss.is_caused_by_no_proxy]:
            problems.append(_describe_losses(name, relevant, trials.get(name, ())))
    refuse(merge_problems(problems), context.accepted, command=command)

    # An older setting may be a host's only way out, so it stays after a failed test, even with `--accept`.
    failed_hosts = {name for problem in problems for name in problem.hosts}
    for name, results in trials.items():
        has_passed = name not in failed_hosts and not any(trial.result.is_failure for trial in results)
        if has_passed and (always or context.facts[name].is_new_host):
            context.survey.may_disable_overrides.add(name)

    for hosts, trial in group_by_finding(trials):
        if trial.result is not TrialResult.ACCEPTED or trial.fix:
            warn_of_finding(context, hosts, trial)


def _gives_proxy_to_apt(context: ClusterReader, host: Host) -> bool:
    """Return whether apt is about to get mesosctl's settings for the first time, as when its switch is turned on."""
    facts = context.facts[host.name]
    lacks_settings = facts.package_manager == "apt" and "Acquire::" not in facts.proxy_files.settings
    return lacks_settings and context.cluster.proxy.tools.packages


def _find_unusable_proxies(
    context: ClusterReader, trials: Mapping[str, Sequence[ProxyTrial]], previous_proxies: Mapping[Proxy, list[Host]]
) -> list[Problem]:
    """Return the refusals of proxies that cannot work, or that no host reaches although a previous proxy works."""
    problems = list(find_certain_failures(trials))
    unreachable = list(_find_unreachable_proxies(trials))
    if unreachable and any(_is_usable(context.on(*hosts), proxy) for proxy, hosts in previous_proxies.items()):
        problems += unreachable
    return problems


def _find_lost_sources(
    context: ClusterReader, hosts: Sequence[Host], answers: Mapping[str, PrintedValues]
) -> dict[str, list[LostSource]]:
    """Return the package sources that each of these hosts reaches now, but did not reach in the proxy test."""
    if not (hosts and proxy_trial.tests_package_sources(context.cluster)):
        return {}

    # An expired password ends the comparison, but only for the hosts that share it.
    groups: dict[tuple[str, ...], list[Host]] = {}
    for host in hosts:
        present = proxy_present.parse_proxy_settings(context.facts[host.name].proxy_files.settings)
        groups.setdefault(_extract_addresses_and_login(present), []).append(host)

    losses: dict[str, list[LostSource]] = {}
    with context.on(*hosts).open_run() as run:
        for group in groups.values():
            losses |= proxy_losses.gather(run, group, answers)
    return losses


def _describe_losses(host_name: str, losses: Sequence[LostSource], trials: Sequence[ProxyTrial]) -> Problem:
    """Return the refusal for a host that would lose these package sources."""
    first = losses[0]
    text = f"{plural(len(losses), 'package source')} would stop working"
    for trial in trials:
        if trial.proxy == first.new.route and trial.result is TrialResult.UNREACHABLE:
            return Problem(UNREACHABLE, (host_name,), f"{trial.message}; {text}", trial.fix, may_be_accepted=True)

    fix = proxy_answers.advise_on_failure(first.new)
    return Problem(BLOCKED, (host_name,), f"{text}: {first.describe()}", fix, may_be_accepted=True)


def _advise_command(trial: ProxyTrial, url: ProxyUrl) -> ProxyTrial:
    """Return the result with the corrected command as its fix, if `proxy set` was given `https://` by mistake."""
    if trial.result is not TrialResult.WRONG_SCHEME or trial.proxy != str(url):
        return trial
    command = f"mesosctl proxy set {replace(url, scheme='http')}"
    return replace(trial, fix=f"a proxy for https addresses is also reached with http://, so run: {command}")


def find_previous_proxies(context: ClusterReader) -> dict[Proxy, list[Host]]:
    """Return the hosts whose proxy will change, grouped by the proxy that they use now.

    A host is included if its proxy address or credentials differ from the inventory's. A new host has no proxy settings
    yet, and is listed under an empty `Proxy`.
    """
    declared = _extract_addresses_and_login(context.cluster.proxy)
    previous: dict[Proxy, list[Host]] = {}
    for host in context.reached_hosts:
        present = proxy_present.parse_proxy_settings(context.facts[host.name].proxy_files.settings)
        if _extract_addresses_and_login(present) != declared:
            previous.setdefault(present, []).append(host)
    return previous


def _extract_addresses_and_login(proxy: Proxy) -> tuple[str, ...]:
    """Return the proxy's addresses and credentials in a form that can be compared.

    The ftp proxy is left out, because Docker's proxy configuration on a host does not include it.
    """
    return str(proxy.http).lower(), str(proxy.https).lower(), format_login(proxy)


def find_certain_failures(trials: Mapping[str, Sequence[ProxyTrial]]) -> Iterator[Problem]:
    """Yield a refusal for each answer with which a proxy has shown that the tools cannot use it.

    `trials` has the test results by host name.
    """
    for hosts, trial in group_by_finding(trials):
        if trial.result in REFUSAL_IDS:
            kind = LoginRefusal if trial.result is TrialResult.REFUSED else Problem
            yield kind(REFUSAL_IDS[trial.result], hosts, trial.message, trial.fix, may_be_accepted=True)


def _find_unreachable_proxies(trials: Mapping[str, Sequence[ProxyTrial]]) -> Iterator[Problem]:
    """Yield a refusal for each proxy address that is unreachable from all hosts."""
    unanswered = (TrialResult.UNREACHABLE, TrialResult.UNTRIED)
    answering_proxies = {
        trial.proxy for host_trials in trials.values() for trial in host_trials if trial.result not in unanswered
    }
    for hosts, trial in group_by_finding(trials):
        if trial.result is TrialResult.UNREACHABLE and trial.proxy not in answering_proxies:
            text = f"{trial.message}; the present proxy works"
            yield Problem(UNREACHABLE, hosts, text, trial.fix, may_be_accepted=True)


def _is_usable(context: ClusterReader, proxy: Proxy) -> bool:
    """Return whether any selected host can use any of the proxy's addresses."""
    if not proxy.configured:
        return False
    with context.open_run() as run:
        trials = proxy_trial.gather(run, proxy=replace(proxy, ca=context.cluster.proxy.ca))
    return any(not trial.result.is_failure for host_trials in trials.values() for trial in host_trials)


def group_by_finding[Finding: (ProxyTrial, ProxyOverride)](
    by_host: Mapping[str, Sequence[Finding]],
) -> Iterator[tuple[tuple[str, ...], Finding]]:
    """Yield each distinct finding once, together with the names of the hosts that reported the finding."""
    hosts: dict[Finding, list[str]] = {}
    for name, findings in by_host.items():
        for finding in findings:
            hosts.setdefault(finding, []).append(name)
    return ((tuple(names), finding) for finding, names in hosts.items())


def warn_of_finding(context: ClusterReader, hosts: Sequence[str], finding: ProxyTrial | ProxyOverride) -> None:
    context.events.warn(
        f"warning: {host_list(hosts, 60)}: {finding.message}" + (f"\n  → {finding.fix}" if finding.fix else "")
    )
