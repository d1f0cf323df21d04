"""The preflight check `package-source`. A broken source is an error only if the host cannot do without it."""

import re
from collections.abc import Iterator

from mesosctl.facts.package_sources import SourceResult
from mesosctl.facts.proxy import TrialResult
from mesosctl.inspection.check import HostView
from mesosctl.inspection.proxy.proxy_exceptions import list_kept_entries
from mesosctl.problems import Problem
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.docker import engine as docker
from mesosctl.tasks.packages.balancers import ACME_CLIENT

CHECK = "package-source"
_ADD_SOURCES = "add the distribution's package sources, or a mirror"
_CHECK_ROUTE = (
    "check the host's package sources, and any proxy and no_proxy in the inventory; without internet, use a "
    "bundle: mesosctl bundle create"
)


def check_package_sources(view: HostView) -> Iterator[Problem]:
    """Check that the host can get the packages that it lacks. A host that was installed from a bundle always passes."""
    sources = view.facts.sources
    trials = (trial for facts in view.facts_by_host.values() for trial in facts.proxy.trials)
    if _is_proxied(view) and not sources.own and any(trial.result is TrialResult.REFUSED for trial in trials):
        message = "not tested, because the proxy has refused the login, and more attempts could lock the account"
        yield view.warning(CHECK, message, "correct the proxy's credentials, and run mesosctl check again")
        return

    problems = list(_find_problems(view))
    if not problems:
        servers = sorted({source.server for source in (*sources.own, *sources.added)})
        yield view.ok(CHECK, f"{', '.join(servers)} reached {_describe_route(view)}")
    elif view.facts.offline:
        yield view.ok(CHECK, "no source can be reached; the host is installed with bundles")
    else:
        yield from problems


def _find_problems(view: HostView) -> Iterator[Problem]:
    sources = view.facts.sources
    if sources.error:
        command = "apt-get update" if view.facts.package_manager == "apt" else f"{view.facts.package_manager} makecache"
        fix = f"run `{command}` on the host, and correct what it reports"
        yield view.error(CHECK, f"the package sources cannot be read: {sources.error}", fix)
        return

    if not sources.own:
        yield view.warning(CHECK, "the host has no package sources", _ADD_SOURCES)

    any_works = any(not source.error for source in sources.own)
    if any_works:
        yield from _report_unavailable_packages(view)

    # The suites of one address usually fail together, and share a message.
    broken: dict[str, SourceResult] = {}
    for source in sources.own:
        if source.error:
            broken.setdefault(source.address, source)
    for source in broken.values():
        yield _report_broken_source(view, source, may_be_needed=not any_works or bool(sources.unavailable_packages))

    for source in sources.added:
        if source.error:
            yield _report_broken_source(view, source, may_be_needed=True)


def _report_broken_source(view: HostView, source: SourceResult, *, may_be_needed: bool) -> Problem:
    if source.is_disc:
        message = f"{source.place} lists an installation disc (cdrom:) that apt cannot read"
        if may_be_needed:
            return view.error(CHECK, message, f"insert the disc, or {_ADD_SOURCES}")
        return view.warning(CHECK, message, "mesosctl does not need it; remove that line to silence apt")

    place = f" ({source.place})" if source.place else ""
    route = "" if _bypasses_proxy(view, source) else f" {_describe_route(view)}"
    message = f"{source.address}{place} cannot be downloaded{route}: {source.error}"
    if dead := _find_dead_neighbour(view, source):
        fix = f"apt gives up on all ports of a server once one fails, so repair or remove {dead.address} ({dead.place})"
        return view.error(CHECK, message, fix) if may_be_needed else view.warning(CHECK, message, fix)
    if may_be_needed:
        return view.error(CHECK, message, _CHECK_ROUTE)
    fix = "mesosctl does not need it, but an installation may wait minutes for it, so repair or disable this source"
    return view.warning(CHECK, message, fix)


def _find_dead_neighbour(view: HostView, source: SourceResult) -> SourceResult | None:
    """Return the source on another port of the same server that has kept apt from trying `source`, or None."""
    if source.error.startswith(("Could not resolve", "Unable to connect")):
        for other in view.facts.sources.own:
            is_neighbour = other.server != source.server and _extract_host_name(other) == _extract_host_name(source)
            if is_neighbour and other.error.startswith(f"Could not connect to {other.server}"):
                return other
    return None


def _report_unavailable_packages(view: HostView) -> Iterator[Problem]:
    sources = view.facts.sources
    all_work = not any(source.error for source in sources.own)
    if sources.acme_awaits and not any("epel" in name for name in sources.acme_awaits):
        message = f"no enabled repository has the package {ACME_CLIENT} yet"
        yield view.warning(CHECK, message, f"enable EPEL, unless {' or '.join(sources.acme_awaits)} adds one with it")

    others = []
    for package in sources.unavailable_packages:
        message = f"no enabled repository has the package {package}"
        if all_work and package in docker.list_needed_kernel_packages(view.cluster, view.facts):
            fix = "update the kernel (dnf update), and reboot"
            yield view.error(CHECK, f"{message}, which Docker needs for the running kernel", fix)
        elif package == ACME_CLIENT and view.facts.family == "redhat":
            fix = "enable EPEL on this host; on Rocky Linux and AlmaLinux, add epel-release to `packages`"
            yield view.error(CHECK, message, fix)
        else:
            others.append(package)

    if others:
        fix = _ADD_SOURCES if all_work else f"repair the broken sources, or {_ADD_SOURCES}"
        yield view.error(CHECK, f"{', '.join(others)} cannot be installed from the sources that work", fix)


def _is_proxied(view: HostView) -> bool:
    return view.cluster.proxy.configured and view.cluster.proxy.tools.packages


def _extract_host_name(source: SourceResult) -> str:
    return re.sub(r":\d+$", "", source.server).strip("[]")


def _bypasses_proxy(view: HostView, source: SourceResult) -> bool:
    host_name = _extract_host_name(source)
    kept = list_kept_entries(view.cluster, view.host, view.facts.proxy_overrides.files)
    has_exception = host_name.lower() in kept.get("apt", ())
    return has_exception or source.address.startswith(("file:", "copy:")) or no_proxy.covers(view.cluster, host_name)


def _describe_route(view: HostView) -> str:
    if not _is_proxied(view):
        return "with the host's own settings"

    # Only a new host is tested without its older proxy settings, because its first bootstrap disables them.
    paths = [override.path for override in view.facts.proxy.overrides if override.path.startswith("/etc/apt/")]
    if view.facts.is_new_host or not paths:
        return "through the declared proxy"
    return f"with the proxy settings of {paths[0]}"
