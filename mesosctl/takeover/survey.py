"""Reads the running services and the configuration files of a host that was set up by hand.

The result is called the host's `Survey`, and `mesosctl init --from` derives an inventory from it. The script
`survey.sh` collects the data on the host, and changes nothing there. This module sends the script and parses what it
prints.
"""

import base64
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts.answer import PrintedValues
from mesosctl.resources.program import read_script
from mesosctl.tasks.mesos.master import unpack_agents
from mesosctl.tasks.proxy.configuration import TOOLS


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundProcess:
    """A running process of ZooKeeper, Mesos or Marathon."""

    program: str
    """`zookeeper`, `mesos-master`, `mesos-agent` or `marathon`."""
    user: str
    arguments: tuple[str, ...]
    environment: Mapping[str, str]
    """The process's environment, reduced to the variables that configure Mesos and Marathon."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundZooCfg:
    """The path of ZooKeeper's zoo.cfg, and what is known about the data directory that this file configures."""

    path: str
    myid: int | None
    """The server's id, from the file `myid` in the data directory."""
    owner: str
    """The user who owns the data, or "" if there is no data."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """The services of a host that was set up by hand, and their configuration."""

    hostname: str
    addresses: tuple[str, ...] = ()
    files: Mapping[str, str] = field(default_factory=dict)
    """The content of each configuration file that was found, by path."""
    processes: tuple[FoundProcess, ...] = ()
    zookeeper: FoundZooCfg | None = None
    prefix: str = ""
    """The directory under which Mesos is installed, such as /usr/local, or "" if Mesos is not installed."""
    marathon_home: str = ""
    """A folder with Marathon's bin/start, "" if there is none."""
    agents: Mapping[str, str] = field(default_factory=dict)
    """If the host runs the leading master, the names of all agents that are registered with it, by their address."""
    enabled: frozenset[str] = frozenset()
    """The units that start at boot."""
    selinux: str = ""
    """`enforcing`, `permissive`, or "" if SELinux is disabled or missing."""
    sudo_keeps_proxy: bool = False
    """Whether sudo passes the proxy's environment variables on."""
    is_managed: bool = False
    """Whether mesosctl already manages the host's services."""
    cluster_name: str = ""
    """The name of a managed host's cluster, or "" if the host has not recorded it."""

    def process(self, program: str) -> FoundProcess | None:
        """Return the running process of a program, or None."""
        return next((process for process in self.processes if process.program == program), None)

    def starts_at_boot(self, program: str) -> bool:
        """Return whether a program has a systemd unit that is enabled."""
        return not self.enabled.isdisjoint({f"{program}.service", f"{program.replace('agent', 'slave')}.service"})

    def names(self) -> set[str]:
        """Return all names and addresses of the host, including the aliases in its own /etc/hosts."""
        all_names = {self.hostname, self.hostname.partition(".")[0], *self.addresses}
        for line in self.files.get("/etc/hosts", "").splitlines():
            words = line.partition("#")[0].split()
            if words and words[0] in self.addresses:
                all_names.update(words[1:])
        return all_names


def collect_surveys(run: Run) -> dict[str, Survey]:
    """Return the survey of each host, by host name.

    `run` has the SSH connections. A host that fails is recorded in the run's report, and has no survey.
    """
    # `ask` runs the script on every host, and returns what it prints.
    answers = ask(run, "survey", lambda host: make_survey_script())
    return {host: parse_survey(answer) for host, answer in answers.items()}


def make_survey_script(root: str = "") -> str:
    """Return the shell script that surveys a host.

    The placeholder `@PROXY_FILES@` in the script is replaced by the files in which the script looks for proxy settings.
    Tests pass a folder as `root`, which the script then treats as the root of the file system.
    """
    text = read_script("takeover/survey.sh")
    return f"root={shlex.quote(root)}\n{text.replace('@PROXY_FILES@', _list_proxy_files())}"


def _list_proxy_files() -> str:
    """Return the files in which any tool may have a proxy setting, as shell words with five on each line."""
    words = [f'"$root"{path}' for tool in TOOLS for files in tool.files for path in files.paths_of_root]
    return " \\\n\t".join(" ".join(words[start : start + 5]) for start in range(0, len(words), 5))


def parse_survey(answer: PrintedValues) -> Survey:
    """Build a `Survey` from the output of `survey.sh` on one host.

    The script prints each value under a key, and a key may occur several times.
    """
    # Each of these values is `PATH MYID OWNER`. Only the first zoo.cfg counts.
    configs = [text.rsplit(" ", 2) for text in answer.all("zookeeper")]
    agents: dict[str, str] = {}
    # Each value under the key `slaves` is a master's list of its registered agents.
    for packed in answer.all("slaves"):
        for agent in unpack_agents(packed):
            # An agent's pid has the form `slave(1)@ADDRESS:PORT`.
            address = str(agent.get("pid", "")).rpartition("@")[2].rpartition(":")[0]
            agents[address.strip("[]")] = str(agent.get("hostname", ""))

    return Survey(
        hostname=answer.first("hostname"),
        addresses=tuple(answer.all("address")),
        files={path: _decode_base64(content) for path, content in answer.pairs("file")},
        processes=tuple(_parse_process(text) for text in answer.all("process")),
        zookeeper=next((_parse_zoo_cfg_line(*words) for words in configs), None),
        prefix=answer.first("prefix"),
        marathon_home=answer.first("marathon"),
        agents=agents,
        enabled=frozenset(answer.all("enabled")),
        selinux={"1": "enforcing", "0": "permissive"}.get(answer.first("selinux"), ""),
        sudo_keeps_proxy=bool(answer.first("sudo")),
        is_managed=bool(answer.all("managed")),
        cluster_name=answer.first("managed"),
    )


def _decode_base64(text: str) -> str:
    return base64.b64decode(text).decode(errors="replace")


def _parse_process(text: str) -> FoundProcess:
    """Parse the script's line for a process. The last two fields are base64."""
    # If the environment is empty, the line is one field short. The appended "" fills that gap.
    _pid, program, _unit, user, _executable, arguments, environment = [*text.split(" "), ""][:7]
    return FoundProcess(
        program=program,
        user=user,
        arguments=tuple(_decode_base64(arguments).splitlines()),
        environment=parse_variables(_decode_base64(environment).splitlines()),
    )


def parse_variables(lines: Iterable[str]) -> dict[str, str]:
    """Return the values in lines of the form `NAME=value`, by name."""
    return {name: value for name, equals, value in (line.partition("=") for line in lines) if equals}


def _parse_zoo_cfg_line(path: str, myid: str, owner: str) -> FoundZooCfg:
    return FoundZooCfg(path=path, myid=int(myid) if myid.isdecimal() else None, owner=owner.strip("-"))
