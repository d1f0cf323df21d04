"""Translates the flags of masters, agents and Marathons that were set up by hand into keys of an inventory.

This is part of `mesosctl init --from`. An inventory has one value of a flag for all hosts, so the most common value is
chosen. A host that differs gets a "remark", which is a note for the operator.
"""

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from mesosctl.model import Role
from mesosctl.settings.flag_values import load_mesos_flags
from mesosctl.settings.flags import OWNED_AGENT, OWNED_MASTER
from mesosctl.settings.references import MARATHON_SECRETS, may_contain_secret
from mesosctl.takeover.draft import Draft, find_default, to_int_if_numeric
from mesosctl.takeover.survey import Survey

Flags = Mapping[str, Mapping[str, str]]
"""The flags of a program by host."""

DEFAULTS = {
    "mesos-master": {"port": "5050"},
    "mesos-agent": {"port": "5051", "work_dir": "/tmp/mesos", "containerizers": "mesos"},
}
"""Mesos' own defaults for the flags that mesosctl always sets.

A host that does not set such a flag runs with Mesos' default, so the inventory must record that value. Otherwise
mesosctl would set the flag to its own default, which may be different.
"""
HOST_SPECIFIC_FLAGS = {"hostname", "ip", "advertise_ip", "hostname_lookup", "quiet", "http_address", "https_address"}
"""Flags that are not copied into the inventory.

Most follow from a host's name and address. The others, such as `quiet`, belong to the way the service is started.
"""


class ZkAddress(NamedTuple):
    """The parts of a zk:// address, which says where masters are elected or where Marathon keeps its state."""

    servers: tuple[str, ...]
    """Each server as ADDRESS:PORT."""
    path: str
    username: str


def parse_zk_url(url: str) -> ZkAddress | None:
    """Return the parts of a zk:// address, or None for any other text."""
    match = re.fullmatch(r"zk://(?:([^/@:]*)(?::[^/@]*)?@)?([^/@]+)(/.*)?", url.strip())
    if not match:
        return None
    username, servers, path = match.groups()
    return ZkAddress(
        servers=tuple(servers.split(",")),
        path=(path or "/").rstrip("/") or "/",
        username=username or "",
    )


def find_zk_url(survey: Survey, flags: Mapping[str, str]) -> str:
    """Return the ZooKeeper address in a program's flag `zk` or `master`.

    If the flag is a file:// path, return the text of that file.
    """
    value = flags.get("zk") or flags.get("master", "")
    return survey.files.get(value.removeprefix("file://"), "").strip() if value.startswith("file://") else value


