"""Asks before and after a change what a user would ask: do the URLs answer, and does a new app start?

These questions take seconds, so each is asked only if the operation changes the service that it is about.
"""

import time
from collections.abc import Mapping

from mesosctl.engine.drift_check import ServiceChanges
from mesosctl.model import Role
from mesosctl.operations.dependents import after, listing
from mesosctl.operations.dependents.before import LOST_URLS
from mesosctl.operations.dependents.listing import Listing
from mesosctl.operations.regressions import messages, urls
from mesosctl.operations.regressions.baseline import Ability, Baseline, Kind, UrlRequest
from mesosctl.operations.regressions.expectations import Expectations
from mesosctl.operations.regressions.observer import Observer
from mesosctl.operations.regressions.probe_app import Outcome, ProbeApp
from mesosctl.operations.regressions.services import ROLE_BY_SERVICE, SUBSCRIPTION
from mesosctl.problems import Problem
from mesosctl.support.text import MAX_LISTED_NAMES, list_some, printable_line

URL_SECONDS = 20.0
"""How long a URL must keep failing to count as lost."""
ANSWER_SECONDS = (5, 15)
"""How long an answer may take before and after the change. The margin keeps a slow app from blaming an edit."""
POLL_SECONDS = 2.0
_LOST_LAUNCH = "lost-launch"


