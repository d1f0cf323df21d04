"""Descriptions of the fields that occur in several places of apps, pods and jobs.

The paths are relative to the enclosing object, and `place_below` completes them. The example comes from that place too.
"""

from mesosctl.apps.definitions.reference.description import Field

SECONDS = "seconds"
MEGABYTES = "MB"
CORES = "CPU cores"

SECRET_SOURCE = Field(
    "*.source",
    "The name under which you stored the value with `mesosctl secret set`. A secret named `shop/db-password` can be "
    "used only in the group `/shop` and below it.",
)
SECRET_VARIABLE = Field(
    "*.secret",
    "Gives the variable the value of a secret. Write the name of an entry of this definition's `secrets`.",
)

DOWNLOAD = (
    Field("uri", "An http, https or ftp URL, or the absolute path of a file on the agent."),
    Field("extract", "Whether to unpack the file if its name shows a tar, zip or gzip archive.", default="true"),
    Field("executable", "Whether to make the file executable. An executable file is not unpacked.", default="false"),
    Field(
        "cache",
        "Whether the agent keeps a copy for later tasks. Use it only for a URL whose content never changes.",
        default="false",
    ),
    Field("destPath", "The file's path in the sandbox.", if_omitted="the last part of the URL"),
)

GRACE_DEFAULT = "`3`, or with a persistent volume the inventory's `tasks.volume_grace_period` (60 by default)"
FORCE_PULL_MEANING = (
    "Whether to pull the image before every start, even if the agent has it. Use it for a tag that moves, such as "
    "`stable`."
)
PRIVILEGED_MEANING = (
    "Whether the container gets all capabilities and the host's devices, as with `docker run --privileged`."
)
DOCKER_PARAMETERS_MEANING = (
    "Further options of `docker run`, such as `shm-size`, `workdir` or `cap-add`. The task fails to start with an "
    "unknown option, or with one that controls the container's life: `restart`, `rm`, `detach` and `name`."
)
DOCKER_PARAMETER = (
    Field("key", "The option's long name, without the dashes."),
    Field("value", "The option's value."),
)

NETWORK_MODE = Field(
    "mode",
    "`host` shares the agent's network. `container/bridge` gives the container a network of its own behind Docker's "
    "bridge, as `docker run` does. `container` joins the Docker network `name`, which must exist on the agents.",
    default="container",
)
NETWORK_NAME = Field(
    "name",
    "The network's name. Only the mode `container` has one.",
    if_omitted="Marathon's `--default_network_name`; without that flag, the mode `container` needs a name",
)
NETWORK_LABELS = Field("labels", "Names and values that Mesos passes on to a network plugin.")

PORT_NAME = Field(
    "name",
    "A name of lower-case letters, digits and dashes. The port named `http` is also in the variable `$PORT_HTTP`, and "
    "a readiness check refers to it by this name.",
)
PORT_PROTOCOL = Field("protocol", "Whether the port is for TCP, UDP or both.", default="tcp")
PORT_LABELS = Field(
    "labels",
    'Names and values for service discovery. With `VIP_0: "/shop/db:5432"`, other tasks reach a healthy instance at '
    "the fixed address `shopdb.marathon.l4lb.thisdcos.directory:5432`.",
)
PORT_NETWORKS = Field(
    "networkNames",
    "The network that the host port leads to. It is needed only with several networks of the mode `container`.",
)
SERVICE_PORT_MEANING = (
    "The port at which the ingress hosts offer the app, whichever agents it runs on. With 0, Marathon chooses one."
)
PORT_MAPPING = (
    Field(
        "containerPort",
        "The port at which the program listens inside the container. With 0, it is the same as the host port, which "
        "the program finds in `$PORT0`.",
        default="0",
    ),
    Field(
        "hostPort",
        "The port on the agent. With 0, each instance gets a free one. A fixed port must be one that the agent "
        "offers, usually 31000 to 32000, and allows only one instance on each agent.",
        if_omitted="`0` with the mode `container/bridge`, and no host port with the mode `container`",
    ),
    Field("servicePort", SERVICE_PORT_MEANING, default="0"),
    PORT_NAME,
    PORT_PROTOCOL,
    PORT_LABELS,
)

HEALTH_TIMES = (
    Field(
        "gracePeriodSeconds",
        "How long a new task may take to start. Failures do not count until this time is over or the check has passed "
        "once. It is like `start_period` in Compose.",
        unit=SECONDS,
        default="300",
    ),
    Field("intervalSeconds", "The time between two checks.", unit=SECONDS, default="60"),
    Field("timeoutSeconds", "A check fails if it takes longer than this.", unit=SECONDS, default="20"),
    Field(
        "maxConsecutiveFailures",
        "After this many failures in a row, the task is killed and replaced. With 0, it is only shown as unhealthy.",
        default="3",
    ),
)
HOST_HEADER = Field(
    "host",
    "The `Host` header of the request, for a program that answers only to its public name. The request still goes to "
    "the task.",
    if_omitted="the task's address",
)
SHELL_LINE = Field("shell", "A command line, which `/bin/sh -c` runs.")
ARGUMENT_LIST_MEANING = "A program and its arguments, which are run without a shell. Use it instead of `shell`."
COMMAND_MEANING = "The command, as either `shell` or `argv`."

