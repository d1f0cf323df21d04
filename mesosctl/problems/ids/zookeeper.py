"""Declares the ids of problems with ZooKeeper."""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "zookeeper-data",
        meaning="ZooKeeper stores the state of the cluster, including your apps, and one or more of its servers have "
        "lost their data. Starting them now could erase recent changes, or all apps.",
        advice="First check whether a disk is simply not mounted. If [most servers are "
        "empty](../recovery.md#most-zookeeper-servers-are-lost), run `mesosctl recover quorum`. If [all data are "
        "lost](../recovery.md#zookeeper-has-lost-its-data), run `mesosctl restore FILE` or `mesosctl recover "
        "without-backup`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-diverged",
        meaning="ZooKeeper's servers have different data, so some have missed changes. If one of those becomes the "
        "leader, it can overwrite the others' data. ZooKeeper 3.9.3 can cause this if two servers are down at once.",
        advice="Run the commands in the message. They keep the minority's data in a folder `before-recovery-ZXID`, and "
        "copy the majority's. Then check your apps with `mesosctl app list`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-directory",
        meaning="ZooKeeper's data would move to a directory that already contains the data of another ZooKeeper.",
        advice="Set `zookeeper.data_dir` or `zookeeper.data_log_dir` to an empty directory, or move the other data "
        "away.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-space",
        meaning="ZooKeeper's data would move to a file system that has too little free space for them.",
        advice="Free some space there, or choose another `zookeeper.data_dir` or `zookeeper.data_log_dir`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-foreign",
        meaning="The host already has a ZooKeeper that [mesosctl did not "
        "install](checks.md#what-belongs-to-mesosctl). Other software may depend on it, and continuing would replace "
        "its configuration.",
        advice="List another host under `zookeepers`. To [take this server over](../migrating.md#take-over-a-cluster) "
        "with its data, follow the message and add `--accept zookeeper-foreign`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-id",
        meaning="Each ZooKeeper server has a unique number. This server's `myid` file, `zoo.cfg` and the inventory "
        "disagree about its number, or the other servers would not accept it. The server could not join them.",
        advice="If `myid` is wrong, write the number from the message into that file. If the inventory is wrong, set "
        "the host's `zookeeper_id` as the message shows. On a clone of another server, empty ZooKeeper's data "
        "directory.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-login",
        meaning="Mesos and Marathon would log in to ZooKeeper with credentials that have no rights to their existing "
        "data. No master would become the leader, and Marathon would not start.",
        advice="Restore the previous `zookeeper.credentials`. If the data are from an earlier installation, get its "
        "passwords with `mesosctl state import FILE`, or delete the data and all apps with `mesosctl reset --data`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-members",
        "zookeeper-standalone",
        "zookeeper-unfinished",
        meaning="Too many ZooKeeper servers would be added or removed at once, or an earlier change of servers is "
        "unfinished. Servers without the latest data could then outvote the others, and changes would be lost.",
        advice="Run `mesosctl bootstrap` without `--limit`, which [changes one server at a "
        "time](../hosts.md#add-servers-for-high-availability). The servers that are leaving must still be reachable. "
        "If the message "
        "lists steps, follow those.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-members",
        meaning="This id is also reported if one server's `zoo.cfg` lists so few of the others that it may have been "
        "running on its own. If it rejoined, its data could replace those of the cluster.",
        advice="Move that server's data away with the command in the message, and run `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-package",
        meaning="The host has a ZooKeeper that was installed by hand, and its operating system has no ZooKeeper "
        "package. mesosctl would replace it with its own default release, which may be a different version.",
        advice="Set `zookeeper.tarball` to the release that the host runs. To allow the replacement, add `--accept "
        "zookeeper-package`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-ports",
        meaning="`zookeeper.peer_port` or `zookeeper.election_port` would change. mesosctl restarts the servers one "
        "at a time, and those with the new ports would not find those with the old ones.",
        advice="Keep the ports, or plan some downtime and run `mesosctl stop-cluster`, `mesosctl bootstrap` and "
        "`mesosctl start-cluster`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-replaced",
        meaning="The inventory lists none of the current ZooKeeper servers. The new servers are empty, so the cluster "
        "would forget all your apps.",
        advice="Keep the old servers under `zookeepers`, add the new ones, and run `mesosctl bootstrap`. Remove the "
        "old ones afterwards.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-snapshot",
        meaning="A ZooKeeper server has a transaction log but no snapshot. Releases after 3.4 refuse to start with "
        "such data.",
        advice="If ZooKeeper 3.4 wrote the data, start it with that release and run the command again. Otherwise the "
        "snapshots were lost, and you must restore them to the data directory.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-version",
        meaning="ZooKeeper 3.5.0 to 3.5.8, 3.6.0 and 3.6.1 have a bug that can make them stop saving changes after a "
        "server is added or removed.",
        advice="First set `zookeeper.tarball` to a newer release and run `mesosctl upgrade`. If you use `--accept "
        "zookeeper-version` instead, restart ZooKeeper's leader after each change.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-unknown",
        meaning="mesosctl cannot tell whether this run would lose ZooKeeper's data, because a server cannot be "
        "reached or one of its files cannot be read.",
        advice="Bring the server back or repair the file that the message shows, and run the command again.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-data",
        meaning="All or most ZooKeeper servers have lost their data, which include the definitions of your apps. "
        "Running tasks continue, but are not replaced if they fail.",
        advice="First check whether a disk is simply not mounted. If some servers still have data, follow the "
        "message. If [all data are lost](../recovery.md#zookeeper-has-lost-its-data), run `mesosctl restore FILE` or "
        "`mesosctl recover without-backup`.",
    ),
    declare(
        IdKind.CAUSE,
        "no-quorum",
        meaning="ZooKeeper works only while more than half of its servers (a quorum) are up, and too few can be "
        "reached. Running tasks continue, but none is started or replaced.",
        advice="Bring the servers back. If they are [permanently "
        "lost](../recovery.md#most-zookeeper-servers-are-lost), run `mesosctl recover quorum` with their names.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-diverged",
        meaning="ZooKeeper's servers have different numbers of nodes after the same transaction. Masters and Marathon "
        "may read an incomplete state from one of them. `doctor` compares only the servers whose client port "
        "ZooKeeper's leader can reach.",
        advice="Before you restart any server, run the commands in the message, which copy the majority's data.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-damaged",
        meaning="One ZooKeeper server cannot read its data. The others have a quorum.",
        advice="Run the commands in the message. They move its data aside, and copy the quorum's.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-newer",
        meaning="A ZooKeeper server stays outside the quorum, because its data are newer.",
        advice="Restart no server. Run the commands in the message, which keep the newer data.",
    ),
    declare(
        IdKind.CAUSE,
        "unfinished-restore",
        meaning="An interrupted restore keeps the masters or Marathon from starting.",
        advice="Repeat `mesosctl restore FILE`.",
    ),
    declare(
        IdKind.CAUSE,
        "no-session",
        meaning="A ZooKeeper server reports that it is working, but does not serve clients. Masters and Marathon "
        "cannot use that server.",
        advice="Look for the reason with `mesosctl logs zookeeper`. If you have just added or removed a server, "
        "restart `zookeeper.service` on ZooKeeper's leader.",
    ),
    declare(
        IdKind.CAUSE,
        "ensemble",
        meaning="A ZooKeeper server has a different list of servers in its `zoo.cfg` from the one in the inventory. "
        "It may be cut off from the others.",
        advice="Make sure that your inventory is current, and run `mesosctl bootstrap`.",
    ),
)
