"""Every key of an inventory: its type, range, meaning and example. They are written only here (those of `proxy` in
`spec_proxy`).

Reading, the JSON Schema, the reference page and what `mesosctl init` writes all follow from `INVENTORY`.
Defaults are those of the model's dataclasses.
"""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl import model
from mesosctl.inventory import editions, host_settings, spec_lists
from mesosctl.inventory.spec_proxy import NO_PROXY, PROXY
from mesosctl.model import distribution
from mesosctl.settings import flags
from mesosctl.settings import formats as form
from mesosctl.settings.flag_values import KINDS, FlagValue
from mesosctl.settings.kinds import BOOLEAN, Choice, Either, Integer, ListOf, MapOf, Number, Text
from mesosctl.settings.references import COPIED_SECRET, LOGIN_SECRET, SECRET, MarathonFlagValue
from mesosctl.settings.section import REQUIRED, Key, Overrides, Section, Variants
from mesosctl.settings.tarball import EMPTY_SHA256, TARBALL
from mesosctl.tasks.sections.ingress import SETTINGS as INGRESS
from mesosctl.tasks.sections.monitoring import SETTINGS as MONITORING

MEGABYTES = Integer(64, 1_048_576)
COUNT = Integer(1, 1_000_000_000)
INPUT_LIMITS = MapOf(form.WORD, COUNT, "a mapping of the names of limits to numbers")
ROLE = Choice(
    {str(role): role for role in model.GIVEN_ROLES},
    {"slave": "agent", "slaves": "agent", "agents": "agent", "masters": "master", "zookeepers": "zookeeper"},
)

SSH = Section(
    model.Ssh,
    "How to reach the hosts and become root on them. A host's own `ssh` wins, key by key.",
    Key("user", form.LOGIN, "Login name.", common=True),
    Key(
        "port",
        form.PORT,
        "Port at which the control machine reaches sshd. The hosts reach each other at the port that sshd listens on.",
    ),
    Key(
        "address",
        form.SSH_ADDRESS,
        "Where this machine reaches a host, if not at its `address`: a public address, a forwarded port or an alias.",
        example="203.0.113.10:2201",
    ),
    Key(
        "key",
        form.FILE,
        "Private key file; without one the SSH agent, the cluster's own key and the user's default keys are tried.",
        example="~/.ssh/id_ed25519",
        common=True,
    ),
    Key("passphrase", LOGIN_SECRET, "Passphrase of the private key.", example="env:SSH_PASSPHRASE"),
    Key("password", LOGIN_SECRET, "Login password, used when no key is accepted.", example="env:SSH_PASSWORD"),
    Key(
        "jump",
        form.JUMP,
        "Bastion to go through, or a comma-separated chain; host keys are verified there too.",
        example="ops@bastion.example.com:22",
    ),
    Key("sudo", BOOLEAN, "Become root with sudo. On by default for any user but root.", common=True),
    Key(
        "sudo_password",
        LOGIN_SECRET,
        "Password for sudo, if it asks for one.",
        example="env:SUDO_PASSWORD",
        common=True,
    ),
    Key(
        "config",
        form.FILE,
        "OpenSSH client configuration to use; by default ~/.ssh/config, if it exists.",
        example="ssh_config",
    ),
    Key("connect_timeout", Number(1, 600), "Seconds until a host counts as unreachable."),
)

HOST = Section(
    model.Host,
    "One machine.",
    Key(
        "address",
        form.ADDRESS,
        "Its IP address, or a name or alias from which the survey finds that. Default: the host's name.",
        default=None,
    ),
    Key(
        "roles",
        ListOf(ROLE, minimum=1, example="zookeeper, master, marathon"),
        "What the host does.",
        default=REQUIRED,
        example="[zookeeper, master, marathon]",
    ),
    Key(
        "ssh",
        Overrides(SSH),
        "Overrides of the top-level `ssh` settings for this host.",
        default=None,
        example="{port: 2222}",
    ),
    Key(
        "host_keys",
        ListOf(form.HOST_KEY, example="ssh-ed25519 AAAA…", is_phrase=True),
        "Pinned SSH host keys. Default: those that `mesosctl hosts trust` stored.",
    ),
    Key(
        "zookeeper_id",
        Integer(1, 255, "an id"),
        "ZooKeeper's persistent id (myid) of the host; never change or reuse one.",
        example="1",
    ),
    *host_settings.OVERRIDES,
)

