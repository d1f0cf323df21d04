"""Drafts an inventory for a cluster that was set up by hand, for `mesosctl init --from`.

The operator lists some hosts, and mesosctl makes a "survey" of each: it reads the host's running services and
configuration files. From the surveys, `draft_inventory` derives each host's name and roles, and the cluster's settings.
It also adds any other hosts that the configuration mentions.
"""

import ipaddress
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inventory.initial import GivenHost, choose_free_name, find_usual_login, make_ssh_overrides
from mesosctl.model import Role
from mesosctl.settings import formats as form
from mesosctl.settings.kinds import Wrong
from mesosctl.shared.host_and_port import strip_port
from mesosctl.support.addresses import is_loopback
from mesosctl.support.text import host_list
from mesosctl.takeover import mesos, proxy, zookeeper
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.flags import find_flags, list_omissions
from mesosctl.takeover.survey import Survey

PROGRAMS = {Role.MASTER: "mesos-master", Role.AGENT: "mesos-agent", Role.MARATHON: "marathon"}


class SurveyedHost(NamedTuple):
    """A host from the command line, with the survey that was read from it."""

    target: GivenHost
    """The host as it was given: its name, and its address, user and port for SSH."""
    has_chosen_name: bool
    """Whether the operator chose the name in `target`. If not, mesosctl generated that name."""
    survey: Survey


@dataclass
class UnsurveyedHost:
    """A host that was not surveyed, but is mentioned in the configuration of a surveyed host."""

    address: str
    name: str = ""
    roles: set[Role] = field(default_factory=set)
    zookeeper_id: int | None = None


def draft_inventory(
    hosts: Sequence[SurveyedHost], name: str | None, key_file: Path | None = None
) -> tuple[Draft, list[UnsurveyedHost]]:
    """Return the draft of the inventory, and the unsurveyed hosts that were added to it.

    `name` is the cluster's name, and `key_file` is the SSH key. Either is None if the operator did not give it. Raise
    MesosctlError if no host runs ZooKeeper, Mesos or Marathon, and RefusedError if mesosctl already manages a host.
    """
    _refuse_managed_hosts(hosts)

    draft = Draft()
    surveys: dict[str, Survey] = {}
    flags_by_role: dict[Role, dict[str, Mapping[str, str]]] = {role: {} for role in PROGRAMS}

    user, port = find_usual_login([host.target for host in hosts])
    draft.values["ssh"] = {
        "user": user,
        **({"port": port} if port != 22 else {}),
        **({"sudo": True} if user != "root" else {}),
        **({"key": str(key_file)} if key_file else {}),
    }

    agent_names_by_address = _collect_registered_agents(hosts)
    for host in hosts:
        programs = _find_programs(host, draft)
        if not programs and not host.survey.zookeeper:
            draft.remark(host.target.address, "it runs neither ZooKeeper nor Mesos nor Marathon, and is left out")
            continue

        host_name = _choose_host_name(host, programs.get(Role.AGENT), agent_names_by_address, draft)
        surveys[host_name] = host.survey
        for role, program_flags in programs.items():
            flags_by_role[role][host_name] = program_flags
            for omission in list_omissions(host.survey, PROGRAMS[role]):
                draft.remark(host_name, omission)
        draft.hosts[host_name] = _draft_host(host, programs, draft)

        # The host's address within the cluster may differ from the address that the operator gave. SSH keeps using the
        # operator's address.
        is_known_by_given_address = draft.hosts[host_name]["address"] == host.target.address
        ssh_address = {} if is_known_by_given_address else {"address": host.target.address}
        if ssh := {**ssh_address, **make_ssh_overrides(host.target, user, port)}:
            draft.hosts[host_name]["ssh"] = ssh

    if not surveys:
        raise MesosctlError(
            "no ZooKeeper, Mesos or Marathon was found on these hosts",
            fix="for new hosts, leave out --from: mesosctl init HOST...",
        )

    unsurveyed_hosts = _add_unsurveyed_hosts(surveys, flags_by_role, draft)
    _draft_settings(surveys, flags_by_role, name, draft)
    _draft_hosts_file(flags_by_role[Role.AGENT], agent_names_by_address, draft)
    return draft, unsurveyed_hosts


