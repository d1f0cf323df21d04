"""Translates the zoo.cfg and the command line of ZooKeeper servers that were set up by hand into inventory keys.

This is part of `mesosctl init --from`. An inventory has one value of a setting for all servers, so the most common
value is chosen. Whatever the inventory cannot express becomes a "remark", which is a note for the operator.
"""

import re
from collections.abc import Mapping

from mesosctl.facts.zookeeper import Peer, ZooKeeperFacts
from mesosctl.settings.flags import OWNED_ZOOKEEPER
from mesosctl.settings.references import may_contain_secret
from mesosctl.takeover.draft import Draft, to_int_if_numeric
from mesosctl.takeover.survey import Survey

DEFAULTS = {
    "tickTime": "3000",
    "maxClientCnxns": "60",
    "autopurge.purgeInterval": "0",
    "autopurge.snapRetainCount": "3",
}
"""ZooKeeper's own defaults for settings where mesosctl has a different default.

If zoo.cfg omits such a setting, the inventory must record ZooKeeper's default, so that the behaviour stays the same.
"""
ENSEMBLE_SETTING = re.compile(r"server\.[0-9]+|group\.[0-9]+|weight\.[0-9]+")
"""Matches the settings of zoo.cfg that define the servers of the ensemble, their groups and their weights."""


def parse_zoo_cfg(survey: Survey) -> dict[str, str]:
    """Return the settings in a host's zoo.cfg, which is a Java properties file. Without ZooKeeper, there are none."""
    if not survey.zookeeper:
        return {}
    properties = {}
    for line in survey.files.get(survey.zookeeper.path, "").splitlines():
        # A key is followed by `=`, `:` or white space, and then by its value. Comments begin with `#` or `!`.
        match = re.match(r"\s*([^#!\s=:][^\s=:]*)\s*[=:\s]\s*(.*?)\s*$", line)
        if match:
            properties[match[1]] = re.sub(r"\\(.)", r"\1", match[2])
    return properties


def find_peers(survey: Survey) -> Mapping[int, Peer]:
    """Return the members of the ensemble that a host's zoo.cfg lists, by id."""
    return ZooKeeperFacts(settings=parse_zoo_cfg(survey)).peers


def draft_settings(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set the keys below `zookeeper` in the draft. `surveys` has only the hosts with ZooKeeper, by host name."""
    if not surveys:
        return
    by_host = {host: _select_shared_settings(host, survey, draft) for host, survey in surveys.items()}
    _draft_peer_ports(surveys, draft)

    common_settings = draft.choose_common_settings(by_host, "zoo.cfg")
    admin_port = common_settings.pop("admin.serverPort", "8080")
    has_admin_server = common_settings.pop("admin.enableServer", "") == "true"
    if has_admin_server and admin_port != "0":
        draft.set(("zookeeper", "admin_port"), to_int_if_numeric(admin_port))

    for name, value in common_settings.items():
        _draft_setting(name, value, draft)
    _draft_process_settings(surveys, draft)


def _select_shared_settings(host: str, survey: Survey, draft: Draft) -> dict[str, str]:
    """Return the settings of a server that can apply to all servers, completed with `DEFAULTS`.

    The list of the ensemble's members is left out. `clientPortAddress` is also left out if it is the server's own
    address.
    """
    server_settings = {**DEFAULTS, **parse_zoo_cfg(survey)}
    for name in [name for name in server_settings if ENSEMBLE_SETTING.fullmatch(name)]:
        value = server_settings.pop(name)
        if not name.startswith("server.") or "observer" in value:
            draft.remark(host, f"{name}={value}: mesosctl has neither observers nor groups of servers")

    if server_settings.get("clientPortAddress", "").strip("[]") in survey.names():
        address = server_settings.pop("clientPortAddress")
        draft.remark(host, f"ZooKeeper listens on {address} only; the inventory has no such setting for one host")
    return server_settings


def _draft_setting(name: str, value: str, draft: Draft) -> None:
    """Put a setting of zoo.cfg at its key in the inventory, or add a remark that says why it has no key."""
    # `OWNED_ZOOKEEPER` lists the settings that mesosctl writes itself, each with the source of its value. The source is
    # either an inventory key, or a phrase such as "the hosts with the role zookeeper".
    source = OWNED_ZOOKEEPER.get(name, "")
    if name == "4lw.commands.whitelist":
        draft.set(("zookeeper", "commands"), tuple(word.strip() for word in value.split(",")))
    elif source.startswith("zookeeper."):
        draft.set(tuple(source.split(".")), value.rstrip("/") if value.startswith("/") else to_int_if_numeric(value))
    elif may_contain_secret(name, value):
        draft.remark("", f"zoo.cfg has a secret in {name}: write it to a file, and name that with {name}Path")
    elif source:
        draft.remark("", f"{name}={value}: the servers follow from {source}")
    else:
        draft.set(("zookeeper", "settings", name), to_int_if_numeric(value))


def _draft_peer_ports(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set `peer_port` and `election_port` to what most `server.N` lines of zoo.cfg have."""
    ports = {
        f"server.{server_id}={peer.address}:{peer.peer_port}:{peer.election_port}": {
            "peer_port": str(peer.peer_port),
            "election_port": str(peer.election_port),
        }
        for survey in surveys.values()
        for server_id, peer in find_peers(survey).items()
    }
    for name, value in draft.choose_common_settings(ports, "zoo.cfg").items():
        draft.set(("zookeeper", name), int(value))


def _draft_process_settings(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set `user`, `log_dir` and `heap` from the servers' running processes.

    If a server is stopped, the owner of its data is taken as the user. If a server runs from a release tarball, a
    remark warns that mesosctl would install the OS package instead.
    """
    by_host: dict[str, dict[str, str]] = {}
    for host, survey in surveys.items():
        process = survey.process("zookeeper")
        arguments = process.arguments if process else ()
        host_settings: dict[str, str] = {}
        by_host[host] = host_settings

        data_owner = survey.zookeeper.owner if survey.zookeeper else ""
        if user := process.user if process else data_owner:
            host_settings["user"] = user

        for argument in arguments:
            if argument.startswith("-Dzookeeper.log.dir=/"):
                host_settings["log_dir"] = argument.partition("=")[2].rstrip("/")
            if match := re.search(r"/zookeeper-([0-9]+\.[0-9]+\.[0-9]+)\.jar", argument):
                what = (
                    f"ZooKeeper {match[1]} runs from a release: bootstrap will install the OS package in its place, "
                    "unless "
                )
                draft.remark(host, f"{what}zookeeper.tarball names that release")
            if match := re.fullmatch(r"-Xmx([0-9]+)([mMgG])", argument):
                megabytes_per_unit = 1024 if match[2] in "gG" else 1
                host_settings["heap"] = str(int(match[1]) * megabytes_per_unit)

    for name, value in draft.choose_common_settings(by_host, "ZooKeeper").items():
        draft.set(("zookeeper", name), to_int_if_numeric(value))
