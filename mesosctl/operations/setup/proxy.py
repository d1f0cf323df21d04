"""The operations behind `mesosctl proxy set` and `proxy unset`, and the proxy warnings that `bootstrap` prints.

Some hosts reach the internet only through an HTTP proxy. The operations write or remove the proxy settings of every
tool on the hosts, such as the package manager and Docker, and of the cluster's own services.

Before the settings change, a safety check in `proxy_gate` lets the hosts send test requests through the proxy. Such a
request is called a "trial". The proxy's user name and password are its "login".
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from urllib.parse import quote

from mesosctl.engine.step import Step
from mesosctl.errors import UsageError
from mesosctl.inspection.proxy import proxy_trial
from mesosctl.inventory import proxy_edit
from mesosctl.model import Cluster, Host, Proxy, ProxyUrl, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.report import Report, Status
from mesosctl.operations import proxy_gate
from mesosctl.operations.base import Impact, Outcome, Plan, PlannedRun, StepsOperation
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.setup import remaining_overrides
from mesosctl.operations.setup.restored_proxies import announce_restored_proxies
from mesosctl.settings.formats import PROXY_ADDRESS, ProxyAddress
from mesosctl.settings.kinds import Wrong
from mesosctl.tasks import Effect, Stage
from mesosctl.tasks.proxy import advice as proxy_advice
from mesosctl.tasks.proxy import agent, services
from mesosctl.tasks.proxy import configuration as proxy_configuration
lazy from mesosctl.inspection.proxy import proxy_processes

STEPS = (
    Step(Stage("proxy", "Proxy settings", ("proxy",)), proxy_configuration.resources),
    Step(Stage("proxy-agents", "The agents", (), canary=True), services.agent_resources),
    Step(Stage("proxy-ingress", "The ingress", ()), services.ingress_resources),
    Step(Stage("proxy-alerts", "Alertmanager", (), canary=True), services.alertmanager_resources),
)
"""The steps of both operations. Each step pairs a named stage with a function that returns the desired files.

The first step writes the settings of every tool, and restarts Docker. The other steps update the cluster's services
that use the proxy. With `canary`, one host is updated first, and the others follow only if that host still works.
"""


class SetProxy(StepsOperation):
    """Writes the proxy settings to the selected hosts.

    The settings are tested first, because a wrong password would cut every tool off from the internet.
    """

    # This class tests the proxy in `check`. The flag turns off the test that mesosctl would otherwise add.
    tries_proxy = True
    checks_services = True
    requested_settings = ("proxy",)

    def __init__(self, url: ProxyUrl | None = None) -> None:
        """Prepare the operation. A given `url` replaces the proxy's URL in the inventory."""
        super().__init__(action="proxy set", steps=STEPS, question="Write these proxy settings?")
        self._url = url
        self._overrides: remaining_overrides.FindingsByHost = {}

    def plan(self, context: ClusterReader) -> Plan:
        text = self._edit_inventory(context)
        if text is None:
            return super().plan(context)
        self._announce_edit(context)
        plan = super().plan(_select_same_hosts(context, context.with_inventory(text)))
        return replace(plan, changes_this_machine=True)

    def impact(self, plan: Plan, context: ClusterReader) -> Impact:
        return super().impact(plan, plan.changes[0].context)

    def check(self, plan: Plan, context: ClusterReader) -> None:
        # Use the context that the plan was made with, because only that context has the edited inventory.
        edited = plan.changes[0].context
        proxy_gate.check_changed_proxy_settings(edited, command=self.action, always=True, url_argument=self._url)
        search = remaining_overrides.search_hosts(edited, ask_hosts=True)
        print_proxy_warnings(edited)
        self._overrides = remaining_overrides.warn_before_run(edited, search)

    def preview(self, plan: Plan, context: ClusterReader) -> Plan:
        plan = super().preview(plan, context)
        announce_outdated_apps(context, plan.report)
        if plan.report and not plan.pending:  # `apply` will not be called
            remaining_overrides.check_after_run(plan.changes[0].context, plan.report, self._overrides)
        return plan

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        text = self._edit_inventory(context)
        edited = context if text is None else _select_same_hosts(context, context.write_inventory(text))
        outcome = super().apply(plan, edited)
        warn_of_outdated_apps(edited)
        if outcome.report:
            remaining_overrides.check_after_run(edited, outcome.report, self._overrides)
        return outcome

    def _edit_inventory(self, context: ClusterReader) -> bytes | None:
        """Return the text of the inventory with the new URL and user, or None if it stays as it is."""
        if not context.reached_hosts:
            return None  # no host can test the URL

        before = context.cluster.path.read_bytes()
        text = proxy_edit.with_proxy(context.cluster.path, self._url) if self._url else before
        if context.proxy_credentials:
            text = context.proxy_credentials.add_to_text(context.cluster, text)
        return None if text == before else text

    def _announce_edit(self, context: ClusterReader) -> None:
        name, credentials = context.cluster.path.name, context.proxy_credentials
        if self._url:
            context.events.say(f"{name} will get the proxy {self._url}")
        if credentials and not credentials.is_declared_in(context.cluster, context.cluster.path.read_bytes()):
            context.events.say(f"{name} will get {credentials.describe()}")