def _refuse_managed_hosts(hosts: Sequence[SurveyedHost]) -> None:
    """Refuse mesosctl's own hosts. Their files do not show which keys produced them, so a draft would be wrong."""
    if managed := [host for host in hosts if host.survey.is_managed]:
        name = managed[0].survey.cluster_name
        raise RefusedError(
            f"mesosctl already manages {f'the cluster {name}' if name else 'a cluster'} there, "
            "and --from reads only clusters that were set up without it",
            where=host_list([host.target.address for host in managed], 60),
            fix="use that cluster's inventory, or restore it from a backup with `mesosctl state import FILE`. "
            'Without either, see "The inventory is lost" in `mesosctl explain docs/recovery.md`',
        )


def _collect_registered_agents(hosts: Sequence[SurveyedHost]) -> dict[str, str]:
    """Map the address of each agent that is registered with the master to the name that the agent registered with.

    An agent that has registered from a loopback address runs on the master's own host. Its name is therefore listed
    under every address of that host.
    """
    registered: dict[str, str] = {}
    for host in hosts:
        for address, name in host.survey.agents.items():
            addresses = host.survey.addresses if is_loopback(address) else (address,)
            registered |= dict.fromkeys(addresses, name)
    return registered


def _find_programs(host: SurveyedHost, draft: Draft) -> dict[Role, Mapping[str, str]]:
    """Return the flags of a host's master, agent and Marathon, by role.

    If any of these three programs is running, only the running programs are included. If none is running, every
    configured program is included.
    """
    survey = host.survey
    running = {process.program for process in survey.processes} - {"zookeeper"}
    by_role: dict[Role, Mapping[str, str]] = {}
    for role, program in PROGRAMS.items():
        program_flags = find_flags(survey, program)
        if program_flags is None:
            continue
        if running and program not in running:
            if survey.starts_at_boot(program):
                draft.remark(host.target.address, f"{program} starts at boot but is not running, so it is left out")
            continue
        by_role[role] = program_flags
    return by_role


def _choose_host_name(
    host: SurveyedHost, agent_flags: Mapping[str, str] | None, agent_names_by_address: Mapping[str, str], draft: Draft
) -> str:
    """Return the host's name for the inventory.

    This is normally the name that the operator gave, or else the host's own host name. But a host with an agent gets
    the name that the agent is registered under, because Mesos would treat a renamed agent as a new agent. `agent_flags`
    is None if the host has no agent.

    If the resulting name is invalid, the name in `host.target` is used. If the name is already taken, a free name such
    as `node1` is used.
    """
    name = host.target.name if host.has_chosen_name else host.survey.hostname
    if agent_flags is not None:
        agent_name = next(
            (agent_names_by_address[address] for address in host.survey.addresses if address in agent_names_by_address),
            "",
        )
        agent_name = agent_name or agent_flags.get("hostname", "")
        if agent_name and agent_name != name and not _is_address(agent_name):
            if host.has_chosen_name:
                draft.remark(name, f"its agent is registered as {agent_name}, so that is its name in the inventory")
            name = agent_name

    try:
        form.HOST_NAME.parse(name)
    except Wrong:
        name = host.target.name
    return name if name not in draft.hosts else choose_free_name(set(draft.hosts))


def _draft_host(host: SurveyedHost, programs: Mapping[Role, object], draft: Draft) -> dict[str, Any]:
    """Return the keys of one host in the inventory's `hosts`.

    If the host runs ZooKeeper, its `address` is taken from zoo.cfg, because the other ZooKeeper servers connect to that
    address.
    """
    survey, target = host.survey, host.target
    roles = [Role.ZOOKEEPER] if survey.zookeeper else []
    keys: dict[str, Any] = {"address": target.address, "roles": (*roles, *programs)}
    if survey.zookeeper:
        server_id = survey.zookeeper.myid or 1
        keys["zookeeper_id"] = server_id
        peer = zookeeper.find_peers(survey).get(server_id)
        if peer and _is_address(peer.address) and peer.address in survey.addresses:
            keys["address"] = peer.address

    # `survey.agents` are the agents that are registered with this host's master. An agent with a loopback address can
    # only be the agent on this same host.
    if Role.AGENT in programs and survey.addresses and any(map(is_loopback, survey.agents)):
        keys["flags"] = _make_loopback_agent_flags(keys["address"], survey)
    if keys["address"] != target.address:
        draft.remark(target.address, f"the other servers know it as {keys['address']}, which is its address here")
    return keys


def _make_loopback_agent_flags(address: str, survey: Survey) -> dict[str, str]:
    """Return flags that make an agent listen on all addresses, while it advertises the host's real address.

    This is for an agent that has registered from a loopback address, such as 127.0.1.1. Its running executors connect
    to that loopback address, and would exit if the agent listened only on the real address.
    """
    return {"ip": "0.0.0.0", "advertise_ip": address if address in survey.addresses else survey.addresses[0]}