RESOURCE_LIMITS_MEANING = (
    "Upper limits that are higher than what is reserved. The task can use the difference while its agent has spare "
    "capacity. Without an image, they need the inventory's `tasks.enforce_cpus` and `tasks.enforce_mem`."
)
RESOURCE_LIMITS = (
    Field(
        "cpus",
        "The most CPU time that the task may use. It must be at least the reserved `cpus`.",
        unit=CORES,
        if_omitted="no limit, unless the agent has the flag `--cgroups_enable_cfs`",
    ),
    Field(
        "mem",
        "The task is killed if it uses more memory than this. It must be at least the reserved `mem`.",
        unit=MEGABYTES,
        if_omitted="the reserved `mem`",
    ),
)
DISK_MEANING = (
    "The disk space that is reserved for the files in the sandbox. It is a limit only on agents with the isolator "
    "`disk/du` and the flag `--enforce_container_disk_quota`."
)
GPUS_MEANING = (
    "The number of GPUs to reserve. Declare an agent's GPUs in the inventory, as in `resources: {gpus: 2}`. The "
    "bundled agent counts GPUs but does not isolate them, and the task cannot have an image."
)

PERSISTENT_MEANING = (
    "Makes the volume persistent: a directory on one agent that survives restarts and updates, like a named volume in "
    "Compose. Each instance gets its own, and from then on always runs on that agent. The data is not replicated."
)
PERSISTENT_SIZE = Field("size", "The disk space to reserve. You can raise it later, but not lower it.", unit=MEGABYTES)
DISK_TYPE_MEANING = (
    "The kind of disk that holds the volume. `root` is the agent's work directory. `path` is a further disk that "
    "volumes share, and `mount` is a further disk that one volume gets whole. The inventory declares such disks."
)
DISK_CHOICE = (
    Field("maxSize", "The size of the largest `mount` disk to take.", unit=MEGABYTES, if_omitted="no limit"),
    Field(
        "constraints",
        "Chooses a `path` or `mount` disk by where it is mounted. Each rule is `[path, LIKE, REGEX]` or "
        "`[path, UNLIKE, REGEX]`.",
    ),
)

UPGRADE_MEANING = (
    "How an update or a restart replaces the running instances. By default, all new instances start next to the old "
    "ones, and an old one is stopped only when a new one is healthy. If you leave this field out and the old "
    "instances leave no room, Marathon stops one of them first, but never the last. If you write it, Marathon keeps "
    "to it strictly. The example replaces a quarter of the instances at a time, and needs no spare room."
)
UPGRADE = (
    Field(
        "minimumHealthCapacity",
        "The share of the instances that must stay healthy during an update, from 0 to 1. The number is rounded up. "
        "With 0, all old instances may stop before a new one starts.",
        default="1",
        if_omitted="`0.5` with a persistent volume, if the whole strategy is left out",
    ),
    Field(
        "maximumOverCapacity",
        "The share of additional instances that may run during an update, from 0 to 1. The number is rounded down, "
        "but one is allowed if no old instance may stop. With a persistent volume, it must be 0.",
        default="1",
        if_omitted="`0` with a persistent volume, if the whole strategy is left out",
    ),
)
UNREACHABLE_MEANING = (
    "What happens to an instance when the cluster loses contact with its agent. The task may still be running there. "
    "By default, it is replaced at once. With `disabled`, Marathon waits for the agent, so no second copy starts."
)
UNREACHABLE = (
    Field("inactiveAfterSeconds", "How long to wait before a replacement starts.", unit=SECONDS, default="0"),
    Field(
        "expungeAfterSeconds",
        "How long to wait before the old task is given up, so that it is killed if its agent returns. It must be at "
        "least `inactiveAfterSeconds`. If both are 0, the task is given up when its replacement is ready.",
        unit=SECONDS,
        default="0",
    ),
)
KILL_SELECTION_MEANING = (
    "Whether the newest or the oldest instances are stopped first when you scale down. Instances that are not running "
    "or not healthy are stopped before either."
)
GRACE_MEANING = (
    "How long a task has to exit after SIGTERM, before it gets SIGKILL. It is like `stop_grace_period` in Compose."
)
BACKOFF_MEANING = "How long Marathon waits before it restarts a task that has failed."
BACKOFF_FACTOR_MEANING = (
    "Each further failure multiplies the wait by this factor, which must be at least 1. Instances that fail together "
    "count once. The wait starts over once a task has run for a minute, or has exited with 0 after ten seconds."
)
LONGEST_BACKOFF_MEANING = "The longest wait between two restarts. Marathon never gives up."
ROLES_MEANING = (
    "Which of an agent's resources may be used: `*` for unreserved resources, and Marathon's Mesos role for those that "
    "are reserved for it."
)
ROLES_IF_OMITTED = "both, unless Marathon's `--default_accepted_resource_roles` says otherwise"
COMMAND_USER = (
    "the inventory's `hardening.task_user`, or the group's own account with `hardening.group_users`; without these, "
    "the user that Marathon runs as"
)