class UserChecks:
    """Keeps `urls` and `app_agent` of the baseline, and removes each entry once it is confirmed or accepted."""

    def __init__(self, observer: Observer, baseline: Baseline, expectations: Expectations) -> None:
        self.observer, self.baseline, self.expectations = observer, baseline, expectations
        self._app = ProbeApp(observer)

    @property
    def is_unfinished(self) -> bool:
        """Whether the next run has to repeat a question, or to delete the test app."""
        return bool(self.baseline.urls or self.baseline.app_agent) or self._app.may_be_left

    def complete_baseline(self, changes: ServiceChanges, listed: Listing) -> None:
        """Add the URLs that answer now, and the agent on which a new app starts."""
        observer, baseline = self.observer, self.baseline
        roles = {ROLE_BY_SERVICE.get(service) for _, service in changes.reconfigured}
        if listed.has_probe_app:
            self._app.delete()

        if Role.INGRESS in roles:
            # An app that crashes by itself would lose its URLs at any time.
            steady = {id for id, app in baseline.apps.items() if not app.has_crashed}
            if crashed := sorted(id for id, app in baseline.apps.items() if app.has_crashed and app.served_routes):
                observer.note(f"not checked, because of a recent crash: the URLs of {list_some(crashed, 'apps')}")
            sample = urls.choose_sample(observer.cluster, [app for app in listed.apps if app["id"] in steady])
            faults = urls.send_requests(observer, sample, seconds=ANSWER_SECONDS[0])
            baseline.urls |= {request for request, fault in faults.items() if not fault}
            if unanswered := sorted(str(url) for url in sample if faults.get(url, urls.SILENT) == urls.SILENT):
                observer.note(f"not checked, for lack of an answer before the change: {list_some(unanswered, 'URLs')}")

        # An upgrade changes Marathon's program, and none of its settings. If Marathon has lost its state, the ingress
        # keeps its routes only while Marathon is empty, so the test app must never be the first.
        needs_app = Role.MARATHON in roles and observer.context.action != "upgrade" and listed.apps
        agent = next((host for host in observer.cluster.hosts if baseline.launches.get(host.name)), None)
        if needs_app and agent and not baseline.app_agent:
            result = self._app.try_start(agent)
            if result.outcome is Outcome.STARTED:
                baseline.app_agent = agent.name
            else:
                observer.note(f"not checked whether a new app starts. Before the change, {result.reason}")

    def confirm(self) -> after.BrokenAppsError | None:
        """Ask again, and return an error for the losses that `--accept` does not cover."""
        context, baseline = self.observer.context, self.baseline
        if not self.is_unfinished:
            return None
        with context.open_run() as self.observer.run:
            lost_urls, lost_start = self._find_lost_urls(), self._find_lost_start()

        # Each app is judged alone, because the plan may have announced the loss for only some.
        accepted_urls = {url: fault for url, fault in lost_urls.items() if self._accepts(LOST_URLS, (url.app,))}
        if accepted_urls:
            context.events.warn(f"warning: accepted: {_describe_urls(accepted_urls)}")
            baseline.urls -= accepted_urls.keys()

        unaccepted: dict[str, str] = {}
        if other_urls := {url: fault for url, fault in lost_urls.items() if url not in accepted_urls}:
            unaccepted[LOST_URLS] = f"{LOST_URLS}: {_describe_urls(other_urls)}"
        if lost_start and self._accepts(_LOST_LAUNCH, ()):
            context.events.warn(f"warning: accepted: {lost_start}")
            baseline.app_agent = ""
        elif lost_start:
            unaccepted[_LOST_LAUNCH] = f"{_LOST_LAUNCH}: {lost_start}"

        if not unaccepted:
            return None
        headline = f"{context.action} has made all its changes, but this worked before and does not now:"
        lines = [headline, *unaccepted.values(), *messages.describe_change(self.observer, baseline)]
        return after.BrokenAppsError("\n".join(lines), fix=messages.advise(context.action, unaccepted))

    def _accepts(self, id: str, apps: tuple[str, ...]) -> bool:
        problem = Problem(id, (), "the check has not passed", apps=apps, may_be_accepted=True)
        return self.observer.context.accepted.covers(problem)

    def _find_lost_urls(self) -> dict[UrlRequest, str]:
        """Return the baseline's URLs that keep failing, each with its fault."""
        observer, baseline = self.observer, self.baseline
        ingresses = {Ability(Role.INGRESS, Kind.SERVES, host.name) for host in observer.cluster.with_role(Role.INGRESS)}
        baseline.urls = {url for url in baseline.urls if Ability(Role.INGRESS, Kind.SERVES, url.ingress) in ingresses}
        due_hosts = {ability.host for ability in self.expectations.select_due(ingresses)}

        deadline = time.monotonic() + URL_SECONDS
        while True:
            due = [url for url in baseline.urls if url.ingress in due_hosts]
            faults = urls.send_requests(observer, due, seconds=ANSWER_SECONDS[1])
            for request in (request for request in faults if faults[request] == urls.AWAITS_ACME):
                observer.note(f"{request} was not checked: {urls.AWAITS_ACME}")
            baseline.urls -= {request for request, fault in faults.items() if fault in ("", urls.AWAITS_ACME)}

            # Somebody may have changed, suspended or destroyed an app in the meantime.
            if baseline.urls and (listed := self._fetch_listing()):
                baseline.urls &= set(urls.list_requests(observer.cluster, listed.apps))
            if baseline.urls.isdisjoint(faults) or time.monotonic() >= deadline:
                break
            time.sleep(POLL_SECONDS)

        if unanswered := sorted(map(str, baseline.urls - faults.keys())):
            observer.note(f"not checked, for lack of an answer: {list_some(unanswered, 'URLs')}")
        return {url: faults[url] for url in baseline.urls & faults.keys()}

    def _find_lost_start(self) -> str:
        """Return why a new app no longer starts, or "". A single failure proves nothing."""
        observer, baseline = self.observer, self.baseline
        is_accepted = any(problem.id in (_LOST_LAUNCH, "lost-offers") for problem in observer.context.accepted.problems)
        if is_accepted or not (baseline.app_agent and observer.cluster.with_role(Role.MARATHON)):
            baseline.app_agent = ""
            return ""
        if not (self.expectations.select_due([SUBSCRIPTION]) and (listed := self._fetch_listing())):
            observer.note("not checked whether a new app starts: Marathon is not ready")
            return ""
        if listed.has_probe_app:
            self._app.delete()
        if not listed.apps:
            baseline.app_agent = ""
            return ""

        agents = {host.name: host for host in observer.cluster.with_role(Role.AGENT)}
        result = first = self._app.try_start(agents.get(baseline.app_agent))
        if first.outcome in (Outcome.FAILED, Outcome.UNPLACED):
            result = self._app.try_start(None)
            # If a plain task finds room, a full cluster is not why the app has found none.
            if result.outcome is first.outcome and (
                result.outcome is Outcome.FAILED or not observer.try_launch(list(agents), awaited=()).failure
            ):
                return printable_line(observer.run.mask(f"a new app does not start: {result.reason}"))

        if result.outcome is not Outcome.STARTED:
            observer.note(f"not checked whether a new app starts: {printable_line(result.reason)}")
        if result.outcome is not Outcome.NO_ANSWER:
            baseline.app_agent = ""
        return ""

    def _fetch_listing(self) -> Listing | None:
        hosts = [host for host in self.observer.list_reachable_hosts() if host.has(Role.MARATHON)]
        return listing.fetch_in_run(self.observer.run, hosts)


def _describe_urls(faults: Mapping[UrlRequest, str]) -> str:
    lines = sorted(f"\n  - {printable_line(f'{url}: {fault}')}" for url, fault in faults.items())
    more = f"\n  - and {len(lines) - MAX_LISTED_NAMES} more" if len(lines) > MAX_LISTED_NAMES else ""
    return f"these URLs no longer answer a client:{''.join(lines[:MAX_LISTED_NAMES])}{more}"
