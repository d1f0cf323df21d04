"""Declares the ids with which mesosctl refuses to remove, patch, upgrade or recover hosts, or to restore a backup.

A refusal stops an operation before it does harm. The operator can override ("accept") some of them with `--accept ID`.
`mesosctl explain ID` and the manual show these texts. Most meanings begin with the commands that can be refused.

Other words in the texts:

- server: a host that runs ZooKeeper, a master or Marathon.
- the bundled runtime: mesosctl's own implementation of Mesos and Marathon. Clusterd is a fork of Apache Mesos.
- trash: where an agent keeps the data of replaced and deleted volumes for a while, each as an "entry".
- release or give up a volume: to let Marathon destroy or abandon it.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "host-not-lost",
        meaning="`recover quorum`: this machine or another host still reaches a host that was named as lost.",
        advice="Switch it off, or start its ZooKeeper.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-apps",
        "lost-settings",
        meaning="`restore` would replace apps, or settings of the masters, that the backup lacks or has in a different "
        "version.",
        advice="Back up the cluster first, then `mesosctl restore FILE --accept ID`.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-features",
        "gained-rights",
        meaning="Something in a backup of the bundled runtime will not work on Apache Mesos or Clusterd, or is less "
        "restricted there. With `restore --app`: also on a bundled Marathon before 0.6.",
        advice="Change what the refusal lists, or `mesosctl restore FILE --accept ID`.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-volumes",
        meaning="`restore` or `recover quorum` would release volumes that the agents have and the older state lacks, "
        "or an agent is not responding. With `restore --app`: the new data may push the replaced ones, or other "
        "entries, out of the trash; or the app's volume would be given up, because its host is not responding.",
        advice="Copy the data that you need, with `volume export` or `backup --volumes`. Then `--accept lost-volumes`.",
    ),
    declare(
        IdKind.REFUSAL,
        "empty-volumes",
        meaning="`restore` would start apps with empty volumes: the backup is "
        "[partial](../recovery.md#partial-backups), and no agent has their data.",
        advice="Restore a complete backup; the last was kept as `FILE.kept-DATE-TIME`. Or `--accept empty-volumes`.",
    ),
    declare(
        IdKind.REFUSAL,
        "no-spare-voter",
        meaning="`upgrade`: so many ZooKeeper servers or masters cannot be reached that restarting another would cost "
        "the quorum.",
        advice="Bring them back, or `replace` or `remove` them with `--force`.",
    ),
    declare(
        IdKind.REFUSAL,
        "unfinished-upgrade",
        meaning="`upgrade --finalize`: an upgrade or a rollback has not reached every service. `doctor` names it too.",
        advice="Run the interrupted command again.",
    ),
    declare(
        IdKind.REFUSAL,
        "no-room",
        meaning="`patch`, `reboot`: tasks of an agent would fit on no other agent while it reboots.",
        advice="Add an agent, or scale those apps down. If you accept it, the tasks are down until the host is back.",
    ),
    declare(
        IdKind.REFUSAL,
        "server-down",
        meaning="`patch`, `reboot`: a server is not working, so the reboot of another one could cost the quorum.",
        advice="Repair it first; `mesosctl doctor` says how.",
    ),
    declare(
        IdKind.REFUSAL,
        "updates-unknown",
        meaning="`patch`: a package source of a host cannot be read, so updates may be missed.",
        advice="Repair the source or the proxy. If you accept it, the updates of the other sources are installed.",
    ),
    declare(
        IdKind.REFUSAL,
        "last-server",
        meaning="`reset --data --limit`: all ZooKeeper servers are selected, but agents that have tasks or volumes are "
        "not.",
        advice="Reset the whole cluster, or `replace` the server.",
    ),
    declare(
        IdKind.REFUSAL,
        "no-quorum",
        meaning="`start-cluster`, `remove`, `replace`: most of the ZooKeeper servers that would stay cannot be "
        "reached.",
        advice="Bring them back. If they are permanently lost, run [`recover "
        "quorum`](../recovery.md#most-zookeeper-servers-are-lost).",
    ),
)
