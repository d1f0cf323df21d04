"""Parses the option `--limit`, which restricts a command to some hosts, roles or stages.

The value is a comma-separated list of host names (`m1`, with `*` and `?` as in the shell), role names (`agent`) and
stage names. A name that could be several of these is a host before it is a role, and a role before it is a stage.
`stage:zookeeper` always means the stage.

Names of the same kind are alternatives: `m1,m2` selects both hosts. Names of different kinds must all match: `m*,agent`
selects the hosts that match `m*` and are agents.
"""

from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase

from mesosctl.errors import UsageError
from mesosctl.model import LISTED_ROLES, DeclaredCluster, Host, Role
from mesosctl.support.frozen import frozen
from mesosctl.support.spelling import find_near_names

STAGE_PREFIX = "stage:"
_ROLES = {"slave": Role.AGENT, **{role.value: role for role in LISTED_ROLES}}
"""The roles by the names that `--limit` accepts. `slave` is Mesos' old word for an agent."""


@frozen()
class Limit:
    """The hosts and stages that a run is restricted to. If `stages` is None, all stages run."""

    hosts: tuple[Host, ...]
    stages: frozenset[str] | None


def parse(option_values: Iterable[str], cluster: DeclaredCluster, stages: Sequence[str] = ()) -> Limit:
    """Return the limit that the values of `--limit` describe. Without any values, it selects everything.

    `stages` are the stage names that the command accepts. Raises UsageError for an unknown name, or if no host is left.
    """
    names = [name.strip() for word in option_values for name in word.split(",") if name.strip()]
    host_names: set[str] = set()
    roles: set[Role] = set()
    stage_names: set[str] = set()
    for name in names:
        matching = {host.name for host in cluster.hosts if fnmatchcase(host.name, name)}
        if name.startswith(STAGE_PREFIX) and name.removeprefix(STAGE_PREFIX) in stages:
            stage_names.add(name.removeprefix(STAGE_PREFIX))
        elif matching:
            host_names |= matching
        elif name in _ROLES:
            roles.add(_ROLES[name])
        elif name in stages:
            stage_names.add(name)
        else:
            raise _make_unknown_name_error(name, cluster, stages)

    hosts = list(cluster.hosts)
    if host_names:
        hosts = [host for host in hosts if host.name in host_names]
    if roles:
        hosts = [host for host in hosts if host.roles & roles]
    if not hosts:
        raise UsageError(f"--limit {','.join(names)}: no host is left")
    return Limit(hosts=tuple(hosts), stages=frozenset(stage_names) or None)


def _make_unknown_name_error(name: str, cluster: DeclaredCluster, stages: Sequence[str]) -> UsageError:
    known = [*(host.name for host in cluster.hosts), *_ROLES]
    known += [f"{STAGE_PREFIX}{stage}" if stage in known else stage for stage in stages]
    near = find_near_names(name, known)
    hint = f"did you mean {near[0]}? " if near else ""
    kinds = "host, role or stage" if stages else "host or role"
    return UsageError(f"--limit: {name} is not a known {kinds}", fix=f"{hint}Known: {', '.join(known)}")