def draft_masters(by_host: Flags, surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set the keys below `mesos` from the masters' flags. The quorum is left out if it is the default, a majority."""
    common_flags = draft.choose_common_settings(_select_usable_flags(by_host, "mesos-master", draft), "mesos-master")
    _draft_zk_path(common_flags.pop("zk", ""), surveys, by_host, ("mesos", "zk_path"), draft)

    quorum = common_flags.pop("quorum", "")
    master_count = sum(Role.MASTER in keys["roles"] for keys in draft.hosts.values())
    default_quorum = master_count // 2 + 1
    if quorum and quorum != str(default_quorum):
        draft.set(("mesos", "quorum"), to_int_if_numeric(quorum))

    _draft_flags(common_flags, OWNED_MASTER, ("mesos", "master", "flags"), draft)


def draft_agents(by_host: Flags, draft: Draft) -> None:
    """Set the keys below `mesos.agent`, and the attributes and resources of each agent.

    Attributes and resources are normally set on each host. They are set once, in `mesos.agent`, if the cluster has
    several agents, all of them were surveyed, and all have the same values.
    """
    agent_count = sum(Role.AGENT in keys["roles"] for keys in draft.hosts.values())
    usable_flags = _select_usable_flags(by_host, "mesos-agent", draft)

    for name in ("attributes", "resources"):
        text_by_host = {host: flags.pop(name, "") for host, flags in usable_flags.items()}
        values_by_host = {host: _parse_pairs(text, name, host, draft) for host, text in text_by_host.items()}
        covers_all_agents = 1 < len(values_by_host) == agent_count
        distinct_values = {tuple(values.items()) for values in values_by_host.values()}
        if covers_all_agents and len(distinct_values) == 1:
            draft.set(("mesos", "agent", name), next(iter(values_by_host.values())))
            continue
        for host, values in values_by_host.items():
            if values:
                draft.hosts[host][name] = values

    common_flags = draft.choose_common_settings(usable_flags, "mesos-agent")
    # Drop the flag `master`, because mesosctl derives it from the hosts' roles.
    common_flags.pop("master", None)
    if containerizers := common_flags.pop("containerizers", ""):
        draft.set(("mesos", "agent", "containerizers"), tuple(word.strip() for word in containerizers.split(",")))
    _draft_flags(common_flags, OWNED_AGENT, ("mesos", "agent", "flags"), draft)


def draft_marathons(by_host: Flags, surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set the keys below `marathon`: its path in ZooKeeper, its port, its other flags and its home folder.

    No secret is written into the inventory. A flag in `MARATHON_SECRETS` becomes a reference to an environment
    variable. Any other flag that seems to hold a secret is left out, with a remark.
    """
    flags = {
        host: {name: value for name, value in host_flags.items() if name not in HOST_SPECIFIC_FLAGS}
        for host, host_flags in by_host.items()
    }
    common_flags = draft.choose_common_settings(flags, "Marathon")
    common_flags.pop("master", None)
    _draft_zk_path(common_flags.pop("zk", ""), surveys, by_host, ("marathon", "zk_path"), draft)
    draft.set(("marathon", "port"), to_int_if_numeric(common_flags.pop("http_port", "8080")))

    for name, value in common_flags.items():
        if name in MARATHON_SECRETS:
            value = draft.refer_to_secret(f"MARATHON_{name.upper()}", f"Marathon's {name}, as on {', '.join(by_host)}")
        elif may_contain_secret(name, value):
            draft.remark("", f"Marathon has a secret in its flag {name}, which the inventory cannot refer to")
            continue
        draft.set(("marathon", "flags", name), to_int_if_numeric(value))

    homes = {host: surveys[host].marathon_home for host in by_host}
    for host, home in homes.items():
        if not home:
            script = f"{find_default(('marathon', 'home'))}/bin/start"
            draft.remark(host, f"make {script} a script that passes its arguments to Marathon: it is missing")
    if home := next(filter(None, homes.values()), ""):
        draft.set(("marathon", "home"), home)


def _draft_zk_path(
    url: str, surveys: Mapping[str, Survey], by_host: Flags, key_path: tuple[str, ...], draft: Draft
) -> None:
    """Copy the path of the zk:// address `url` to the inventory key at `key_path`.

    If the address includes a user, also set `zookeeper.credentials`.
    """
    # If `url` is a file:// path, the file is read from the first host.
    host = next(iter(by_host))
    zk_address = parse_zk_url(find_zk_url(surveys[host], {"zk": url}))
    if not zk_address:
        if url:
            draft.remark("", f"{'.'.join(key_path)}: the address of ZooKeeper cannot be read")
        return

    draft.set(key_path, zk_address.path)
    if zk_address.username:
        password = draft.refer_to_secret(
            "ZK_PASSWORD", f"the password of ZooKeeper's user {zk_address.username}, as on {host}"
        )
        draft.put(("zookeeper", "credentials"), {"username": zk_address.username, "password": password})


def _select_usable_flags(by_host: Flags, program: str, draft: Draft) -> dict[str, dict[str, str]]:
    """Return the flags of each host that an inventory can contain, completed with `DEFAULTS`.

    `HOST_SPECIFIC_FLAGS` are dropped silently. A flag that is unknown or holds a secret is dropped with a remark.
    """
    known_flags = load_mesos_flags(program.removeprefix("mesos-"))
    chosen: dict[str, dict[str, str]] = {}
    for host, flags in by_host.items():
        chosen[host] = dict(DEFAULTS[program])
        for name, value in flags.items():
            # Older releases of Mesos have "slave" instead of "agent" in the names of flags.
            flag = name if name in known_flags or name.startswith("LIBPROCESS_") else name.replace("slave", "agent")
            is_known = flag in known_flags or flag.startswith("LIBPROCESS_")
            if flag in HOST_SPECIFIC_FLAGS:
                continue
            if not value:  # its value is not known, so Mesos' default would be wrong too
                chosen[host].pop(flag, None)
                continue
            if not is_known:
                draft.remark(host, f"{program} has no flag {name}, so it is left out")
                continue

            # A password in the address of ZooKeeper is handled by `_draft_zk_path`.
            if flag not in ("zk", "master") and may_contain_secret(flag, value):
                draft.remark(host, f"{program} has a secret in its flag {flag}: put it in a file and refer to that")
                continue
            chosen[host][flag] = value.rstrip("/") if value.startswith("/") and len(value) > 1 else value
    return chosen


def _draft_flags(
    common_flags: Mapping[str, str], managed_flags: Mapping[str, str], flags_path: tuple[str, ...], draft: Draft
) -> None:
    """Write `common_flags`, the flags that were chosen for all hosts, into the draft.

    mesosctl sets some flags itself. `managed_flags` maps each such flag to the setting that determines its value. If
    that setting is an inventory key below `mesos`, such as `mesos.master.port`, the flag's value is written to that
    key. Any other managed flag gets a remark. The remaining flags go into the mapping at `flags_path`.
    """
    for name, value in common_flags.items():
        setting = managed_flags.get(name, "")
        if setting.startswith("mesos."):
            draft.set(tuple(setting.split(".")), to_int_if_numeric(value))
        elif not setting:
            draft.set((*flags_path, name), to_int_if_numeric(value))
        else:
            draft.remark("", f"the flag {name} is left out, because mesosctl derives it from {setting}")


def _parse_pairs(text: str, kind: str, host: str, draft: Draft) -> dict[str, Any]:
    """Parse an agent's attributes or resources from `name:value;name:value`. Any other form gets a remark."""
    if text.lstrip().startswith(("[", "{", "/", "file:")):
        draft.remark(host, f"the agent's {kind} are in a file or JSON; the inventory needs them as NAME: VALUE")
        return {}
    parts = (part.partition(":") for part in text.split(";") if part.strip())
    return {name.strip(): to_int_if_numeric(value.strip()) for name, _, value in parts}
