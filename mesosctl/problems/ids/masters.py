"""Declares the ids of problems with the Mesos masters and Marathon.

`mesosctl explain ID` and the manual show these texts. A `REFUSAL` stops an operation before it does harm, and to
"accept it" is to override the refusal with `--accept ID`. A `CAUSE` is a fault that `mesosctl doctor` finds in a
running cluster.

Other words in the texts:

- inventory: the YAML file that declares the cluster. `mesosctl bootstrap` applies it to the hosts.
- role: what a host runs, such as `master` or `marathon`. The id `marathon-role` is an exception: it is about the Mesos
  role for which Marathon reserves resources.
- edition: a numbered set of defaults for the inventory's keys.
- the bundled runtime: mesosctl's own implementation of Mesos.
- the message: the error that is printed with the id.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "framework-authentication",
        meaning="Frameworks without a credential could not reconnect, and their tasks would end.",
        advice="Give every framework a credential first.",
    ),
    declare(
        IdKind.REFUSAL,
        "marathon-principal",
        meaning="Mesos does not let a framework that has run change its principal.",
        advice="Keep the [principal](../access.md#your-own-certificates-and-credentials). With Apache Mesos, run "
        "`bootstrap` for all hosts at once.",
    ),
    declare(
        IdKind.REFUSAL,
        "marathon-removed",
        meaning="No host would run Marathon, and the tasks of its apps would have no owner.",
        advice="Give the role to another host, or keep it until there are no apps.",
    ),
    declare(
        IdKind.REFUSAL,
        "marathon-role",
        meaning="With a new `marathon.flags.mesos_role`, apps could not start again on their persistent volumes. Also "
        "refused if not all agents can be asked for volumes.",
        advice="Keep the role, or save the data of those apps and delete them first.",
    ),
    declare(
        IdKind.REFUSAL,
        "marathon-zk-path",
        meaning="With a new `marathon.zk_path` Marathon would forget every app, and their tasks would keep running "
        "without an owner.",
        advice="Make a [backup](../recovery.md#backup-and-restore) before you edit the inventory, accept the change, "
        "restore the backup.",
    ),
    declare(
        IdKind.REFUSAL,
        "edition-older",
        meaning="The inventory has an earlier edition of the defaults than the cluster, as in an old checkout.",
        advice="Update the inventory. To return to that edition on purpose: `--accept edition-older`.",
    ),
    declare(
        IdKind.REFUSAL,
        "edition-rollback",
        meaning="The edition of the defaults would change during an upgrade, or while one can still be rolled back.",
        advice="Upgrade with the present edition, run `mesosctl upgrade --finalize`, and then change it.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-distribution",
        meaning="The bundled runtime and Apache Mesos do not read each other's data: all tasks, the registry and "
        "Marathon's apps would be lost.",
        advice="Run the apps on a second cluster, then shut this one down.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-foreign",
        meaning="The unit, configuration, directory or running server of a master, an agent or Marathon [is not "
        "mesosctl's](#what-belongs-to-mesosctl).",
        advice="Accept it to [take it over](../migrating.md#take-over-a-cluster); tasks and data are kept.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-master-left",
        meaning="A master of Apache Mesos was deleted from the inventory, and nothing would stop it.",
        advice="Put its host back without the role, run `bootstrap`, then delete it.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-quorum-from-one",
        "mesos-quorum-step",
        "mesos-quorum-to-one",
        meaning="A change of the masters of Apache Mesos could corrupt or empty their replicated log.",
        advice="Follow the steps in the message.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-registry",
        meaning="With a new `mesos.zk_path`, or `work_dir` of Apache's masters, quotas, weights, maintenance "
        "schedules, and which agents were drained or are gone would be forgotten.",
        advice="Keep it, or move the replicated log by hand, one master at a time.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-unread",
        "mesos-unseen",
        meaning="Files or hosts that say where the data are cannot be read or reached.",
        advice="Repair them, then run it again.",
    ),
    declare(
        IdKind.CAUSE,
        "zk-path",
        meaning="A master, agent or Marathon uses a different path in ZooKeeper from the one in the inventory.",
    ),
    declare(IdKind.CAUSE, "no-owner", meaning="A framework has disconnected and left its tasks running."),
)
