"""Finds the files on hosts that differ from what mesosctl would write, for `mesosctl verify`.

`mesosctl plan` compares all resources with the hosts in a dry run. This module makes the same dry run, but only for the
resources that are files. It takes no lock, and writes nothing to a host. It asks for no diffs, so no file's content
leaves a host.

The safety checks of `plan` are skipped. Otherwise a file that someone has edited could make a safety check stop the
run, and the edit would not be reported.
"""

import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from mesosctl import __version__, tasks
from mesosctl.engine.limit import Limit
from mesosctl.engine.run import Options
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Secret
from mesosctl.model.report import Action, HostReport, Result, Status, Verb
from mesosctl.operations import workflow
from mesosctl.operations.bundles.offline import adds_repository
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.preparation import prepare_cluster_for_run
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Block, Directory, File, FileReverted, Link, Resource, SettingLine
from mesosctl.support.releases import parse_runtime_version
from mesosctl.tasks.mesos.package import find_installed_runtime, find_runtime_version
from mesosctl.tasks.safety_checks import authority
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.tasks.sections.monitoring import Monitoring

FILE_RESOURCES = (File, FileReverted, Block, SettingLine, Link, Directory, FileCommand)
PREPARED_COMPONENTS = frozenset(tasks.COMPONENT_NAMES) - {"mesos_package"}
"""The components whose keys and secrets must be loaded before their files can be rendered.

`mesos_package` is left out, because preparing that component would pack or download the runtime.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileComparison:
    """The result of comparing the managed files of one host."""

    differences: tuple[str, ...] = ()
    """A phrase for each file that differs, such as `/etc/wgetrc (missing)`."""
    error: str = ""
    """Why the comparison failed before it had seen all files."""
    omission: str = ""
    """Why all or some of the files cannot be compared from the machine that runs mesosctl."""


def compare_managed_files(
    cluster: Cluster, hosts: Sequence[Host], *, parallel: int, known_facts: Mapping[str, Facts] | None = None
) -> dict[str, FileComparison]:
    """Compare the managed files of these hosts with the inventory, and return the results by host name."""
    limit = Limit(hosts=tuple(hosts), stages=None)
    context = ClusterReader(cluster=cluster, limit=limit, action="verify", options=Options(parallel=parallel))

    try:
        # Like `plan`, also gather facts from the servers that were not selected. Servers store a record of the cluster,
        # which is needed to complete the inventory.
        context.gather_facts(hosts, [host for host in cluster.hosts if host.is_server], known_facts=known_facts)
        return _compare_hosts(context.with_resolved_cluster())
    except MesosctlError as error:
        # Report only the first line, because further lines may quote files.
        return {host.name: FileComparison(error=error.what.partition("\n")[0]) for host in hosts}
    finally:
        context.survey.expire()


def _find_missing_references(cluster: Cluster) -> list[str]:
    """Return the inventory's references to secrets (`env:NAME`, `file:PATH`) that have no value on this machine.

    This covers only secrets that are copied into files on the hosts, such as the passwords of Docker registries. A
    missing proxy password is handled by `_FileSelector`.
    """
    authentication = cluster.mesos.authentication
    copied_secrets = [
        *(authentication.credentials.values() if authentication else ()),
        *(framework.secret for framework in cluster.frameworks.values() if framework.secret),
        *(login.password for login in cluster.docker.logins.values()),
        *cluster.settings(Monitoring).secrets,
        *cluster.settings(Ingress).certificates,
        *filter(None, [cluster.browser_certificate]),
    ]
    return sorted({secret.reference for secret in copied_secrets if secret.value is None})


def _compare_hosts(context: ClusterReader) -> dict[str, FileComparison]:
    """Compare the files of each selected host, or record why that host cannot be compared."""
    comparisons: dict[str, FileComparison] = {}
    missing_secrets = _explain_missing_secrets(context.cluster, context.facts)
    for host in context.limit.hosts:
        if failure := context.unreachable.get(host.name):
            comparisons[host.name] = FileComparison(error=failure.message)
        elif omission := _explain_other_release(context.cluster, host, context.facts) or missing_secrets:
            comparisons[host.name] = FileComparison(omission=omission)

    if comparable := [host for host in context.limit.hosts if host.name not in comparisons]:
        comparisons |= _compare_by_dry_run(context.on(*comparable))

    # The runtime lists its own files, so this needs neither secrets nor the same libraries on this machine.
    for name in comparisons.keys() & context.facts.keys():
        runtime = find_installed_runtime(context.cluster, context.facts[name])
        if runtime and runtime.missing_file:
            differences = (f"{runtime.missing_file} (missing)", *comparisons[name].differences)
            comparisons[name] = replace(comparisons[name], differences=differences)
    return comparisons


def _explain_missing_secrets(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """Return a message if this machine lacks certificates or passwords that the files contain, and otherwise ""."""
    if missing := _find_missing_references(cluster):
        return f"the files cannot be rendered without {', '.join(missing)}"

    trusted_cas_by_host = {name: host_facts.identity.authorities for name, host_facts in facts.items()}
    problem = authority.check_machine_is_current(cluster, trusted_cas_by_host)

    # Only missing secrets are a reason to skip the comparison. Any other problem is a real difference that should be
    # reported, for example if the hosts are secured and the inventory is not.
    return f"{problem.text}; {problem.fix}" if problem and problem.id == authority.CLUSTER_SECRETS else ""


def _explain_other_release(cluster: Cluster, host: Host, facts: Mapping[str, Facts]) -> str:
    """Return a reason to skip a host whose files were written by another release of mesosctl, or else ""."""
    if facts[host.name].upgrading:
        return "an upgrade is unfinished; run `mesosctl upgrade` again, or `mesosctl rollback`"

    # The runtime's version shows which release of mesosctl wrote a host's files. If this host has no such runtime, as
    # with an agent of Apache Mesos, use the versions on the cluster's other hosts.
    own_version = find_runtime_version(cluster, facts[host.name])
    versions = {own_version} if own_version else {find_runtime_version(cluster, other) for other in facts.values()}

    if others := sorted(versions - {"", __version__}, key=parse_runtime_version):
        return f"the hosts run release {others[0]}, and this is mesosctl {__version__}, which writes other files"
    return ""


def _compare_by_dry_run(context: ClusterReader) -> dict[str, FileComparison]:
    """Make the dry run of `plan` for only the files of the selected hosts, and return the results by host name."""
    # Complete the cluster with the keys and secrets that its files contain, without storing anything.
    selected = {host.name: context.facts[host.name] for host in context.limit.hosts}
    servers = {name: facts for name, facts in context.facts.items() if name not in selected}
    survey = SurveyedRun(cluster=context.cluster, hosts=context.limit.hosts, facts=selected, servers=servers)
    cluster = prepare_cluster_for_run(survey, PREPARED_COMPONENTS, store=False)

    steps = workflow.build_bootstrap_steps(context.limit)
    selector = _FileSelector(cluster)
    file_steps = [replace(step, resources=partial(selector.select_files, step)) for step in steps]

    report = context.compare_with_steps(file_steps, cluster)
    return {name: selector.read_comparison(host_report) for name, host_report in report.hosts.items()}


class _FileSelector:
    """Picks the comparable files from the resources that `plan` would check, and later reads the results for them."""

    def __init__(self, cluster: Cluster) -> None:
        password = cluster.proxy.password
        self._missing_password = password if password and password.value is None else None
        self._names: dict[str, str] = {}
        """The name of each selected file in the report, by the id of its resource."""
        self._hosts_with_omissions: set[str] = set()

    def select_files(self, step: Step, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        """Return the files among the resources of one step of the run.

        If the proxy's password is not available on this machine, the files that would contain it are left out.
        """
        if self._missing_password:
            # Render the files twice, each time with a random password. A file that comes out the same both times does
            # not contain the password.
            first, second = (_list_files(step, _insert_random_proxy_password(cluster), host, facts) for _ in range(2))
            files = [file for file in first if file in second]
            if files != first:
                self._hosts_with_omissions.add(host.name)
        else:
            files = _list_files(step, cluster, host, facts)

        self._names.update({file.id: file.id.removeprefix("file ") for file in files})
        return files

    def read_comparison(self, report: HostReport) -> FileComparison:
        """Return the comparison of one host, from that host's report of the dry run."""
        # The report may also have results of other work than comparing files. Keep only the results of the selected
        # files.
        results = (result for stage in report.stages for result in stage.results if result.resource in self._names)
        differences = (
            f"{self._names[result.resource]} ({_describe_difference(result)})"
            for result in results
            if result.status is Status.PENDING  # a real run would change it
        )

        omission = ""
        if self._missing_password and report.host in self._hosts_with_omissions:
            omission = (
                f"the proxy's password ({self._missing_password.reference}) is not available; "
                "only the files without it were compared"
            )

        error = report.failure.message if report.failure else ""
        return FileComparison(differences=tuple(dict.fromkeys(differences)), error=error, omission=omission)


def _list_files(step: Step, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    files = [resource for resource in step.resources(cluster, host, facts) if isinstance(resource, FILE_RESOURCES)]

    # A host that was installed from an offline bundle (`bootstrap --bundle`) has no files for package repositories.
    # `verify` has no option `--bundle`, so the host's facts must also be consulted to recognize such a host.
    is_offline = bool(cluster.bundle) or facts.offline
    return [file for file in files if not (is_offline and adds_repository(file))]


def _insert_random_proxy_password(cluster: Cluster) -> Cluster:
    return replace(cluster, proxy=replace(cluster.proxy, password=Secret("made up", secrets.token_hex(16))))


def _describe_difference(result: Result) -> str:
    verbs = {effect.verb for effect in result.effects}
    if Action.PERMISSIONS in result.actions:
        return "wrong mode or owner"
    if verbs & {Verb.CREATE, Verb.ADD}:
        return "missing"
    if verbs & {Verb.REMOVE, Verb.RESTORE}:
        return "no longer declared"
    return "differs"
