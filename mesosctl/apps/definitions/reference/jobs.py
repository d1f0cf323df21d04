"""Describes each field of a job. The topics that most people need come first."""

from mesosctl.apps.definitions.reference import common
from mesosctl.apps.definitions.reference.common import CORES, MEGABYTES, SECONDS
from mesosctl.apps.definitions.reference.description import Field, Topic, place_below

_RUNNING = Topic(
    "Say what a job runs",
    fields=(
        Field(
            "id",
            "The job's name, of lower-case letters, digits and dashes. Dots put it into groups: `shop.report` is in "
            "the group `/shop`, and may use that group's secrets.",
            example="""
                id: shop.report
                description: Counts yesterday's orders.
                labels: {team: shop}
            """,
        ),
        Field("description", "A note for people about what the job does."),
        Field("labels", "Names and values for your own use."),
        Field(
            "run",
            "What the job runs, and with which resources. Unlike in an app, the command and its settings are not at "
            "the top level, but in this field. It needs `cpus`, `mem`, and at least one of `cmd`, `args` and an image.",
            example="""
                run:
                  cmd: ./count-orders
                  cpus: 0.1
                  mem: 128
                  docker: {image: "registry.example.com/shop:1.4"}
            """,
        ),
        Field(
            "run.cmd",
            "The command line, which `/bin/sh -c` runs. The run succeeds if it exits with 0. Without an image, it "
            "runs directly on an agent, in an empty sandbox. With an image, it replaces both the image's `ENTRYPOINT` "
            "and its `CMD`.",
            if_omitted="`args`, or else the image's own command",
        ),
        Field("run.cpus", "The CPU that is reserved while the job runs. It must be at least 0.01.", unit=CORES),
        Field(
            "run.mem",
            "The memory that is reserved while the job runs. It must be at least 32, and is a limit as for an app.",
            unit=MEGABYTES,
        ),
        Field(
            "run.docker",
            "The Docker image to run, like an app's `container.docker`.",
            if_omitted="the command runs directly on the agent",
        ),
        Field("run.docker.image", "The image, as for `docker pull`."),
        Field(
            "run.args",
            "The command as a list of words, instead of `cmd`. No shell is involved. With an image, the words are "
            "passed to its `ENTRYPOINT`. Without one, the first word is the program.",
            example="""
                run:
                  args: [df, -h]
            """,
        ),
        Field(
            "run.artifacts",
            "Files that the agent downloads into the sandbox before each run, like an app's `fetch`.",
            example="""
                run:
                  artifacts:
                    - {uri: "https://files.example.com/shop-1.4.tar.gz", extract: true, cache: true}
                    - {uri: "https://files.example.com/tool-linux-amd64", destPath: tool, executable: true}
            """,
        ),
        *place_below("run.artifacts", common.DOWNLOAD),
    ),
)

_SCHEDULE = Topic(
    "Run a job on a schedule",
    fields=(
        Field(
            "schedules",
            "When the job runs by itself. It is a list, but may have only one item.",
            if_omitted="the job runs only when you type `mesosctl job run ID`",
            example="""
                schedules:
                  - id: nightly
                    cron: "30 2 * * *"
                    timezone: Europe/Berlin
                    concurrencyPolicy: FORBID
                    startingDeadlineSeconds: 3600
                    enabled: true
            """,
        ),
        Field("schedules.id", "A name for the schedule, of lower-case letters, digits and dashes."),
        Field(
            "schedules.cron",
            "The times, as in a crontab: minute, hour, day of the month, month and day of the week. `@hourly`, "
            "`@daily`, `@weekly`, `@monthly` and `@yearly` work too. In YAML, put the value in quotes.",
        ),
        Field("schedules.timezone", "The time zone of `cron`, by its name in the tz database.", default="UTC"),
        Field(
            "schedules.concurrencyPolicy",
            "What happens if an earlier run is still active at the planned time. `ALLOW` starts another run, and "
            "`FORBID` skips this one. It does not apply to `mesosctl job run`.",
            default="ALLOW",
        ),
        Field(
            "schedules.startingDeadlineSeconds",
            "A run is skipped if it could not start within this time after it was due, for example because the "
            "cluster was down or full.",
            unit=SECONDS,
            default="900",
        ),
        Field("schedules.enabled", "Set it to `false` to pause the schedule.", default="true"),
    ),
)

_SETTINGS = Topic(
    "Give a job settings, passwords and files",
    fields=(
        Field(
            "run.env",
            "Environment variables. A value is text or `{secret: NAME}`. Each task also gets `METRONOME_JOB_ID` and "
            "`METRONOME_JOB_RUN_ID`.",
            example="""
                run:
                  env:
                    LOG_LEVEL: info
                    DB_PASSWORD: {secret: password}
                  secrets:
                    password: {source: shop/db-password}
            """,
        ),
        *place_below("run.env", [common.SECRET_VARIABLE]),
        Field(
            "run.secrets",
            "The stored secrets that the job uses, each under a short name that you choose. `env` and `volumes` refer "
            "to that short name.",
        ),
        *place_below("run.secrets", [common.SECRET_SOURCE]),
        Field(
            "run.volumes",
            "Directories of the agent, and secrets as files. A job cannot have a persistent volume.",
            example="""
                run:
                  docker: {image: "postgres:16"}
                  volumes:
                    - {containerPath: /dumps, hostPath: /srv/dumps, mode: RW}
                    - {containerPath: /etc/shop/app.ini, secret: settings}
                  secrets:
                    settings: {source: shop/app.ini}
            """,
        ),
        Field(
            "run.volumes.containerPath",
            "Where the task sees the volume: an absolute path with an image, and a path in the sandbox without one.",
        ),
        Field(
            "run.volumes.hostPath",
            "A directory or file of the agent to mount. Each run may get another agent, unless you set `placement`.",
        ),
        Field("run.volumes.mode", "`RW` lets the task write, and `RO` does not.", if_omitted="`RW`"),
        Field(
            "run.volumes.secret",
            "Provides a secret as a read-only file, instead of `hostPath`. Write the name of an entry of `secrets`.",
        ),
    ),
)