LIMITS = Section(
    model.Limits,
    "Limits of the services.",
    Key("nofile", COUNT, "Open files; on Docker 29 and later also of the bundled runtime's containers."),
    Key("nproc", COUNT, "Processes."),
)

TASKS = Section(
    model.TaskLimits,
    "Keeps tasks from exhausting the processors, memory and disks of the bundled agents.",
    Key("enforce_mem", BOOLEAN, "Kill a task that uses more than its `mem`, as Docker always does.", example="true"),
    Key(
        "enforce_cpus",
        BOOLEAN,
        "Share busy processors among commands and containers in proportion to `cpus`, and hold both to "
        "`resourceLimits.cpus`.",
        example="true",
    ),
    Key(
        "limit_swap",
        BOOLEAN,
        "Let a task whose memory is limited use at most as much swap again, as Docker always does.",
        example="true",
    ),
    Key("log_size", KINDS["size"], "Rotate each log of a task at this size. 0B: never.", example="10MB"),
    Key("log_files", Integer(1, 1000), "Number of files to keep per log, including the current one."),
    Key(
        "image_retention",
        KINDS["duration"],
        "Remove Docker images that an agent pulled, once unused for this long, unless an app needs them. 0secs: never.",
        example="7days",
    ),
    Key(
        "process_limit",
        Integer(0, 4_194_304),
        "The most processes and threads that a task may have. 0: no limit.",
        example="4096",
    ),
    Key("check_ports", BOOLEAN, "Launch no task on a port where a program already listens.", example="true"),
)

NAMES = Section(
    model.Names,
    "DNS names such as web-shop.marathon.mesos, and VIPs, for the tasks on every agent.",
    Key("enabled", BOOLEAN, "Run unbound and HAProxy on every agent."),
    Key(
        "network",
        form.HOST_NETWORK,
        "Addresses for the resolver and the VIPs. They never leave a host, and hide others in this network.",
    ),
    Key("data_dir", form.DIRECTORY, "Directory of the last names, which are served until Marathon answers."),
)

TIME = Section(
    model.Time,
    "Clocks.",
    Key("max_skew", Number(0.1, 3600), "Seconds that a host's clock may differ from the median of all."),
)

REGISTRY_LOGIN = Section(
    model.RegistryLogin,
    "The login at a registry of images.",
    Key("username", form.REGISTRY_USER, "User name.", example="deploy"),
    Key("password", COPIED_SECRET, "Password or access token.", example="env:REGISTRY_PASSWORD"),
)

DOCKER = Section(
    model.DockerSettings,
    "The Docker engine of the agents.",
    Key(
        "source",
        Choice({word: word for word in ("auto", "os", "docker", "none")}),
        "Source of the engine. auto: the OS on Debian, Docker's repository on RHEL. none: you install it.",
        common=True,
    ),
    Key("repository", form.HTTP_URL, "Docker's repository, or a mirror of it."),
    Key(
        "rpm_folder",
        Choice({word: word for word in ("auto", "rhel", "centos")}),
        "Folder of the repository for RHEL and its rebuilds. auto: rhel for RHEL and new hosts of release 8.",
    ),
    Key("channel", form.WORD, "Channel of the repository."),
    Key(
        "gpg_key",
        form.HTTP_URL,
        "Address of the repository's signing key. Default: the key under `repository`.",
        example="https://mirror.example.com/docker/gpg",
    ),
    Key(
        "logins",
        MapOf(form.REGISTRY, REGISTRY_LOGIN, "a mapping of registries to logins"),
        "Logins with which agents pull images, by registry; Docker Hub is docker.io. Needs the bundled runtime.",
        example="{registry.example.com: {username: deploy, password: env:REGISTRY_PASSWORD}}",
    ),
    Key(
        "mirrors",
        ListOf(form.MIRROR, example="https://mirror.example.com"),
        "Registries that are asked for the images of Docker Hub first.",
        example="[https://mirror.example.com:5000]",
    ),
    Key(
        "authorities",
        MapOf(form.REGISTRY, form.AUTHORITIES, "a mapping of registries to files with certificates"),
        "For a registry or mirror with a private certificate authority, the file with that authority.",
        example="{registry.example.com: registry-ca.pem}",
    ),
    Key(
        "live_restore",
        BOOLEAN,
        "Leave Docker's `live-restore` on, so that containers survive its restarts. Needs the bundled runtime.",
        example="true",
    ),
)