def _is_address(text: str) -> bool:
    """Return whether a text is an IP address, other than the wildcards 0.0.0.0 and `::`."""
    try:
        return not ipaddress.ip_address(text.strip("[]")).is_unspecified
    except ValueError:
        return False


def _add_unsurveyed_hosts(
    surveys: Mapping[str, Survey], flags_by_role: Mapping[Role, Mapping[str, Mapping[str, str]]], draft: Draft
) -> list[UnsurveyedHost]:
    """Add the hosts that are only mentioned in the configuration of surveyed hosts to the draft, and return them.

    A host's roles follow from where it is mentioned. For example, a host in zoo.cfg gets the role `zookeeper`.
    """
    surveyed_names = {name for survey in surveys.values() for name in survey.names()}
    surveyed_names |= {str(keys["address"]) for keys in draft.hosts.values()}
    by_address: dict[str, UnsurveyedHost] = {}
    for address, role, zookeeper_id, name in _find_mentioned_hosts(surveys, flags_by_role):
        if address in surveyed_names or is_loopback(address):
            continue
        unsurveyed = by_address.setdefault(address, UnsurveyedHost(address))
        unsurveyed.roles.add(role)
        unsurveyed.zookeeper_id = unsurveyed.zookeeper_id or zookeeper_id
        unsurveyed.name = unsurveyed.name or name

    _assume_more_masters(by_address, flags_by_role[Role.MASTER], draft)
    for unsurveyed in by_address.values():
        name_in_hosts_file = next(
            (name for survey in surveys.values() if (name := _look_up_in_hosts_file(survey, unsurveyed.address))), ""
        )
        # `address` may hold a host name instead of an IP address. That host name can then serve as the name too.
        name = unsurveyed.name or name_in_hosts_file or ("" if _is_address(unsurveyed.address) else unsurveyed.address)
        unsurveyed.name = name if name and name not in draft.hosts else choose_free_name(set(draft.hosts))

        keys: dict[str, object] = {
            "address": unsurveyed.address,
            "roles": tuple(role for role in Role if role in unsurveyed.roles),
        }
        if Role.ZOOKEEPER in unsurveyed.roles:
            keys["zookeeper_id"] = unsurveyed.zookeeper_id or _guess_zookeeper_id(draft, unsurveyed)
        draft.hosts[unsurveyed.name] = keys
    return list(by_address.values())


def _guess_zookeeper_id(draft: Draft, unsurveyed: UnsurveyedHost) -> int:
    """Return an unused id for a ZooKeeper server whose real id is unknown, and remark that it is a guess."""
    used = {keys.get("zookeeper_id") for keys in draft.hosts.values()}
    draft.remark(unsurveyed.address, "its zookeeper_id is a guess: compare it with the myid in its data directory")
    return next(number for number in range(1, 257) if number not in used)


def _find_mentioned_hosts(
    surveys: Mapping[str, Survey], flags_by_role: Mapping[Role, Mapping[str, Mapping[str, str]]]
) -> Iterator[tuple[str, Role, int | None, str]]:
    """Yield (address, role, ZooKeeper id or None, name or "") for each host that the surveyed hosts refer to.

    There are four sources: zoo.cfg, the master's list of registered agents, the host lists of Mesos' start scripts (the
    files `masters`, `slaves` and `agents`), and the zk:// addresses in flags.
    """
    for survey in surveys.values():
        for server_id, peer in zookeeper.find_peers(survey).items():
            yield peer.address.strip("[]"), Role.ZOOKEEPER, server_id, ""
        for address, name in survey.agents.items():
            yield address, Role.AGENT, None, name
        for path, content in survey.files.items():
            role = {"masters": Role.MASTER, "slaves": Role.AGENT, "agents": Role.AGENT}.get(path.rpartition("/")[2])
            if role:
                for line in content.splitlines():
                    if address := line.partition("#")[0].strip():
                        yield address, role, None, ""

    for flags_by_host in flags_by_role.values():
        for host, program_flags in flags_by_host.items():
            zk_address = mesos.parse_zk_url(mesos.find_zk_url(surveys[host], program_flags))
            if not zk_address:
                continue
            for server in zk_address.servers:
                address_without_port = strip_port(server) or server
                yield address_without_port, Role.ZOOKEEPER, None, ""