_FAILURES = Topic(
    "Limit a job's time, and retry it",
    fields=(
        Field(
            "run.timeoutSeconds",
            "A run that has not finished after this time is stopped, and fails. Waiting for an agent and all retries "
            "count towards it. It also ends a run whose agent is unreachable, although the command may still be "
            "running there. A changed value applies to active runs too.",
            unit=SECONDS,
            if_omitted="no limit",
            example="""
                run:
                  timeoutSeconds: 3600
            """,
        ),
        Field(
            "run.restart",
            "Whether a run tries again after its command has failed.",
            example="""
                run:
                  restart: {policy: ON_FAILURE, activeDeadlineSeconds: 1800}
            """,
        ),
        Field(
            "run.restart.policy",
            "With `NEVER`, the run fails with its command. With `ON_FAILURE`, the command is started again after 2 "
            "seconds, and that wait doubles up to 300 seconds.",
            default="NEVER",
        ),
        Field(
            "run.restart.activeDeadlineSeconds",
            "No further attempt starts once the run is this old. Unlike `timeoutSeconds`, it does not stop a running "
            "command.",
            unit=SECONDS,
            if_omitted="no limit",
        ),
        Field(
            "run.maxLaunchDelay",
            "A run fails if it has waited this long for an agent with enough room, or for a secret.",
            unit=SECONDS,
            default="3600",
            example="""
                run:
                  maxLaunchDelay: 600
                  taskKillGracePeriodSeconds: 30
            """,
        ),
        Field("run.taskKillGracePeriodSeconds", common.GRACE_MEANING, unit=SECONDS, if_omitted="`3`"),
    ),
)

_RARE = Topic(
    "Choose where and how a job runs",
    fields=(
        Field(
            "run.placement",
            "Which agents may run the job.",
            if_omitted="any agent with enough room",
            example="""
                run:
                  placement:
                    constraints: [{attribute: hostname, operator: IS, value: a1}]
            """,
        ),
        Field("run.placement.constraints", "Rules that the agent must all meet."),
        Field("run.placement.constraints.attribute", "`hostname`, `@zone`, `@region` or an attribute of the agent."),
        Field(
            "run.placement.constraints.operator",
            "`IS` and `EQ` both require exactly the `value`. `LIKE` and `UNLIKE` require or exclude what the regular "
            "expression in `value` matches in full.",
        ),
        Field("run.placement.constraints.value", "The text or regular expression. Every operator needs it."),
        Field(
            "run.user",
            "The Unix user that the command runs as.",
            if_omitted=f"with `docker`, the image's `USER`; otherwise {common.COMMAND_USER}",
            example="""
                run:
                  user: nobody
                  disk: 500
                  gpus: 1
            """,
        ),
        Field("run.disk", common.DISK_MEANING, unit=MEGABYTES, default="0"),
        Field("run.gpus", common.GPUS_MEANING, default="0"),
        Field(
            "run.networks",
            "The network that the task uses. Any other than the host's needs an image.",
            if_omitted="the host's network",
            example="""
                run:
                  docker: {image: "postgres:16"}
                  networks: [{mode: container, name: backend, labels: {team: shop}}]
            """,
        ),
        *place_below("run.networks", [common.NETWORK_MODE, common.NETWORK_NAME, common.NETWORK_LABELS]),
        Field(
            "run.docker.forcePullImage",
            common.FORCE_PULL_MEANING,
            default="false",
            example="""
                run:
                  docker: {image: "postgres:latest", forcePullImage: true, privileged: false}
            """,
        ),
        Field("run.docker.privileged", common.PRIVILEGED_MEANING, default="false"),
        Field(
            "run.docker.parameters",
            common.DOCKER_PARAMETERS_MEANING,
            example="""
                run:
                  docker:
                    image: "postgres:16"
                    parameters: [{key: shm-size, value: 256m}]
            """,
        ),
        *place_below("run.docker.parameters", common.DOCKER_PARAMETER),
        Field(
            "run.ucr",
            "An image that runs as in an app with the container type `MESOS`, instead of `docker`. It exists for jobs "
            "that come from DC/OS.",
            example="""
                run:
                  ucr:
                    image: {id: "postgres:16", kind: docker, forcePull: true}
                    privileged: false
            """,
        ),
        Field("run.ucr.image", "The image to run."),
        Field("run.ucr.image.id", "The image's name, as for `docker pull`."),
        Field("run.ucr.image.kind", "The image's format. `appc` works only on Apache Mesos.", default="docker"),
        Field("run.ucr.image.forcePull", "Whether to pull the image before every run.", default="false"),
        Field(
            "run.ucr.privileged",
            "Whether the container is privileged. The bundled agent refuses `true` here; use `docker` instead.",
            default="false",
        ),
    ),
)

JOB_TOPICS = (_RUNNING, _SCHEDULE, _SETTINGS, _FAILURES, _RARE)