def parse_proxy_argument(url: str) -> ProxyAddress:
    """Parse a URL from the command line. Raises UsageError if it is not a valid proxy URL, or contains a password."""
    try:
        address = PROXY_ADDRESS.parse(url)
    except Wrong as wrong:
        fix = f"give {wrong.expected or PROXY_ADDRESS.expected}"
        raise UsageError(wrong.message or "this is not a proxy's URL", fix=fix) from None
    if address.username and address.password:
        with_user = str(address.url).replace("://", f"://{quote(address.username, safe='')}@", 1)
        raise UsageError(
            "other users of this machine could read a password on the command line",
            fix=f"leave it out, and you will be asked for it: mesosctl proxy set {with_user}",
        )
    return address


def _select_same_hosts[Reader: ClusterReader](context: ClusterReader, edited: Reader) -> Reader:
    """Return the `edited` context, limited to the hosts that `--limit` has selected in `context`."""
    return edited.on(*(edited.cluster.host(host.name) for host in context.limit.hosts))


class UnsetProxy(StepsOperation):
    """Applies the inventory as if it had no proxy. With `offers_edit`, offers to remove the proxy from the file too."""

    checks_services = True
    requested_settings = ("proxy",)

    def __init__(self, *, offers_edit: bool = False) -> None:
        steps = [_make_unset_step(step) for step in STEPS]
        super().__init__(action="proxy unset", steps=steps, question="Restore the previous proxy settings?")
        self._offers_edit = offers_edit

    def list_applied_runs(self, plan: Plan) -> Sequence[PlannedRun]:
        context = plan.changes[0].context
        return [PlannedRun(replace(context, cluster=_without_proxy(context.cluster)), STEPS)]

    def impact(self, plan: Plan, context: ClusterReader) -> Impact:
        return Impact(desired_cluster=_without_proxy(context.cluster), stages={"proxy"})

    def preview(self, plan: Plan, context: ClusterReader) -> Plan:
        announce_restored_proxies(context)
        plan = super().preview(plan, context)
        announce_outdated_apps(context, plan.report)
        if not plan.pending and self._may_edit_inventory(context, plan.report):
            return replace(plan, pending=True, question="")  # only the offer is left
        return plan

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        outcome = super().apply(plan, context)
        warn_of_outdated_apps(context)

        path = context.cluster.path
        question = f"Remove the proxy from {path.name} too?"
        if self._may_edit_inventory(context, outcome.report) and context.events.offer(question):
            context.write_inventory(proxy_edit.without_proxy(path))
            context.events.say(f"{path.name} no longer has a proxy.")
        elif context.cluster.proxy.configured:
            context.events.warn(
                f"warning: {path.name} still declares the proxy\n"
                "  → remove `proxy` from it before the next bootstrap; to use that proxy again, run: mesosctl proxy set"
            )
        return outcome

    def _may_edit_inventory(self, context: ClusterReader, report: Report | None) -> bool:
        """Return whether to offer the edit. The inventory keeps its proxy as long as any host may have it."""
        proxy = context.cluster.proxy
        is_done_everywhere = context.selects_all_hosts and report and not (report.failed or report.interrupted)
        return bool(self._offers_edit and is_done_everywhere and (proxy.configured or proxy.ca))


def _make_unset_step(step: Step) -> Step:
    """Return a step that applies `step` as if the cluster had no proxy."""
    # Only the desired files and services are computed without the proxy. The rest of the run sees the real cluster, so
    # that it knows the proxy's password and hides it in diffs.
    return Step(
        step.stage, lambda cluster, host, facts: step.resources(_without_proxy(cluster), host, facts), Effect.REMOVE
    )


@once_per_cluster
def _without_proxy(cluster: Cluster) -> Cluster:
    return replace(cluster, proxy=Proxy(tools=cluster.proxy.tools, users=cluster.proxy.users))