def _assume_more_masters(
    others: Mapping[str, UnsurveyedHost], masters: Mapping[str, Mapping[str, str]], draft: Draft
) -> None:
    """If the masters' quorum implies more masters than are known, give that role to unsurveyed ZooKeeper servers.

    For example, a quorum of 2 implies 3 masters. ZooKeeper servers are the best guess, because masters usually run on
    the same hosts. `others` has the unsurveyed hosts, and `masters` has the flags of each surveyed master.
    """
    quorum = max((int(flags["quorum"]) for flags in masters.values() if flags.get("quorum", "").isdecimal()), default=1)
    expected_masters = 2 * quorum - 1
    master_count = len(masters) + sum(Role.MASTER in other.roles for other in others.values())

    for other in others.values():
        if master_count < expected_masters and Role.ZOOKEEPER in other.roles and Role.MASTER not in other.roles:
            other.roles.add(Role.MASTER)
            master_count += 1
            draft.remark(
                other.address, "there must be more masters, so it is assumed to be one: correct that if it is not"
            )


def _look_up_in_hosts_file(survey: Survey, address: str) -> str:
    """Return the first name that a host's /etc/hosts has for an address, or ""."""
    for line in survey.files.get("/etc/hosts", "").splitlines():
        words = line.partition("#")[0].split()
        if len(words) > 1 and words[0] == address:
            return words[1]
    return ""


def _draft_settings(
    surveys: Mapping[str, Survey],
    flags_by_role: Mapping[Role, dict[str, Mapping[str, str]]],
    name: str | None,
    draft: Draft,
) -> None:
    """Set the cluster's name and its settings for the proxy, SELinux, ZooKeeper, Mesos and Marathon in the draft."""
    masters, agents, marathons = (flags_by_role[role] for role in PROGRAMS)
    name_on_masters = next((flags["cluster"] for flags in masters.values() if flags.get("cluster")), "")
    draft.values["name"] = name or _parse_cluster_name(name_on_masters) or "mesos"

    proxy.draft_settings(surveys, draft)
    _draft_selinux(surveys, draft)
    zookeeper.draft_settings({host: survey for host, survey in surveys.items() if survey.zookeeper}, draft)

    # "preinstalled" tells mesosctl to keep the Mesos that is on the hosts. `mesos.prefix` is the directory in which
    # most hosts have it installed.
    draft.values["distribution"] = "preinstalled"
    if prefixes := Counter(surveys[host].prefix for host in (*masters, *agents) if surveys[host].prefix):
        draft.set(("mesos", "prefix"), prefixes.most_common(1)[0][0])

    if masters:
        mesos.draft_masters(masters, surveys, draft)
        # `mesos.cluster` defaults to the cluster's name, so it need not repeat that name.
        if draft.values.get("mesos", {}).get("cluster") == draft.values["name"]:
            del draft.values["mesos"]["cluster"]
    if agents:
        mesos.draft_agents(agents, draft)
    if marathons:
        mesos.draft_marathons(marathons, surveys, draft)


def _parse_cluster_name(text: str) -> str:
    """Return the text if it is a valid cluster name, and otherwise ""."""
    try:
        return str(form.CLUSTER_NAME.parse(text)) if text else ""
    except Wrong:
        return ""


def _draft_selinux(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set `selinux` to the hosts' SELinux mode, or to `unmanaged` if they have no common mode.

    Both the running mode and the mode that is configured for the next boot must agree on all hosts.
    """
    modes = {survey.selinux for survey in surveys.values() if survey.selinux}
    for survey in surveys.values():
        for line in survey.files.get("/etc/selinux/config", "").splitlines():
            if line.startswith("SELINUX="):
                modes.add(line.removeprefix("SELINUX=").strip())

    if len(modes) > 1:
        draft.remark(
            "",
            f"SELinux has several modes ({', '.join(sorted(modes))}), now or after a reboot: they are left as they are",
        )
    draft.values["selinux"] = modes.pop() if len(modes) == 1 else "unmanaged"


def _draft_hosts_file(
    agents: Mapping[str, Mapping[str, str]],
    agent_names_by_address: Mapping[str, str],
    draft: Draft,
) -> None:
    """Set `hosts_file: false` if all agents are registered under IP addresses instead of names.

    Without that setting, mesosctl would write the hosts' names into /etc/hosts. The agents would then register under
    those names, and Mesos would treat them as new agents.
    """
    names = [
        agent_names_by_address.get(str(draft.hosts[host]["address"])) or flags.get("hostname", "")
        for host, flags in agents.items()
    ]
    if names and all(map(_is_address, names)):
        draft.values["hosts_file"] = False