JAVA = Section(
    model.Java,
    "Java for ZooKeeper and Marathon.",
    Key("package", form.PACKAGE, "OS package. auto: the OS' headless default. none: you install Java yourself."),
)

CREDENTIALS = Section(
    model.Credentials,
    "Credentials of ZooKeeper's digest scheme, for Mesos and Marathon.",
    Key("username", form.ZK_USER, "User name, without `@`, `/` or `:`.", example="mesos"),
    Key("password", SECRET, "Password, without `@`, `/` or `:`.", example="env:ZK_PASSWORD"),
)

AUTOPURGE = Section(
    model.Autopurge,
    "Removal of old snapshots.",
    Key("interval", Integer(0, 8760), "Hours between purges; 0 switches purging off."),
    Key("retain", Integer(3, 1000), "Snapshots kept."),
)

ZOOKEEPER = Section(
    model.Zookeeper,
    "The ZooKeeper ensemble: the hosts with the role zookeeper.",
    Key(
        "tarball",
        TARBALL,
        "Install from this Apache ZooKeeper release. Default: the OS package, or a pinned release.",
    ),
    Key("mirror", form.HTTP_URL, "Apache's archive or a mirror of it, for systems without a ZooKeeper package."),
    Key("client_port", form.PORT, "Port for clients."),
    Key("peer_port", form.PORT, "Port on which followers reach the leader; the Mesos guide uses 2333.", common=True),
    Key("election_port", form.PORT, "Port of the leader election; the Mesos guide uses 3222.", common=True),
    Key("data_dir", form.DIRECTORY, "Directory of snapshots and myid.", common=True),
    Key(
        "data_log_dir",
        form.DIRECTORY,
        "Directory of the transaction log. Default: `data_dir`.",
        example="/srv/zookeeper-log",
    ),
    Key("log_dir", form.DIRECTORY, "Directory of the server's log."),
    Key("user", form.USER, "System user that runs it."),
    Key("heap", MEGABYTES, "Java heap in megabytes.", common=True),
    Key("tick_time", Integer(100, 60_000), "Length of a tick in milliseconds."),
    Key("init_limit", Integer(1, 1000), "Ticks that a follower may take to connect and sync."),
    Key("sync_limit", Integer(1, 1000), "Ticks that a follower may lag behind."),
    Key("max_client_connections", Integer(0, 100_000), "Connections from one address. 0: unlimited."),
    Key("admin_port", form.PORT, "Port of the admin server. Default: off.", example="8081"),
    Key("commands", ListOf(form.COMMAND_WORD, example="srvr, ruok"), "Four-letter commands that are enabled."),
    Key("autopurge", AUTOPURGE, AUTOPURGE.doc),
    Key(
        "credentials",
        CREDENTIALS,
        CREDENTIALS.doc,
    ),
    Key("tls", BOOLEAN, "With `secure: true`, encrypt the connections to and among the servers."),
    Key(
        "settings", MapOf(flags.ZOOKEEPER_SETTING, form.FREE), "Further lines of zoo.cfg.", example="{snapCount: 50000}"
    ),
)

MASTER = Section(
    model.MesosMaster,
    "The program of the masters, mesos-master.",
    Key("port", form.PORT, "Port of the masters."),
    Key("work_dir", form.DIRECTORY, "Directory of the replicated log."),
    Key(
        "flags",
        MapOf(flags.MASTER_FLAG, FlagValue("master")),
        "Further flags of mesos-master, without dashes.",
        example="{agent_ping_timeout: 15secs}",
        common=True,
    ),
    Key("limits", INPUT_LIMITS, "Other values for the limits on calls of frameworks.", example="{tasks: 5000}"),
)

AGENT = Section(
    model.MesosAgent,
    "The program of the agents, mesos-agent.",
    Key("port", form.PORT, "Port of the agents."),
    Key("work_dir", form.DIRECTORY, "Directory of sandboxes and checkpoints; must survive a reboot.", common=True),
    Key(
        "containerizers",
        host_settings.CONTAINERIZERS,
        "Containerizers, in order of preference.",
    ),
    Key(
        "attributes",
        MapOf(form.ATTRIBUTE, form.ATTRIBUTE_VALUE),
        "Attributes of all agents.",
        example="{rack: r1}",
    ),
    Key(
        "resources",
        MapOf(form.RESOURCE, form.RESOURCE_VALUE),
        "Resources of all agents in Mesos' notation; anything not given is detected.",
        example='{cpus: 4, mem: 8192, ports: "[31000-32000]"}',
        common=True,
    ),
    Key(
        "flags",
        MapOf(flags.AGENT_FLAG, FlagValue("agent")),
        "Further flags of mesos-agent, without dashes.",
        example="{executor_registration_timeout: 5mins}",
        common=True,
    ),
    host_settings.DISKS,
)

