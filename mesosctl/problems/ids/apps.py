"""Declares the ids of problems with apps, pods, jobs and their volumes.

`mesosctl explain ID` and the manual show these texts. A `REFUSAL` stops an operation before it does harm. A `MISTAKE`
is a probable error in a valid definition. To "accept" either is to override it with `--accept ID`. A `CAUSE` is
something that `mesosctl doctor` finds in a running cluster. "The message" is the error that is printed with the id.

Other words in the texts:

- secrets: values that Marathon stores for apps.
- names: the cluster's DNS names for apps. A VIP is a virtual IP address that balances among an app's tasks.
- ingress: the HAProxy that serves apps to outside clients, under host names and service ports.
- drained: an agent whose tasks were moved away, and that gets no new ones.
- given up: a volume that was abandoned because its host left the cluster.
- fill: to replace the contents of a volume.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "lost-secrets",
        "lost-names",
        "lost-urls",
        meaning="Secrets, names, the ingress, or one of its groups or service ports would be turned off under the "
        "[apps and jobs that use them](../bootstrap.md#apps-that-depend-on-an-operation).",
        advice="Keep the setting, or change those definitions first.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-host",
        meaning="A host would lose the role `agent`, and the constraints of an app or a job allow no other.",
        advice="Keep the role, or change those constraints first.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-owner",
        meaning="New tasks would run as another account, which may be unable to write to their `hostPath`.",
        advice="Set `user` in those definitions, or change the files' owner.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-field",
        meaning="A field is misspelt, misplaced, or one of Compose or Kubernetes, such as `replicas`.",
        advice="Use the field that the message names.",
    ),
    declare(
        IdKind.MISTAKE,
        "dropped-field",
        meaning="A field has no effect where it stands, such as `portMappings` on the host's network.",
        advice="Add what the message names.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-label",
        meaning="A label for the ingress or a VIP is misspelt, misplaced, or for a port that the app lacks.",
        advice="Correct it. Ports count from 0.",
    ),
    declare(
        IdKind.MISTAKE,
        "not-served",
        meaning="A host name, port or VIP would not be served, because of a wrong value or an unknown group.",
        advice="Correct it. Accept it if another load balancer serves the app.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-volume",
        meaning="A relative `hostPath` names nothing, or nothing mounts a persistent volume. Data would be lost at the "
        "next restart.",
        advice="Give the persistent volume the absolute path of the data.",
    ),
    declare(
        IdKind.MISTAKE,
        "unknown-reference",
        meaning="A dependency is misspelt, or `$PORT1` or `${NAME}` refers to nothing.",
        advice="Correct it. Nothing is substituted in `env` or in an image's name.",
    ),
    declare(
        IdKind.MISTAKE,
        "split-data",
        meaning="A new, empty volume would be behind a VIP that serves another app's data, as after a change of `id`.",
        advice="Keep the id, or choose another VIP. Accept it for a member that gets its data from the others.",
    ),
    declare(
        IdKind.MISTAKE,
        "waiting-data",
        meaning="A new app or pod may start on another agent than the one where `volume restore` has left data for it. "
        "It would get an empty volume.",
        advice="Let its constraints allow that agent, and give the volume the name that the message shows. A Marathon "
        "before 0.6, or Apache's, needs a constraint on `hostname`: remove it once the app has started.",
    ),
    declare(
        IdKind.CAUSE,
        "drained-volume",
        meaning="An app is waiting for its volume, and the agent that holds it is drained.",
    ),
    declare(
        IdKind.CAUSE,
        "drained",
        meaning="An app cannot be placed because an agent is drained. If all apps fit, a drained agent is listed, but "
        "is not a problem.",
    ),
    declare(
        IdKind.CAUSE,
        "lost-volume",
        meaning="An app is waiting for a volume on a host that is not an agent of the inventory.",
    ),
    declare(
        IdKind.CAUSE,
        "one-host",
        meaning="A warning, which does not change the exit code: all instances of an app or a pod run on one host, "
        "although another has room and meets its constraints.",
    ),
    declare(IdKind.CAUSE, "missing-volume", meaning="An app is waiting for a volume that its agent does not offer."),
    declare(
        IdKind.CAUSE,
        "orphaned-volume",
        meaning="Marathon has a new framework id, and cannot use a volume that it reserved before. The data are "
        "intact: export and import them. It is only a warning if no instance waits for the volume.",
    ),
    declare(
        IdKind.CAUSE,
        "started-empty",
        meaning="A warning: the volume of an app was given up with its host, and the app got an empty one. It ends "
        "when the app is restored, or after a week.",
        advice="`mesosctl restore FILE --app ID --replace-volume`, or `mesosctl volume import`.",
    ),
    declare(IdKind.CAUSE, "secrets-off", meaning="An app is waiting for a secret, and secrets are turned off."),
    declare(IdKind.CAUSE, "held", meaning="An instance is held stopped while a command reads or fills its volume."),
    declare(
        IdKind.CAUSE, "full", meaning="An app is waiting, and other tasks fill all agents that are large enough for it."
    ),
    declare(
        IdKind.CAUSE,
        "apps-stuck",
        meaning="An app cannot run or is not served, for another reason that is not its own fault.",
    ),
)
