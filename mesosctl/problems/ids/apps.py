"""Declares the ids of problems with apps, pods, jobs and their volumes."""

from mesosctl.problems.ids import IdKind, declare
from mesosctl.shared.lost_data import advise_on_lost_volume

IDS = (
    declare(
        IdKind.REFUSAL,
        "lost-secrets",
        meaning="The change turns off Marathon's secrets, but [some apps or "
        "jobs](../bootstrap.md#apps-that-depend-on-an-operation) use them. Those could not start new tasks.",
        advice="Keep `marathon.secrets: true`, or first remove the secrets from the listed definitions.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-names",
        meaning="The change turns off service discovery, but [some apps or "
        "jobs](../bootstrap.md#apps-that-depend-on-an-operation) use the cluster's DNS names or virtual IP addresses "
        "(VIPs). Their connections to each other would fail.",
        advice="Keep `names.enabled: true`, or first change the listed definitions to use other addresses.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-urls",
        meaning="Clients can no longer reach [some apps](../bootstrap.md#apps-that-depend-on-an-operation) after the "
        "change. The plan refuses to remove their ingress, group, service port or certificate. Requests after the "
        "change find other losses, such as a 403.",
        advice="Keep a host under `ingresses`, and keep the entries under `ingress` that the listed apps need. Or "
        "change those apps first.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-host",
        meaning="The `constraints` of an app or a job would no longer match any agent, so its tasks would have "
        "nowhere to start.",
        advice="Keep the host as an agent, or first change the constraints so that they allow another agent.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-owner",
        meaning="New tasks would run as a different Linux user, who may not be allowed to write to the host "
        "directories that they mount with `hostPath`.",
        advice="Set `user` in the listed definitions to the owner of those directories, or change their owner with "
        "`chown`.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-field",
        meaning="The definition has a field that Marathon does not know and would ignore. It may be misspelt, at the "
        "wrong level, or from Compose or Kubernetes, such as `replicas` for `instances`. The command exits with 64. "
        "For a job it exits with 1.",
        advice="Use the field that the message suggests. `mesosctl explain app` lists all fields. To keep a field for "
        "another program, begin its name with `_`.",
    ),
    declare(
        IdKind.MISTAKE,
        "placeholder",
        meaning="A placeholder would be deployed as literal text: a `${var.NAME}` that has no `--var`, or the `****` "
        "that text output shows for a hidden value. The command exits with 64.",
        advice="Pass `--var NAME=VALUE`, or write the real value.",
    ),
    declare(
        IdKind.MISTAKE,
        "empty-value",
        meaning="YAML reads a value as empty, because it begins with a character such as `#` or `&`. The command exits "
        "with 64.",
        advice='Put the value in quotes. If it is meant to be empty, write `""`.',
    ),
    declare(
        IdKind.MISTAKE,
        "dropped-field",
        meaning="A field is valid, but would have no effect in this definition. For example, `portMappings` does "
        "nothing for an app on the host's network.",
        advice="Add the setting that the message suggests, or delete the field. `mesosctl explain FIELD` shows an "
        "example.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-label",
        meaning="A label for the ingress or for a virtual IP address (VIP) would be ignored. It is misspelt, is in "
        "the wrong place, or refers to a port that the app does not have.",
        advice="Correct the [label](../ingress.md) as the message suggests. Ports are counted from 0, so "
        "`HAPROXY_0_VHOST` belongs to the first port.",
    ),
    declare(
        IdKind.MISTAKE,
        "not-served",
        meaning="The app would run, but clients could not reach it at a host name, port or virtual IP address that it "
        "asks for. A value is invalid, or the app asks for a group that the ingress does not serve.",
        advice="Correct the value that the message shows. If a load balancer of your own serves the app, add "
        "`--accept not-served`.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-volume",
        meaning="The app would not write its data to a persistent volume, and would lose them at its next restart. "
        "Either a relative `hostPath` matches no volume, or a persistent volume is not mounted anywhere.",
        advice="Set the persistent volume's `containerPath` to the absolute path at which the app writes its data, "
        "such as `/var/lib/postgresql/data`.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-reference",
        meaning="The definition refers to something that does not exist: a misspelt app in `dependencies`, or a "
        "variable such as `$PORT1` or `${NAME}`, or a path in `fetch` that begins with `./` or `~/`.",
        advice="Correct the name or path, or define the port or variable. Unlike Compose, Marathon does not substitute "
        "variables in `env` or in the name of an image. Write the value, or `${var.NAME}` and pass `--var`.",
    ),
    declare(
        IdKind.MISTAKE,
        "split-data",
        meaning="An empty volume would share an address with one that has data, so clients would reach sometimes one "
        "and sometimes the other. This happens when you scale a database from one instance to several, or change its "
        "`id` and keep its virtual IP address (VIP).",
        advice="Keep one instance and the old `id`, or choose another VIP. If the new instances are replicas that "
        "copy their data from the others, add `--accept split-data`.",
    ),
    declare(
        IdKind.MISTAKE,
        "unmet-constraint",
        meaning="A new constraint does not allow the hosts that have the app's persistent volumes. Instances stay "
        "with their volumes, so the constraint would not be met.",
        advice="Remove the constraint, or [move the volume](../volumes.md#move-a-volume-to-another-host). If it is "
        "only meant for new instances and later moves, add `--accept unmet-constraint`.",
    ),
    declare(
        IdKind.MISTAKE,
        "uncovered-volume",
        meaning="The running image declares a `VOLUME` at a path where the app mounts nothing. A new container does "
        "not get the data that were written there.",
        advice="[Copy the data to a persistent volume](../volumes.md#add-a-volume-to-a-running-app). If they are only "
        "a cache, list the path in the label `MESOSCTL_DISPOSABLE_VOLUMES`. To discard them once, add "
        "`--accept uncovered-volume`.",
    ),
    declare(
        IdKind.MISTAKE,
        "may-run-twice",
        meaning="The app has `unreachableStrategy: disabled`, and one of its hosts is unreachable. The task may still "
        "be running there, so replacing it could start a second copy.",
        advice="Wait for the host, or switch it off and [remove it](../hosts.md). If you know that it is off, add "
        "`--accept may-run-twice`.",
    ),
    declare(
        IdKind.MISTAKE,
        "waiting-data",
        meaning="`mesosctl volume restore` has left data for this app or pod on one agent, but the definition may not "
        "use them. It would then start with an empty volume.",
        advice="Make sure that its `constraints` allow that agent, and give the volume the name that the message "
        "shows. The original Marathon also needs a constraint on `hostname` until the app has started.",
    ),
    declare(
        IdKind.CAUSE,
        "drained-volume",
        meaning="An app cannot start, because its persistent volume is on an agent that was drained for maintenance. "
        "Volumes do not move with their tasks.",
        advice="When the maintenance is over, run `mesosctl undrain HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "drained",
        meaning="An app fits on no agent while one of the agents is drained. A drained agent accepts no tasks until "
        "you undrain it.",
        advice="When the maintenance is over, run `mesosctl undrain HOST`. Otherwise add an agent, or scale other "
        "apps down.",
    ),
    declare(
        IdKind.CAUSE,
        "lost-volume",
        meaning="An app cannot start, because its persistent volume is on a host that is not an agent in the "
        "inventory.",
        advice="If the host still has the data, add it to `agents` again and run `mesosctl bootstrap`. Otherwise "
        "proceed as for `missing-volume`.",
    ),
    declare(
        IdKind.CAUSE,
        "one-host",
        meaning="All instances of an app or a pod run on one host, although another host would suit them. If that "
        "host fails, they all go down together. This warning does not change the exit code.",
        advice="Run `mesosctl app restart ID`. With Apache Marathon, add the constraint `[hostname, GROUP_BY]` and "
        "apply the app again. Instances with persistent volumes stay where their data are.",
    ),
    declare(
        IdKind.CAUSE,
        "missing-volume",
        meaning="An app cannot start, because the agent that should have its persistent volume no longer reports that "
        "volume.",
        advice=f"First {advise_on_lost_volume('APP', is_given_up=False)}.",
    ),
    declare(
        IdKind.CAUSE,
        "orphaned-volume",
        meaning="Marathon has registered with Mesos under a new id, and cannot use the volumes that it created under "
        "the old one. The data are intact. If no app is waiting for them, this is only a warning.",
        advice="For each app, run `mesosctl app scale ID 0`, `mesosctl volume export ID FILE` and `mesosctl volume "
        "import ID FILE`. Then scale the app up again.",
    ),
    declare(
        IdKind.CAUSE,
        "started-empty",
        meaning="An app's volume was abandoned when its host left the cluster, so the app got an empty one. This "
        "warning disappears when you restore the data, or after a week.",
        advice="To get the data from a backup, run `mesosctl restore FILE --app ID --replace-volume`. For an exported "
        "volume, use `mesosctl volume import`.",
    ),
    declare(
        IdKind.CAUSE,
        "volume-size",
        meaning="A persistent volume holds more than its size, and so uses space that other apps may reserve. "
        "`mesosctl doctor` looks at only 20,000 files on each agent, whereas `mesosctl volume list` measures all.",
        advice="Delete data, or raise `persistent.size` in the app's file and run `mesosctl app apply`.",
    ),
    declare(
        IdKind.CAUSE,
        "backup-overdue",
        meaning="No complete backup was made as recently as `backups.every` demands. Partial backups do not count.",
        advice="Run your [scheduled backup](../recovery.md#back-up-every-night) by hand, and read its messages.",
    ),
    declare(
        IdKind.CAUSE,
        "stale-users",
        meaning="A host has missed a change of the users, so it may accept a removed one.",
        advice="Run `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.CAUSE,
        "secrets-off",
        meaning="An app cannot start, because it needs a secret and the cluster has secrets turned off.",
        advice="Set `marathon.secrets: true` in the inventory, and run `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.CAUSE,
        "held",
        meaning="A mesosctl command, such as `restore`, is keeping an instance stopped while it reads or replaces the "
        "instance's volume. Or the volume was lost with its host, and the instance waits for a restore.",
        advice="Wait for that command to finish. If it was interrupted, run the same command again. For a lost volume, "
        f"{advise_on_lost_volume('APP')}.",
    ),
    declare(
        IdKind.CAUSE,
        "full",
        meaning="An app cannot start, because other tasks have reserved the CPUs, memory or disk space that it needs. "
        "What counts is what the tasks ask for, not what they actually use.",
        advice="Add an agent, scale other apps down with `mesosctl app scale`, or lower `cpus` and `mem` in their "
        "definitions. If `mesosctl framework list` shows that another framework uses too much, give it a `limit` under "
        "`frameworks` in the inventory.",
    ),
    declare(
        IdKind.CAUSE,
        "offers-withheld",
        meaning="An app cannot start, because the master offers Marathon nothing, although agents have free resources.",
        advice="`mesosctl framework list` shows whether another framework holds the offers, and whether Marathon's "
        "role has a limit. If the masters have the flag `whitelist`, list the agents in its file, under the names that "
        "`mesosctl nodes` shows.",
    ),
    declare(
        IdKind.CAUSE,
        "apps-stuck",
        meaning="An app cannot start or cannot be reached. The cause seems to be in the cluster and not in the app, "
        "but `doctor` could not identify it.",
        advice="Run `mesosctl app show ID` to see what the app is waiting for.",
    ),
)