AUTHENTICATION = Section(
    model.Authentication,
    "Who must authenticate with Mesos. Without this, anyone may do anything.",
    Key(
        "credentials",
        MapOf(form.PRINCIPAL, SECRET, "a mapping of principals to secrets"),
        "Secrets by principal: of operators, frameworks, agents.",
        example="{operator: env:OPERATOR_SECRET, agent: env:AGENT_SECRET, marathon: env:MARATHON_SECRET}",
    ),
    Key("agents", form.PRINCIPAL, "The principal with which agents authenticate. Default: they need none."),
    Key("marathon", form.PRINCIPAL, "The principal that Marathon registers with."),
    Key("frameworks", BOOLEAN, "Frameworks need a credential."),
    Key(
        "operators",
        Choice({word: word for word in ("none", "changes", "all")}),
        "What people and tools need a credential for: changes, or all requests.",
    ),
    Key("acls", form.ACLS, "File with Mesos' access control lists, as JSON.", example="acls.json"),
)

HARDENING = Section(
    model.Hardening,
    "Restrictions that could affect existing apps, scripts or dashboards; `mesosctl check` lists those that are off.",
    Key(
        "admin_credentials",
        ListOf(form.PRINCIPAL, example="alice"),
        "Which of mesos.authentication.credentials are administrators; the others only register and run tasks.",
        example="[alice]",
    ),
    Key("protect_zookeeper_root", BOOLEAN, "Only Mesos and Marathon can create top-level znodes in a secured cluster."),
    Key("restrict_node_key", BOOLEAN, "The masters' SSH key can only start and stop masters and agents."),
    Key(
        "task_user",
        form.USER,
        "The account, created on the agents, of commands and pods that set no `user`; without one, root.",
        example="mesos-task",
    ),
    Key("group_users", BOOLEAN, "Each top-level group of apps gets an account of its own, TASK_USER-GROUP."),
    Key("protect_monitoring", BOOLEAN, "Prometheus and the node exporters of a secured cluster need TLS and a login."),
    Key(
        "no_new_privileges",
        BOOLEAN,
        "Tasks of `task_user` and of the groups' accounts cannot use setuid programs, such as sudo, crontab and at.",
        example="true",
    ),
    Key("private_directories", BOOLEAN, "Close volumes and the services' logs to other accounts.", example="true"),
    Key(
        "private_images",
        BOOLEAN,
        "An image that an app pulled with a login of its own must be pulled again by apps of other groups.",
        example="true",
    ),
)

TLS = Section(
    model.Tls,
    "TLS for masters and agents, which then refuse plain HTTP.",
    Key("certificate", form.HOSTS_FILE, "Certificate of a host, as PEM.", example='"tls/{host}.pem"'),
    Key("key", form.HOSTS_FILE, "Its private key, as PEM, without a passphrase.", example='"tls/{host}.key"'),
    Key(
        "ca",
        form.CERTIFICATES,
        "CA certificates for verifying servers. Without them, servers are not verified.",
        example="tls/ca.pem",
    ),
)

MESOS = Section(
    model.Mesos,
    "Masters and agents.",
    Key("prefix", form.DIRECTORY, "Where Mesos is installed."),
    Key("cluster", Text("a name"), "Name that the master shows. Default: the cluster's name.", default=None),
    Key("log_dir", form.DIRECTORY, "Directory of the logs."),
    Key("zk_path", form.ZK_PATH, "Path of the masters in ZooKeeper."),
    Key(
        "quorum",
        Either("auto", None, Integer(1, 127)),
        "Masters that must agree: more than half of them. auto: the smallest such number.",
        default="auto",
    ),
    Key(
        "quick_detection",
        BOOLEAN,
        "Replace the tasks of a lost host within seconds. Timers in `master.flags` win. Needs the bundled runtime.",
        example="true",
    ),
    Key("master", MASTER, MASTER.doc, common=True),
    Key("agent", AGENT, AGENT.doc, synonyms=("slave",), common=True),
    Key("authentication", AUTHENTICATION, AUTHENTICATION.doc),
    Key("tls", TLS, TLS.doc),
)

