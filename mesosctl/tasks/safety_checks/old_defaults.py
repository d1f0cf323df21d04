"""Refuses to give a cluster new defaults that its operator has not chosen. `model/old_defaults.py` lists them."""

from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role, old_defaults
from mesosctl.model.old_defaults import OldDefault
from mesosctl.model.origins import EDITION
from mesosctl.problems import Problem
from mesosctl.support.text import host_list
from mesosctl.tasks.docker.repository import leaves_centos_8_by_default
from mesosctl.tasks.marathon import gpus

OLD_DEFAULTS = "old-defaults"
_CONSENT = f"defaults: {EDITION}"
_NEXT_STEPS = (
    "If a colleague has added them, update your checkout instead. For the order in which to upgrade and to turn on the "
    "protections, see `mesosctl explain docs/reference/inventory.md#move-a-cluster-to-todays-defaults`"
)


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    """Return the refusal for a run that applies the inventory, if a default has changed under the cluster."""
    return list(check_edition(cluster, facts)) or list(_check_later_changes(cluster))


def check_edition(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if the cluster has an old edition of the defaults. It applies to every change."""
    recorded = cluster.record.edition if cluster.record else EDITION
    edition = cluster.defaults or old_defaults.identify_edition(cluster, recorded)
    is_stored = bool(cluster.record and cluster.record.revision)

    if is_stored and cluster.origins.has_old_values and recorded >= EDITION:
        # Unless the inventory chooses them, they came from this machine's copy of the record, which is now up to date.
        is_chosen = (cluster.defaults or EDITION) < EDITION
        fix = f"update your checkout of the inventory, or set `{_CONSENT}`" if is_chosen else "run this again"
        what = "the cluster has today's defaults, but the inventory was read with those of an earlier release"
        yield Problem(OLD_DEFAULTS, (), what, fix)
    elif edition < EDITION:
        what = "the cluster has the defaults of an earlier release, and today's are safer"
        yield _describe_choice(cluster, what, _list_present_values(cluster, facts, edition), _NEXT_STEPS)
    elif is_stored and _would_secure_at_once(cluster, facts):
        yield _describe_choice(
            cluster,
            "the cluster has no passwords and no TLS. The default would turn them on at once, which cuts off its "
            "tasks, whereas `mesosctl secure` stops none",
            _list_present_values(cluster, facts, old_defaults.NO_EDITION),
            _NEXT_STEPS,
        )


def _list_present_values(cluster: Cluster, facts: Mapping[str, Facts], edition: int) -> list[OldDefault]:
    """Return an edition's values that the inventory lacks, except those that the cluster has left behind.

    The hosts store a key among their applied settings only if it does not have its old value. That also tells edition 1
    from no edition, if the inventory has lost its line.
    """
    scopes = (scope for host in facts.values() for scope in host.record.settings.scopes.values())
    # Marathon gets the feature for GPUs with every edition.
    applied = {key for scope in scopes for key, stored in scope.items() if stored.value != gpus.FEATURE}
    missing = [old for old in old_defaults.list_missing_lines(cluster, edition) if old.key not in applied]
    return [*missing, *_list_unsettled_changes(cluster)]


def _would_secure_at_once(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the inventory leaves `secure` to the default, although the cluster is open."""
    has_started = any(host.mesos.master and host.mesos.master.started for host in facts.values())
    has_certificates = bool(cluster.record and cluster.record.issued)
    is_open = has_started and not has_certificates
    return "secure" in cluster.origins.left_to_defaults and (is_open or not cluster.secure)


def _list_unsettled_changes(cluster: Cluster) -> list[OldDefault]:
    """Return the defaults from after 0.12.0 that would affect the running cluster, and that nobody has chosen yet."""
    record = cluster.record
    if not (record and record.revision):
        return []
    settled = {*record.taken_defaults, *cluster.origins.stated}
    return [old for old in old_defaults.list_later_changes() if old.key not in settled and old.concerns(cluster)]


def _check_later_changes(cluster: Cluster) -> Iterator[Problem]:
    """Yield a refusal for the defaults that are new to this cluster. The next record then lists them as taken."""
    if unsettled := _list_unsettled_changes(cluster):
        yield _describe_choice(
            cluster,
            "this release has safer defaults, which can take something away from the running cluster",
            unsettled,
            "The keys that you leave out get their new defaults",
            may_be_accepted=True,
        )


def check_docker_folder(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if the default would move an agent's Docker from the repository's folder centos/8 to rhel/8.

    Only a host can tell whether this concerns it, so its repository file records the choice instead of the record.
    """
    agents = (host.name for host in cluster.with_role(Role.AGENT) if host.name in facts)
    if hosts := [name for name in agents if leaves_centos_8_by_default(cluster, facts[name])]:
        yield _describe_choice(
            cluster,
            f"Docker on {host_list(hosts, 60)} would get its updates from the repository's folder rhel/8. The next "
            "`mesosctl patch` would then install a much newer version, and a mirror must have that folder",
            [OldDefault("docker.rpm_folder", "centos", "Docker stays at 26.1.3, without security fixes")],
            "Or set that key to rhel; see `mesosctl explain docs/offline.md#get-docker-updates-on-release-8`",
            may_be_accepted=True,
        )


def _describe_choice(
    cluster: Cluster, what: str, kept: Sequence[OldDefault], next_step: str, *, may_be_accepted: bool = False
) -> Problem:
    """Return the refusal, with the lines to paste. They are not indented, because YAML's top level must not be."""
    lines = old_defaults.format_lines((old.key, old.commented_value) for old in kept)
    if not may_be_accepted and cluster.defaults != EDITION:
        lines.insert(0, _CONSENT)

    where = "to the inventory" if cluster.path.is_file() else f"under `{cluster.path.name}`"
    advice = f"to keep its present settings, add these lines {where}"
    if cluster.defaults and _CONSENT in lines:
        advice += f", in place of `defaults: {cluster.defaults}`"
    sections = dict.fromkeys(old.key.partition(".")[0] for old in kept)
    if existing := [f"`{name}`" for name in sections if name in cluster.origins.stated]:
        advice += f". Merge them into the sections that it already has: {', '.join(existing)}"
    if kept:
        advice += ". Each comment says what the line leaves unprotected"

    fix = "\n".join((f"{advice}:", "", *lines, "", f"    {next_step}"))
    return Problem(OLD_DEFAULTS, (), what, fix, may_be_accepted=may_be_accepted)
