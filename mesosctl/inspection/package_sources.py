"""Asks a host's package manager which of its sources work, and whether those have the packages that the host lacks.

`package_sources.sh` runs apt or dnf, and `check/package_sources.py` judges the results.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from mesosctl import tasks
from mesosctl.engine.host_program import Execute
from mesosctl.engine.scripts import render_script, run_query
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.package_sources import SourceFacts, SourceResult
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosPackages
from mesosctl.resources.types import Packages
from mesosctl.tasks.common import proxy_url
from mesosctl.tasks.docker import engine as docker
from mesosctl.tasks.docker.repository import find_engine_origin
from mesosctl.tasks.mesos import clusterd
from mesosctl.tasks.packages.balancers import ACME_CLIENT
from mesosctl.tasks.packages.extra import list_repository_packages
from mesosctl.tasks.proxy.ca import SYSTEM_BUNDLES
from mesosctl.tasks.proxy.tools import package_managers
from mesosctl.templates.filters import sh

_CREDENTIALS = re.compile(r"(?<=://)[^/\s]*@")


def add_source_facts(
    cluster: Cluster, host: Host, facts: Facts, execute: Execute, *, may_download: bool = True
) -> Facts:
    """Return the host's facts with `sources`, which stays empty without `may_download`. Raises TransportError."""
    if not may_download or cluster.bundle or not facts.package_manager:
        return replace(facts, sources=SourceFacts())

    script = render_script("inspection/package_sources.sh", build_variables(cluster, host, facts))
    return replace(facts, sources=parse_answer(run_query([script], host.name, execute, PrintedValues)))


def build_variables(cluster: Cluster, host: Host, facts: Facts) -> dict[str, str]:
    """Return the shell variables that the head of `package_sources.sh` describes."""
    names = _list_needed_packages(cluster, host, facts)
    uncertain_names = (ACME_CLIENT, *docker.list_needed_kernel_packages(cluster, facts))
    lacks_engine = host.has(Role.AGENT) and not facts.docker_engine.path
    needs_docker_repository = lacks_engine and find_engine_origin(cluster, facts) == "docker"
    exports = [f"export {name}={sh(value)}" for name, value in proxy_url.list_package_manager_variables(cluster)]
    is_new = facts.is_new_host

    return {
        "manager": facts.package_manager or "",
        "names": " ".join(names),
        "uncertain_names": " ".join(name for name in names if name in uncertain_names),
        "source_packages": " ".join(list_repository_packages(cluster, host)),
        "added_source": f"{cluster.docker.repository}/" if needs_docker_repository else "",
        "manager_proxy": "; ".join(exports),
        "proxy_ca": "".join(cluster.proxy.authorities),
        "system_bundles": SYSTEM_BUNDLES,
        "apt_name": package_managers.APT_CONF.rpartition("/")[2],
        "apt_conf": package_managers.render_apt_conf(cluster, facts.proxy_files.apt_hosts),
        "dnf_conf": package_managers.render_dnf_conf(cluster),
        "replaces_proxy": "1" if exports and is_new else "",
    }


def _list_needed_packages(cluster: Cluster, host: Host, facts: Facts) -> list[str]:
    """Return the packages that `bootstrap` installs, without those from the repositories that it adds itself."""
    names: set[str] = set()
    first_stage = tasks.STAGES.index(tasks.get_stage("packages"))
    for stage in tasks.STAGES[first_stage:]:
        for resource in tasks.resources_of(stage, cluster, host, facts):
            # The inventory's own packages may come from such a repository too.
            if isinstance(resource, Packages) and not resource.belongs_to_site:
                names.update(resource.names)

    names -= set(docker.list_engine_packages("docker", facts)) - set(docker.list_needed_kernel_packages(cluster, facts))
    if isinstance(cluster.distribution, MesosPackages):
        mesos = clusterd.resolve_packages(cluster.distribution, facts)
        if mesos.repository:
            names -= set(mesos.packages)
    return sorted(names)


def parse_answer(answer: PrintedValues) -> SourceFacts:
    """Parse the output of `package_sources.sh`."""
    apt_sources = tuple(_parse_apt_sources(answer))
    error = answer.first("error")
    if not error and not any(source.error for source in apt_sources):
        # apt can also fail as a whole, for example if it lacks the program for a source's scheme.
        errors = (line for line in answer.all("apt_update") if line.startswith("E: ") and "cdrom:" not in line)
        error = next(errors, "").removeprefix("E: ")

    # Of mesosctl's own packages, only the ACME client needs a further repository. It is installed after `packages`.
    unavailable = list(answer.all("unavailable"))
    acme_awaits = tuple(answer.all("source_package")) if ACME_CLIENT in unavailable else ()
    if acme_awaits:
        unavailable.remove(ACME_CLIENT)

    return SourceFacts(
        own=(*apt_sources, *map(_parse_result, sorted(answer.all("repository")))),
        added=tuple(map(_parse_result, answer.all("added"))),
        unavailable_packages=tuple(unavailable),
        acme_awaits=acme_awaits,
        error=_CREDENTIALS.sub("", error),
    )


def _parse_result(line: str) -> SourceResult:
    place, address, error = _CREDENTIALS.sub("", line).split("|", 2)
    return SourceResult(address=address, place=place, error=error)


def _parse_apt_sources(answer: PrintedValues) -> Iterator[SourceResult]:
    """Yield a result for each suite of each of apt's sources."""
    sources = [line.split("|", 2) for line in dict.fromkeys(answer.all("apt_source"))]
    addresses = {address for _, address, _ in sources}
    failures = _list_apt_failures(answer.all("apt_update"))

    for place, address, suite in sources:
        error = ""
        for download, reason in failures:
            server = download.partition(" ")[0]
            # For a list of mirrors, apt prints the address of the mirror that it has tried last.
            is_mirror = address.startswith("mirror") and server not in addresses
            if re.match(re.escape(f"{server if is_mirror else address} {suite}") + "[ /]", download):
                error = error or reason
        yield SourceResult(address=address, place=place, error="" if address in answer.all("inserted") else error)


def _list_apt_failures(output: Sequence[str]) -> list[tuple[str, str]]:
    """Return each download that `apt-get update` has rejected, as `ADDRESS SUITE FILE`, with the reason."""
    lines = [_CREDENTIALS.sub("", line) for line in output]
    failed_by_number: dict[str, tuple[str, str]] = {}
    rejected: list[tuple[str, str]] = []

    for line, next_line in pairwise([*lines, ""]):
        if match := re.fullmatch(r"Err:(\d+) (.*)", line):
            failed_by_number[match[1]] = (match[2], _describe_apt_reason(next_line))
        elif match := re.match(r"(?:Get|Hit|Ign):(\d+) ", line):
            # apt has gone on with the same download, for example in another compression.
            failed_by_number.pop(match[1], None)
        elif match := re.fullmatch(r"E: The repository '(.*)' (.*)\.", line):
            rejected.append((match[1], f"it {match[2]}"))
        elif match := re.fullmatch(r"E: Release file for (\S+)/dists/(\S+)/(\w+) (.*?)\. .*", line):
            rejected.append((f"{match[1]} {match[2]} {match[3]}", f"its Release file {match[4]}"))
    return [*failed_by_number.values(), *rejected]


def _describe_apt_reason(line: str) -> str:
    if "NOSPLIT" in line or "NODATA" in line:
        return "this is not a package index, but probably a proxy's block page"
    # Without the server's IP address, hosts with the same fault share one message.
    return re.sub(r" \[IP: .*\]", "", " ".join(line.split())) or "failed"