MARATHON = Section(
    model.MarathonSettings,
    "Marathon: the hosts with the role marathon.",
    Key("home", form.DIRECTORY, "Where Marathon is installed."),
    Key("port", form.PORT, "Port of the web interface and the API.", common=True),
    Key("zk_path", form.ZK_PATH, "Path of Marathon's state in ZooKeeper."),
    Key(
        "native_library",
        form.DIRECTORY,
        "libmesos.so, which Apache's Marathon loads. Default: the one under `mesos.prefix`.",
        example="/usr/lib64/libmesos.so",
    ),
    Key("secrets", BOOLEAN, "Store the secrets of apps (`mesosctl secret`). Needs the bundled Marathon."),
    Key(
        "flags",
        MapOf(flags.MARATHON_FLAG, MarathonFlagValue()),
        "Further flags of Marathon, without dashes; an empty value makes a switch, a secret is env:NAME or file:PATH.",
        example="{task_launch_timeout: 300000}",
        common=True,
    ),
    Key("limits", INPUT_LIMITS, "Other values for the limits on definitions.", example="{instances: 20000}"),
)

MESOS_TARBALL = Section(
    distribution.MesosTarball,
    "A build of Apache Mesos.",
    Key("tarball", form.TARBALL, "Path (relative to this file) or http(s) address.", example="mesos-1.11.0-el9.tar.gz"),
    Key("sha256", form.SHA256, "Checksum of the tarball.", example=EMPTY_SHA256),
)

CLUSTERD = Section(
    distribution.Clusterd,
    "Clusterd, the maintained fork of Apache Mesos, from its maker's packages.",
    Key("name", Choice({"clusterd": "clusterd"}), "The distribution.", default=REQUIRED, example="clusterd"),
    Key(
        "mirror",
        Either("none", None, form.HTTP_URL),
        "The maker's server, or a copy with its folders Debian, Ubuntu and CentOS. none: the hosts have a source.",
    ),
    Key("gpg_key", form.HTTP_URL, "Address of the signing key."),
    Key(
        "packages",
        ListOf(form.PACKAGE, example="aventer-mesos"),
        "The package with a version. Default: the newest.",
        example="[aventer-mesos=1.11.0-0.9.0.debian12]",
    ),
)

MESOS_PACKAGES = Section(
    distribution.MesosPackages,
    "OS packages of Apache Mesos.",
    Key(
        "packages",
        ListOf(form.PACKAGE, minimum=1, example="mesos"),
        "Names; a version is written mesos=1.11.0-2 for apt, mesos-1.11.0-2.el9 for dnf and yum.",
        example="[mesos=1.11.0-2]",
    ),
    Key(
        "repository",
        form.REPOSITORY,
        "Address of a repository of yours, for apt followed by suite and components.",
        example="https://mirror.example.com/mesos bookworm main",
    ),
    Key(
        "gpg_key",
        form.HTTP_URL,
        "Address of the repository's signing key (text for dnf and yum); without one, the hosts must trust it.",
        example="https://mirror.example.com/mesos/key.asc",
    ),
)

NAMED_DISTRIBUTIONS = {"bundled": "bundled", "preinstalled": "preinstalled", "clusterd": distribution.Clusterd()}

OWN = {model.Role.MONITORING: MONITORING, model.Role.INGRESS: INGRESS}
"""The sections that components declare themselves, named like their role. Their values are in `Cluster.own`."""

