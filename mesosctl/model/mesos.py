"""The inventory's section `mesos` and its subsections, which configure the Mesos masters and agents."""

from collections.abc import Mapping
from dataclasses import field
from functools import partial

from mesosctl.model.disks import DISKS, DISKS_EXAMPLE, Disk
from mesosctl.settings import flags
from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_changed, is_lowered, is_raised, is_removed
from mesosctl.settings.fields import EMPTY_MAPPING, inventory_key, setting
from mesosctl.settings.flag_values import FlagValue
from mesosctl.settings.kinds import BOOLEAN, Either, Integer, ListOf, MapOf, Text, one_of
from mesosctl.settings.references import COPIED_SECRET
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen

CONTAINERIZERS = ListOf(one_of("docker", "mesos"), minimum=1, example="docker, mesos")


@frozen(kw_only=True)
class MesosMaster:
    """The section `mesos.master`."""

    port: int = setting(
        5050,
        form.PORT,
        "Port of the masters.",
        cautions=[Caution(is_changed, "Clients that connect to the old port will get no answer.")],
    )
    work_dir: str = setting("/var/lib/mesos", form.DIRECTORY, "Directory of the replicated log.")
    flags: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(flags.MASTER_FLAG, FlagValue("master")),
        "Further flags of mesos-master, without dashes.",
        example="{agent_ping_timeout: 15secs}",
        common=True,
        cautions=[
            Caution(is_removed, "These requests will no longer need a password.", entry="authenticate_*"),
            Caution(is_removed, "What these rules forbid will be allowed.", entry="acls"),
        ],
    )
    limits: Mapping[str, int] = setting(
        EMPTY_MAPPING,
        form.INPUT_LIMITS,
        "Overrides the limits on the size of frameworks' calls, which `mesosctl explain docs/reference/limits.md` "
        "lists.",
        example="{tasks: 5000}",
    )


@frozen(kw_only=True)
class MesosAgent:
    """The section `mesos.agent`. For the settings of a particular host, use `Cluster.agent`."""

    port: int = setting(5051, form.PORT, "Port of the agents.")
    work_dir: str = setting(
        "/var/lib/mesos/agent",
        form.DIRECTORY,
        "Directory of sandboxes and checkpoints; must survive a reboot.",
        common=True,
        cautions=[Caution(is_changed, "The agent will not find the volumes and logs in the old directory.")],
    )
    """The default is not the traditional /var/run/mesos, because a reboot empties /var/run and erases the agent's
    state.
    """
    containerizers: tuple[str, ...] = setting(
        ("docker", "mesos"),
        CONTAINERIZERS,
        "How agents may run tasks, in order of preference: `docker` in Docker containers, and `mesos` as "
        "processes on the host.",
    )
    attributes: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(form.ATTRIBUTE, form.ATTRIBUTE_VALUE),
        "Names and values that describe all agents, such as their rack. The constraints of apps refer to them.",
        example="{rack: r1}",
    )
    resources: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(form.RESOURCE, form.RESOURCE_VALUE),
        "Resources of all agents in Mesos' notation; anything not given is detected.",
        example='{cpus: 4, mem: 8192, ports: "[31000-32000]"}',
        common=True,
    )
    flags: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(flags.AGENT_FLAG, FlagValue("agent")),
        "Further flags of mesos-agent, without dashes.",
        example="{executor_registration_timeout: 5mins}",
        common=True,
        cautions=[
            Caution(is_removed, "These requests will no longer need a password.", entry="authenticate_*"),
            Caution(is_removed, "What these rules forbid will be allowed.", entry="acls"),
            Caution(
                partial(is_lowered, unset=7 * 86400),
                "The logs of ended tasks will be deleted sooner.",
                entry="gc_delay",
            ),
            Caution(
                partial(is_raised, unset=0.1),
                "The logs of ended tasks will be deleted while less than this fraction of the disk is free.",
                entry="gc_disk_headroom",
            ),
            Caution(
                partial(is_lowered, unset=6 * 3600),
                "Exited containers will be deleted sooner.",
                entry="docker_remove_delay",
            ),
            Caution(
                partial(is_lowered, unset=5),
                "A task that is slow to stop may be killed sooner.",
                entry="executor_shutdown_grace_period",
            ),
        ],
    )
    disks: tuple[Disk, ...] = setting(
        (),
        DISKS,
        "Further disks for persistent volumes.",
        example=DISKS_EXAMPLE,
        cautions=[Caution(is_removed, "Volumes on a removed disk will be out of reach.")],
    )


