"""Declares the ids of problems with ZooKeeper.

`mesosctl explain ID` and the manual show these texts. A `REFUSAL` stops an operation before it does harm, and to
"accept it" is to override it with `--accept ID`. A `CAUSE` is something that `mesosctl doctor` finds in a running
cluster. An id is declared twice if it is reported in two situations.

Other words in the texts:

- inventory: the YAML file that declares the cluster. `mesosctl bootstrap` applies it to the hosts.
- the pinned release: the ZooKeeper tarball that mesosctl installs on systems without a package.
- mode: whether a server says that it is a leader, a follower or standalone.
- the message: the error that is printed with the id.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "zookeeper-data",
        meaning="Data of a server are gone, and the rest could elect a leader without the last changes; or those of "
        "all servers are.",
        advice="Mount the disk or restore the directory first. If most servers are empty, run [`recover quorum`]"
        "(../recovery.md#most-zookeeper-servers-are-lost). If all data are lost, [restore a backup, or continue "
        "without one](../recovery.md#zookeeper-has-lost-its-data).",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-directory",
        "zookeeper-space",
        meaning="The data cannot move to the new directory: it has other data, or too little space.",
        advice="Choose another directory, or free some space.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-foreign",
        meaning="The unit, configuration, directory or running server of ZooKeeper [is not "
        "mesosctl's](#what-belongs-to-mesosctl).",
        advice="Give the role to another host, or accept it to [use its data](../migrating.md#take-over-a-cluster).",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-id",
        meaning="A server's `myid` file, the `server.N` lines of zoo.cfg and the inventory disagree about its id, or "
        "the ensemble would not accept that id.",
        advice="If `myid` is wrong, write the id that zoo.cfg gives the server's address into that file. If the "
        "inventory is wrong, set the `zookeeper_id` that the message advises. On a clone of another server, empty "
        "ZooKeeper's data directory.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-login",
        meaning="With different `zookeeper.credentials`, or without the passwords of the data that a `reset` has kept, "
        "Mesos and Marathon could not change their data.",
        advice="Keep the credentials, or get the passwords with `state import`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-members",
        "zookeeper-standalone",
        "zookeeper-unfinished",
        meaning="So many servers would change at once that the last changes could be lost.",
        advice="Run `bootstrap` for [the whole cluster](../hosts.md#grow-and-shrink), without `--limit`, while the "
        "servers that leave can be reached.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-members",
        meaning="One server's `zoo.cfg` names so few of the others that it may have had a leader of its own. Its data "
        "could replace the ensemble's.",
        advice="Set its data aside with the command in the message, then run `bootstrap`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-package",
        meaning="The host's system has no package of ZooKeeper, and the pinned release would replace a server that was "
        "set up by hand.",
        advice="Set `zookeeper.tarball` to the release that it runs, or `--accept` the replacement.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-ports",
        meaning="Restarted one at a time with other ports, the servers would not find each other.",
        advice="`mesosctl stop-cluster`, `bootstrap`, `start-cluster`.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-replaced",
        meaning="None of the servers with the state of Mesos and Marathon would stay.",
        advice="Add new servers before you remove old ones.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-snapshot",
        meaning="A server has a transaction log but no snapshot, so a release after 3.4 would not start.",
        advice="If 3.4 wrote the data, start it and run this again. Otherwise restore the snapshots.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-version",
        meaning="With ZooKeeper 3.5.0 to 3.5.8, 3.6.0 or 3.6.1, a change of members can leave an ensemble that commits "
        "nothing.",
        advice="Upgrade ZooKeeper first. If you accept it, restart the leader after each change.",
    ),
    declare(
        IdKind.REFUSAL,
        "zookeeper-unknown",
        meaning="It is not known whether data would be lost: a server cannot be reached, or a file cannot be read.",
        advice="Repair it, then run it again.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-data",
        "no-quorum",
        meaning="ZooKeeper has lost its data, or most of its servers are empty or cannot be reached.",
    ),
    declare(IdKind.CAUSE, "no-session", meaning="A ZooKeeper server reports a mode, but serves no client."),
    declare(
        IdKind.CAUSE,
        "ensemble",
        meaning="A ZooKeeper server is configured with different members from those in the inventory.",
    ),
)
