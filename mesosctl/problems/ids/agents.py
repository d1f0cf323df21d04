"""Declares the ids of problems with Mesos agents, their disks and their Docker engine."""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "agent-authentication",
        meaning="The change affects how tasks authenticate to their agent. Tasks that are already running keep their "
        "old settings, so they would lose contact with the agent and be stopped.",
        advice="Choose a time when the listed tasks may be interrupted, and add `--accept agent-authentication`. "
        "Marathon starts the tasks of its apps again.",
    ),
    declare(
        IdKind.REFUSAL,
        "agent-tls",
        meaning="The change turns TLS on or off for an agent. Tasks that are already running keep using the old "
        "protocol, so they would lose contact with the agent and be stopped.",
        advice="To turn TLS on without stopping tasks, undo your edit and run `mesosctl secure`. Otherwise choose a "
        "time when the tasks may be interrupted, and add `--accept agent-tls`.",
    ),
    declare(
        IdKind.REFUSAL,
        "agent-containers",
        meaning="With the new container settings, the agent would not find its running containers after its restart, "
        "and their tasks would be lost.",
        advice="Change one agent at a time. Run `mesosctl drain HOST` to move its tasks away, then `mesosctl "
        "bootstrap --limit HOST`, and then `mesosctl undrain HOST`.",
    ),
    declare(
        IdKind.REFUSAL,
        "agent-identity",
        meaning="After [this change](../inventory.md#change-an-agent), Mesos would treat the host as a new agent, "
        "which has none of the old agent's tasks and volumes. The id is also reported for a host that is a copy of "
        "another agent, such as a cloned virtual machine.",
        advice="Run `mesosctl drain HOST`, `mesosctl bootstrap --limit HOST` and `mesosctl undrain HOST`. Draining "
        "does not move persistent volumes, so save those with `mesosctl volume export` or undo the change. Use "
        "`--accept agent-identity` only for a copy.",
    ),
    declare(
        IdKind.REFUSAL,
        "agent-resources",
        meaning="An agent would offer less of a resource, such as memory, than its tasks and volumes already use or "
        "have reserved.",
        advice="Keep at least the amount that the message shows in `mesos.agent.resources`. Or first move the tasks "
        "away with `mesosctl drain HOST`.",
    ),
    declare(
        IdKind.REFUSAL,
        "agent-removed",
        meaning="A host would no longer be an agent, so its tasks would be stopped. The id is also reported for an "
        "agent that is missing from your inventory, if it still has tasks or volumes or if a colleague added it.",
        advice="If your inventory is out of date, get the current one. To take only the role away, run `mesosctl "
        "drain HOST` first. To [remove the whole host](../hosts.md#remove-a-host), run `mesosctl remove HOST`.",
    ),
    declare(
        IdKind.REFUSAL,
        "agent-work-dir",
        meaning="An agent keeps its identity and its persistent volumes in `mesos.agent.work_dir`. In a new directory "
        "it would start as a new agent, without its tasks and volumes.",
        advice="Save any volumes with `mesosctl volume export`. Then run `mesosctl drain HOST`, `mesosctl bootstrap "
        "--limit HOST` and `mesosctl undrain HOST`, for one agent at a time.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-bridge",
        meaning="Docker's bridge network would contain an address that the host needs, such as that of another host, "
        "the proxy or a DNS server. The host could no longer reach that address. mesosctl normally picks a free "
        "network, but cannot if you have set `bip`, if another tool manages `daemon.json`, or if no network is free.",
        advice="Set `bip` in `docker.settings` to an unused network, for example `bip: 10.213.0.1/16`.",
        aliases=("docker-network",),
    ),
    declare(
        IdKind.REFUSAL,
        "disk-foreign",
        meaning="A [disk](../inventory.md#give-some-agents-their-own-settings) with `type: mount` already contains "
        "files. Such a disk "
        "becomes one app's volume, so that app could read the files, and they would be deleted with its volume.",
        advice="Move the files elsewhere. To keep them there, declare a subdirectory of the disk with `type: path` "
        "instead.",
    ),
    declare(
        IdKind.REFUSAL,
        "disk-not-mounted",
        meaning="The inventory declares a disk with `type: mount`, but nothing is mounted at its path. An app's data "
        "would end up on the parent file system.",
        advice="Mount the disk, and add it to `/etc/fstab`. If you meant an ordinary directory, set `type: path` and "
        "a `size`.",
    ),
    declare(
        IdKind.REFUSAL,
        "disk-size",
        meaning="A disk's `size` in the inventory is larger than its file system, so the agent would promise apps "
        "space that does not exist.",
        advice="Lower `size`, or mount the intended file system at that path.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-containers",
        meaning="A change of [`docker.settings`](host-changes.md#dockers-daemonjson) would stop the host's containers, "
        "or cannot take effect while they run.",
        advice="Run `mesosctl drain HOST`, and stop the containers that are not tasks. Then run `mesosctl bootstrap "
        "--limit HOST` and `mesosctl undrain HOST`.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-data",
        meaning="With another `data-root` or image store, Docker would no longer find its containers, images and "
        "volumes. Removing such a key from `docker.settings` has the same effect.",
        advice="Drain the host, stop Docker, and move its data to the new `data-root`. To start with an empty engine "
        "instead, pass `--accept docker-data`. The old data then stays on the disk.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-settings",
        meaning="`daemon.json` is invalid, Docker does not respond, or it has a key of `docker.settings` as a flag.",
        advice="Repair the file, or see `journalctl -u docker` on the host. "
        "If a flag conflicts, drain the host and restart Docker without that flag.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-mirrors",
        meaning="Docker would not start with the mirrors in `docker.mirrors`. Either `/etc/docker/daemon.json` is "
        "invalid, or Docker already has `--registry-mirror` on its command line, and does not allow the setting in "
        "both places.",
        advice="Repair `daemon.json`, or move the mirror from Docker's command line to `docker.mirrors` in the "
        "inventory.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-channel",
        meaning="The host already has Docker's apt repository, but without the channel in `docker.channel`. mesosctl "
        "cannot add the repository a second time, because apt rejects that.",
        advice="Add the channel to the file that the message shows, or set `docker.channel` to a channel that is "
        "already there.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-engine",
        meaning="The host has podman-docker or Docker's snap. The former conflicts with a Docker engine, and the "
        "latter cannot see the directories of tasks.",
        advice="Uninstall it, and `mesosctl bootstrap` will install Docker. To run no containers there, set "
        "`docker.source: none` and remove `docker` from `mesos.agent.containerizers`.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-package",
        "docker-release",
        meaning="The repository that `docker.source` selects has no Docker package for the host's operating system or "
        "release.",
        advice="Set [`docker.source`](../offline.md#choose-where-docker-comes-from) to `os` for the system's own "
        "package, to `docker` for Docker's repository, or to `none` if you install Docker yourself.",
    ),
    declare(
        IdKind.CAUSE,
        "cut-off",
        meaning="An agent has lost its connection to the master. Its tasks may still be running, but can be neither "
        "seen nor stopped, and apps may be waiting for that agent.",
        advice="Start the host or repair its network. If it is missing from the inventory, add it and run `mesosctl "
        "bootstrap`. If it will never return, run `mesosctl remove HOST --force`.",
    ),
    declare(
        IdKind.CAUSE,
        "docker-stopped",
        meaning="Docker is not running on an agent, so no app with an image can start there.",
        advice="Start Docker with the command in the message. If it does not start, read its log on the host with "
        "`journalctl -u docker`.",
    ),
    declare(
        IdKind.CAUSE,
        "container-runtime",
        meaning="Docker is running on an agent, but cannot start containers. As a warning, the test was not possible.",
        advice="If `apparmor_parser` is missing, run `mesosctl bootstrap`, or for your own engine install the package "
        "apparmor. Otherwise correct Docker's settings, or install versions of runc and containerd that suit the "
        "host's Docker.",
    ),
    declare(
        IdKind.CAUSE,
        "container-port",
        meaning="Another host reaches plain tasks on an agent, but not the port that a container publishes there. As a "
        "warning, the test was not possible, or a sysctl file would switch forwarding off.",
        advice="Set `net.ipv4.ip_forward` to 1, and let the firewall's forward chains accept packets for Docker's "
        "bridge. mesosctl overrides neither.",
    ),
    declare(
        IdKind.CAUSE,
        "docker-restarted",
        meaning="Docker was restarted within the last hour, which stopped the containers on that host. This is only a "
        "warning, unless an app counts as failing because of it.",
        advice="Marathon replaces its own tasks; start any other containers with `docker start`. To let containers "
        '[survive the next restart](failures.md#docker-restarts-or-stops), add `"live-restore": true` to '
        "`docker.settings`, or with the tool that manages `daemon.json`.",
    ),
    declare(
        IdKind.CAUSE,
        "stray-container",
        meaning="A container that Apache Mesos or Clusterd started is still running, although its task is over. It "
        "uses memory and ports that Mesos considers free.",
        advice="Stop the container on its host with `docker stop NAME`.",
    ),
    declare(
        IdKind.CAUSE,
        "launch-failed",
        meaning="`doctor` could not start a small test task on an agent, so your apps probably cannot start there "
        "either.",
        advice="Look for the reason with `mesosctl logs mesos-agent --limit HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "log-unreadable",
        meaning="`doctor` started a test task on an agent, but could not read its output. The logs of your apps on "
        "that agent are probably unavailable too.",
        advice="Look for the reason with `mesosctl logs mesos-agent --limit HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "port-blocked",
        meaning="`doctor` started a test task on an agent, but could not connect to the task's port. Health checks of "
        "apps on that agent are likely to fail in the same way.",
        advice="Open the agent's port range, by default 31000-32000, for the hosts that run Marathon.",
    ),
    declare(
        IdKind.CAUSE,
        "unregistered",
        meaning="An agent is running, but has not joined the leading master, so it gets no tasks.",
        advice="Look for the reason with `mesosctl logs mesos-agent --limit HOST`. `mesosctl check` tests whether the "
        "host can connect to the masters and to ZooKeeper.",
    ),
    declare(
        IdKind.CAUSE,
        "disk-filling",
        meaning="[A disk](failures.md#a-disk-fills-up) has used more than 80 % of its space or its inodes. Services "
        "and tasks will fail "
        "once it is full. This warning does not change the exit code.",
        advice="Delete files or enlarge the disk. The message has a command that lists the largest directories.",
    ),
    declare(
        IdKind.CAUSE,
        "disk-not-mounted",
        meaning="Nothing is mounted at the path of an agent's disk with `type: mount`. The agent does not start "
        "without the disk, so that no data are written to the wrong place.",
        advice="Mount the disk, and add it to `/etc/fstab` so that it returns after a reboot.",
    ),
)