@frozen(kw_only=True)
class Authentication:
    """The section `mesos.authentication`: the credentials that Mesos requires."""

    credentials: Mapping[str, Secret] = field(
        hash=False,
        metadata=inventory_key(
            MapOf(form.PRINCIPAL, COPIED_SECRET, "a mapping of principals to secrets"),
            "The password of each principal, which is Mesos' word for the user name of an operator, a framework or an "
            "agent.",
            example="{operator: env:OPERATOR_SECRET, agent: env:AGENT_SECRET, marathon: env:MARATHON_SECRET}",
            cautions=[
                Caution(is_removed, "This principal will no longer be able to log in."),
                Caution(is_added, "This principal will be able to log in."),
            ],
        ),
    )
    agents: str | None = setting(
        None,
        form.PRINCIPAL,
        "The principal with which agents authenticate. Required without `secure`; `null` admits any agent.",
        cautions=[
            Caution(is_removed, "Any machine will be able to register as an agent."),
            Caution(is_added, "An agent that has not restarted with this credential will be locked out."),
        ],
    )
    marathon: str | None = setting(None, form.PRINCIPAL, "The principal that Marathon registers with.")
    """With None, Marathon registers without a principal."""
    frameworks: bool = setting(
        True,
        BOOLEAN,
        "Whether frameworks, such as Marathon, must authenticate.",
        cautions=[Caution(is_removed, "Anyone will be able to run tasks without a password.")],
    )
    operators: str = setting(
        "changes",
        one_of("none", "changes", "all"),
        "Which requests of people and tools need a password: only changes, or all of them.",
        cautions=[
            Caution(
                lambda old, new: old == "all" or new == "none", "More requests will be answered without a password."
            )
        ],
    )
    acls: str | None = setting(
        None,
        form.ACLS,
        "File with Mesos' access control lists, as JSON.",
        example="acls.json",
        cautions=[Caution(is_removed, "What these rules forbid will be allowed.")],
    )
    """Holds the JSON text, not the path of its file."""


@frozen(kw_only=True)
class Tls:
    """The section `mesos.tls`.

    `certificate` and `key` are paths on the machine that runs mesosctl, in which `{host}` stands for a host's name. The
    content of each host's files is loaded into `Host.certificate` and `Host.key`.
    """

    certificate: str = field(
        metadata=inventory_key(
            form.HOSTS_FILE,
            "Certificate of a host, as PEM.",
            example='"tls/{host}.pem"',
            cautions=[Caution(is_removed, "Connections to masters and agents will not be encrypted.")],
        )
    )
    key: str = field(
        metadata=inventory_key(
            form.HOSTS_FILE, "The certificate's private key, as PEM, without a passphrase.", example='"tls/{host}.key"'
        )
    )
    ca: str | None = setting(
        None,
        form.CERTIFICATES,
        "CA certificates for verifying servers. Required; with `null`, servers are not verified.",
        example="tls/ca.pem",
        cautions=[
            Caution(is_removed, "Servers will no longer be verified."),
            Caution(lambda old, new: bool(new and not old), "Hosts that fail verification will be locked out."),
        ],
    )
    """Holds the certificates as PEM, not the path of their file."""


@frozen(kw_only=True)
class Mesos:
    """The section `mesos`."""

    prefix: str = setting("/usr/local", form.DIRECTORY, "Where Mesos is installed.")
    cluster: str = setting(
        "", Text("a name"), "Name that the master shows. Default: the cluster's name.", key_default=None
    )
    """If the inventory sets no name here, the cluster's name is filled in while the inventory is loaded."""
    log_dir: str = setting("/var/log/mesos", form.DIRECTORY, "Directory of the logs.")
    zk_path: str = setting("/mesos", form.ZK_PATH, "Path of the masters in ZooKeeper.")
    quorum: int = setting(
        1,
        Either("auto", None, Integer(1, 127)),
        "How many masters must agree on a change. It must be more than half of them, and `auto` is the smallest "
        "such number.",
        key_default="auto",
    )
    """`auto` is replaced by the number while the inventory is loaded."""
    quick_detection: bool | None = setting(
        None,
        BOOLEAN,
        "Replace the tasks of a lost host within seconds. Timers in `master.flags` win. Needs the bundled runtime.",
        example="true",
    )
    """With this key, the bundled masters notice a lost host sooner than they would with Apache Mesos' timeouts."""
    master: MesosMaster = setting(
        MesosMaster(), Section(MesosMaster), "The program of the masters, mesos-master.", common=True
    )
    agent: MesosAgent = setting(
        MesosAgent(), Section(MesosAgent), "The program of the agents, mesos-agent.", synonyms=("slave",), common=True
    )
    authentication: Authentication | None = setting(
        None, Section(Authentication), "Who must authenticate with Mesos. Without this, anyone may do anything."
    )
    tls: Tls | None = setting(None, Section(Tls), "TLS for masters and agents, which then refuse plain HTTP.")


@frozen(kw_only=True)
class SharedLogin:
    """The progress of the switch from one credential for all agents to a credential for each agent.

    This class is not a section of the inventory.
    """

    accepted: bool | None = None
    """Whether the masters should accept the shared credential. With None, each master keeps its current setting."""
    agents: frozenset[str] = frozenset()
    """The hosts that still have to use the shared credential."""