def list_unfinished_hosts(plan: Plan, report: Report) -> list[str]:
    """Return the hosts that have failed, or for which the run has ended before one of their steps."""
    stages_by_host = {name: {stage.stage for stage in host.stages} for name, host in report.hosts.items()}
    begun = [step for step in plan.steps if any(step.stage.name in stages for stages in stages_by_host.values())]
    # In the interrupted step, even a host with results may still have been waiting for its turn to restart.
    interrupted = {step.stage.name for step in begun[-1:] if report.interrupted}

    context, unfinished = plan.changes[0].context, []
    for name, stages in stages_by_host.items():
        host, facts = context.cluster.host(name), context.facts.get(name)
        remaining = (step for step in plan.steps if step.stage.name not in stages - interrupted)
        has_failed = report.hosts[name].failure
        if has_failed or not facts or any(step.resources(context.cluster, host, facts) for step in remaining):
            unfinished.append(name)
    return unfinished


def print_proxy_warnings(context: ClusterReader) -> None:
    """Print the warnings about the proxy settings that concern this run."""
    if not context.cluster.proxy.configured:
        return
    reached = context.reached_hosts
    # `find_previous_proxies` lists the hosts that have other proxy settings, or none. If it lists all reached hosts,
    # the proxy is new.
    hosts_by_previous_proxy = proxy_gate.find_previous_proxies(context)
    is_new = sum(len(hosts) for hosts in hosts_by_previous_proxy.values()) == len(reached)
    for warning in _list_warnings(context, reached, is_new=is_new):
        context.events.warn(f"warning: {warning}")


def _list_warnings(context: ClusterReader, hosts: Sequence[Host], *, is_new: bool) -> Iterator[str]:
    """Yield the likely mistakes in the proxy settings, and advice about the settings that are new in this run.

    Later runs do not repeat the advice, but `mesosctl check` always prints it.
    """
    yield from proxy_advice.list_warnings(context.cluster)

    # The note about a Docker registry mirror is given if the proxy is new, or if no agent's Docker has that mirror yet.
    engines = [context.facts[host.name].docker_engine for host in hosts if host.has(Role.AGENT)]
    for mirror, note in proxy_advice.mirror_notes(context.cluster).items():
        if engines and (is_new or not any(mirror.rstrip("/") in (engine.settings or "") for engine in engines)):
            yield note


def _list_agents_with_new_settings(context: ClusterReader, reports: Sequence[Report], status: Status) -> list[Host]:
    """Return the installed agents whose proxy settings for new tasks have this status in one of the reports."""
    if any(report.interrupted for report in reports):
        return []

    changed: set[str] = set()
    for report in reports:
        for name, host in report.hosts.items():
            results = (result for stage in host.stages for result in stage.results)
            if not host.failure and any(
                item.status is status and item.resource in agent.RESOURCE_IDS for item in results
            ):
                changed.add(name)

    hosts_with_agent = {name for name, facts in context.facts.items() if agent.SERVICE in facts.enabled}
    return [context.cluster.host(name) for name in sorted(changed & hosts_with_agent)]


def announce_outdated_apps(context: ClusterReader, dry_run: Report | None) -> None:
    """Say before the question that running tasks will keep their proxy settings, if the plan changes those."""
    agents = _list_agents_with_new_settings(context, [dry_run] if dry_run else [], Status.PENDING)
    if any(context.facts[host.name].mesos.tasks for host in agents):
        context.events.warn("note: running apps will keep the previous proxy settings until you restart them")


def warn_of_outdated_apps(context: ClusterWriter) -> None:
    """Warn about apps that still use the old proxy settings, if the operation has changed them on running agents."""
    agents = _list_agents_with_new_settings(context, context.change_log.reports, Status.CHANGED)
    if not agents:
        return

    with context.on(*agents).open_run() as run:
        running = proxy_processes.gather(run, with_tasks=True)
    with context.apis() as apis:
        advice = proxy_processes.advise_on_restarts(running.values(), apis)
    if advice:
        context.events.warn(f"warning: {advice}")


def explain_failures(context: ClusterReader, report: Report) -> None:
    """If downloads have failed because the tools cannot use the proxy, add that reason to the failures in the report.

    Package managers print only an HTTP status, which could also come from the mirror. So the proxy is tested from the
    first host that failed.
    """
    proxy = context.cluster.proxy
    failures = {
        name: failure for name, failure in report.failures.items() if failure.cause in proxy_trial.DOWNLOAD_FAILURES
    }
    packages_use_proxy = proxy.configured and proxy.tools.packages
    if not failures or not packages_use_proxy or report.interrupted:
        return

    first_failed_host = context.cluster.host(next(iter(failures)))
    with context.on(first_failed_host).open_run() as run:
        trials = [trial for host_trials in proxy_trial.gather(run).values() for trial in host_trials]
    if trial := proxy_trial.find_failure(trials):
        for name, failure in failures.items():
            report.hosts[name].failure = replace(failure, message=f"{trial.message}\n{failure.message}", fix=trial.fix)