INVENTORY = Section(
    model.Cluster,
    "A cluster.",
    Key(
        "name",
        form.CLUSTER_NAME,
        "Name of the cluster. Default: a unique one, which the first `bootstrap` writes into the file.",
        default=None,
        example="demo",
        synonyms=("cluster",),
    ),
    Key(
        "defaults",
        Integer(editions.FIRST, editions.LATEST, "an edition"),
        "Edition of the defaults. Default with lists: the cluster's, or the latest if it is new. With `hosts`: none.",
        example=str(editions.LATEST),
    ),
    *spec_lists.KEYS,
    Key(
        "secure",
        Either(model.MOVING, model.MOVING, BOOLEAN),
        "Passwords and TLS for all services, made by mesosctl; `mesosctl secure` turns them on in a running cluster.",
    ),
    Key("hardening", HARDENING, HARDENING.doc),
    Key("ssh", SSH, SSH.doc, default=model.Ssh(), common=True),
    Key(
        "hosts",
        MapOf(form.HOST_NAME, Overrides(HOST), "a mapping of host names to addresses and roles"),
        "The hosts by name, each with its roles.",
        default=model.NOTHING,
        example="{node1: {roles: [master]}}",
    ),
    Key(
        host_settings.KEY,
        host_settings.HOST_SETTINGS,
        "Settings of single hosts, and of named sets of hosts, that differ from `mesos.agent`.",
        default=model.NOTHING,
        example="{databases: {hosts: [a1, a2], zone: fra-1}, a3: {work_dir: /srv/mesos}}",
    ),
    Key(
        "optional_roles",
        ListOf(Choice({str(model.Role.INGRESS): model.Role.INGRESS}), example="ingress"),
        "Roles that are left out with a note, instead of refused, where a host or the distribution cannot have them.",
        example="[ingress]",
    ),
    Key("proxy", PROXY, PROXY.doc, common=True),
    Key("no_proxy", NO_PROXY, "The same as `proxy.no_proxy`, for a proxy that is one address.", default=None),
    Key(
        "selinux",
        Choice({str(mode): mode for mode in model.SelinuxMode}),
        "SELinux mode. Without this key, SELinux stays disabled where it is.",
        common=True,
    ),
    Key(
        "firewall",
        Choice({str(mode): mode for mode in model.FirewallMode}),
        "`managed` opens the cluster's ports where firewalld or ufw is active. It never enables a firewall.",
    ),
    Key("hosts_file", BOOLEAN, "Write the names of all hosts into /etc/hosts."),
    Key(
        "lost_hosts",
        ListOf(form.IP_ADDRESS, example="10.0.0.13"),
        "IP addresses of permanently lost hosts. The other hosts ignore them, so they cannot rejoin.",
        example="[10.0.0.13]",
    ),
    Key(
        "browser_hosts",
        ListOf(form.WEB_HOST, example="marathon.example.com"),
        "Other names under which browsers reach the bundled programs, with their port unless it is 80 or 443.",
        example='[marathon.example.com, "tools.example.com:8443"]',
    ),
    Key(
        "volume_retention",
        KINDS["duration"],
        "How long agents keep a destroyed persistent volume in their trash, for `mesosctl volume restore`.",
        example="7days",
    ),
    Key("tasks", TASKS, TASKS.doc),
    Key("names", NAMES, NAMES.doc),
    Key("limits", LIMITS, LIMITS.doc),
    Key("time", TIME, TIME.doc),
    Key("docker", DOCKER, DOCKER.doc, common=True),
    Key("java", JAVA, JAVA.doc),
    Key("zookeeper", ZOOKEEPER, ZOOKEEPER.doc, common=True),
    Key(
        "distribution",
        Variants(Choice(NAMED_DISTRIBUTIONS), CLUSTERD, MESOS_TARBALL, MESOS_PACKAGES),
        "Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build or packages.",
        example="{tarball: mesos-1.11.0-el9.tar.gz, sha256: " + EMPTY_SHA256 + "}",
        common=True,
    ),
    Key(
        "bundle",
        form.BUNDLE,
        "A bundle from `mesosctl bundle create`, for hosts without internet. All commands use it.",
        example="fleet.tar",
    ),
    Key("mesos", MESOS, MESOS.doc, common=True),
    Key("marathon", MARATHON, MARATHON.doc, common=True),
    *(Key(role, section, section.doc, default=section.model()) for role, section in OWN.items()),
)
"""The whole inventory. Its `values` are what `mesosctl.inventory.assemble` makes a Cluster from."""


def elsewhere(word: str) -> str:
    """The path of the key `word` if exactly one section has it, otherwise ""."""
    paths = list(_paths(INVENTORY, "", word))
    return paths[0] if len(paths) == 1 else ""


def _paths(section: Section, prefix: str, word: str) -> Iterator[str]:
    for key in section.keys.values():
        if word in (key.name, *key.synonyms):
            yield prefix + key.name
        if isinstance(key.kind, Section):
            yield from _paths(key.kind, f"{prefix}{key.name}.", word)
