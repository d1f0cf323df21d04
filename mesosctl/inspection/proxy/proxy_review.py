"""Collects the results of `mesosctl proxy show` and `mesosctl proxy test`, and decides whether they pass.

`proxy show` fills in a `SettingsReview`, and `proxy test` fills in a `RoutesReview`. The `gather` method of each class
queries the hosts, over the SSH connections in `run`. It stores each field as soon as that field is known, so that an
interrupted command still has something to show.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from mesosctl.engine.run import Run
from mesosctl.errors import UsageError
from mesosctl.facts import proxy_overrides as override_facts
from mesosctl.facts.proxy import ProxyOverride, ProxyTrial
from mesosctl.inspection.proxy import (
    proxy_detours,
    proxy_exceptions,
    proxy_overrides,
    proxy_processes,
    proxy_routes,
    proxy_settings,
    proxy_trial,
)
from mesosctl.inspection.proxy.proxy_routes import Route
from mesosctl.model import Cluster


@dataclass
class Review:
    """What both commands find in the files that mesosctl has not written. Each field is keyed by host name."""

    overrides: dict[str, list[ProxyOverride]] = field(default_factory=dict)
    warnings: dict[str, list[ProxyOverride]] = field(default_factory=dict)
    kept_exceptions: dict[str, dict[str, set[str]]] = field(default_factory=dict)

    def gather_older_settings(self, run: Run) -> None:
        for host, answer in proxy_overrides.gather_answers(run):
            findings = proxy_overrides.parse_findings(run.cluster, host, answer)
            files = override_facts.read(answer).files
            self.overrides[host.name] = [finding.override for finding in findings]
            self.warnings[host.name] = [
                *proxy_exceptions.find_warnings(run.cluster, host, files),
                *proxy_overrides.find_unread_profile(answer),
            ]
            kept = self.kept_exceptions[host.name] = proxy_exceptions.list_kept_entries(run.cluster, host, files)
            for tool in ("profile", "wget"):  # wget2 takes its exceptions from the variable
                kept.setdefault(tool, set()).update(proxy_overrides.list_added_exceptions(answer))

    def add_detours(self, cluster: Cluster, name: str, routes: Sequence[Route], explained: Iterable[str] = ()) -> None:
        """Add a host's wrong routes to its overrides, unless those or the tools in `explained` account for them."""
        overrides = self.overrides.setdefault(name, [])
        known_tools = {*explained, *(override.tool for override in overrides)}
        overrides += proxy_detours.find_detours(cluster, cluster.host(name), routes, known_tools)


@dataclass
class SettingsReview(Review):
    """The proxy settings that tools and running agents use. Each field is keyed by host name."""

    agents: dict[str, proxy_processes.AgentProxy] = field(default_factory=dict)
    settings: dict[str, list[proxy_settings.ToolSetting]] = field(default_factory=dict)

    def gather(self, run: Run, *, with_tasks: bool) -> None:
        self.agents = proxy_processes.gather(run, with_tasks=with_tasks)
        self.gather_older_settings(run)
        self.settings = proxy_settings.gather(run, self.agents, self.kept_exceptions)

        for name, routes in proxy_detours.gather(run).items():
            differing = [setting.tool for setting in self.settings.get(name, ()) if not setting.as_declared]
            self.add_detours(run.cluster, name, routes, differing)

    @property
    def has_passed(self) -> bool:
        """Whether every setting is as the inventory declares it, and none is overridden."""
        as_declared = all(setting.as_declared for settings in self.settings.values() for setting in settings)
        return as_declared and not any(self.overrides.values())


@dataclass
class RoutesReview(Review):
    """Whether each tool connects directly or through the proxy, and whether the proxy accepts the credentials.

    Each field is keyed by host name.
    """

    tools_and_routes: dict[str, tuple[frozenset[str], list[Route]]] = field(default_factory=dict)
    """The names of the installed tools, and each tool's route (direct or through the proxy) to each tested URL."""
    trials: dict[str, list[ProxyTrial]] = field(default_factory=dict)
    """How each proxy answered a test request, which the code calls a "trial"."""

    def gather(self, run: Run, urls: Sequence[str]) -> None:
        self.tools_and_routes = proxy_routes.gather(run, urls)
        self.trials = proxy_trial.gather(run, with_git=True)
        self.gather_older_settings(run)
        for name, routes in self.routes.items():
            self.add_detours(run.cluster, name, routes)

    @property
    def routes(self) -> dict[str, list[Route]]:
        return {host: routes for host, (_, routes) in self.tools_and_routes.items()}

    @property
    def has_passed(self) -> bool:
        """Whether no tool takes a wrong route, no test request has failed, and no setting is overridden."""
        has_wrong_route = any(route.wrong for routes in self.routes.values() for route in routes)
        has_failed_trial = any(map(proxy_trial.find_failure, self.trials.values()))
        return not (has_wrong_route or has_failed_trial or any(self.overrides.values()))


def normalize_test_url(url: str) -> str:
    """Return a URL to test, with `http://` added if it has no scheme. Raises UsageError if it cannot be tested."""
    parts = urlsplit(url if "://" in url else f"http://{url}/")
    is_known_scheme = parts.scheme in proxy_routes.DEFAULT_PORTS
    if not is_known_scheme or not parts.hostname or any(character.isspace() for character in url):
        raise UsageError(f"{url} cannot be tested", fix="use http://, https:// or git:// and a host")
    return parts.geturl()
