"""Describes each field of an app, and of a group of apps. The topics that most people need come first."""

from dataclasses import replace

from mesosctl.apps.definitions.reference import common
from mesosctl.apps.definitions.reference.common import CORES, MEGABYTES, SECONDS
from mesosctl.apps.definitions.reference.description import Field, Topic, place_below

_RUNNING = Topic(
    "Run a command or an image",
    introduction="An app needs an `id`, and at least one of `cmd`, `args` and an image.",
    fields=(
        Field(
            "id",
            "The app's name. Slashes put it into groups, like folders: `/shop/web` is the app `web` in the group "
            "`/shop`. Each part has lower-case letters, digits, dashes and dots.",
            example="id: /shop/web",
        ),
        Field(
            "cmd",
            "The command line, which `/bin/sh -c` runs. It must stay in the foreground, because Marathon restarts it "
            "whenever it exits. Without an image, it runs directly on the agent, in an empty sandbox: bring your "
            "files with `fetch`. With an image, it replaces both the image's `ENTRYPOINT` and its `CMD`.",
            if_omitted="`args`, or else the image's own command",
            example="cmd: python3 -m http.server $PORT0",
        ),
        Field(
            "args",
            "The command as a list of words, instead of `cmd`. No shell is involved, so `$VARIABLES` are not "
            "expanded. With an image, the words are passed to its `ENTRYPOINT`, like `command` in Compose. Without "
            "an image, the first word is the program.",
            example='args: [sleep, "3600"]',
        ),
        Field(
            "container",
            "The app's image, volumes and port mappings. An app without an image needs it only for volumes.",
            if_omitted="the command runs directly on the agent",
            example="""
                container:
                  type: DOCKER
                  docker: {image: "nginx:1.27"}
            """,
        ),
        Field(
            "container.type",
            "`DOCKER` runs the image as `docker run` would, as the image's user. `MESOS` is for an app without an "
            "image. With `MESOS` and an image, the image still runs in Docker, but as the app's user on the host, "
            "and without `parameters` and `privileged`.",
            if_omitted="`DOCKER` if there is a `docker`, otherwise `MESOS`",
        ),
        Field("container.docker", "The Docker image, and the options of its container."),
        Field(
            "container.docker.image",
            "The image, as for `docker pull`. Each agent pulls it itself, so build and push it first. Credentials "
            "for a private registry go into the inventory's `docker.logins`.",
        ),
        Field(
            "instances",
            "How many copies of the app to keep running, like `replicas` in Compose. With 0, the app is stopped but "
            "stays defined.",
            default="1",
            if_omitted="`mesosctl app apply` keeps the current number of an existing app",
            example="instances: 3",
        ),
        Field(
            "cpus",
            "The CPU that is reserved for each instance, even while it is idle. An instance starts only on an agent "
            "that has this much unreserved, so with the default, only two fit on a host with two cores. Set 0.1 for "
            "a small service. It is not a limit: a task may use more while the host has time to spare.",
            unit=CORES,
            default="1",
            example="cpus: 0.1",
        ),
        Field(
            "mem",
            "The memory that is reserved for each instance. Write a plain number, not `256M`. It is also a limit: a "
            "task that uses more is killed and restarted. Docker always enforces the limit. Without an image, it "
            "needs the inventory's `tasks.enforce_mem`, and `mesosctl dev` does not enforce it.",
            unit=MEGABYTES,
            default="128",
            example="mem: 256",
        ),
        Field(
            "fetch",
            "Files that the agent downloads into the sandbox before each start. This is how your code reaches an app "
            "that has no image. A container finds the files in the directory `$MESOS_SANDBOX`.",
            example="""
                fetch:
                  - {uri: "https://files.example.com/shop-1.4.tar.gz", extract: true, cache: true}
                  - {uri: "https://files.example.com/tool-linux-amd64", destPath: tool, executable: true}
            """,
        ),
        *place_below("fetch", common.DOWNLOAD),
    ),
)

_SETTINGS = Topic(
    "Pass settings and passwords",
    introduction="A password takes three steps: store it with `mesosctl secret set shop/db-password`, list it in "
    "`secrets`, and use that entry in `env` or in a volume. [Secrets](../secrets.md) has the details.",
    fields=(
        Field(
            "env",
            "Environment variables, like `environment` in Compose. A value is text or `{secret: NAME}`, and "
            "`$VARIABLES` in it are not expanded. Each task also gets `HOST` (its agent), `PORT0`, `PORT1` and so on "
            "(its ports on the agent), `MARATHON_APP_ID`, `MESOS_TASK_ID` and `MESOS_SANDBOX`.",
            example="""
                env:
                  LOG_LEVEL: info
                  WORKERS: "4"
            """,
        ),
        Field(
            "secrets",
            "The stored secrets that the app uses, each under a short name that you choose. `env` and "
            "`container.volumes` refer to that short name. The value itself never appears in the definition.",
            example="""
                secrets:
                  password: {source: shop/db-password}
                env:
                  DB_PASSWORD: {secret: password}
            """,
        ),
        *place_below("secrets", [common.SECRET_SOURCE]),
        *place_below("env", [common.SECRET_VARIABLE]),
    ),
)

_PORTS = Topic(
    "Accept connections",
    introduction="Instances run on any agent, so each gets a free port of its agent instead of a fixed one. For a "
    "command, use `portDefinitions` and listen on `$PORT0`. For an image with a fixed port, use "
    "`container.portMappings`. Browsers then reach the app through the [ingress](../ingress.md), and other apps "
    "through a [VIP](../names.md), which is a fixed name and port. `mesosctl dev` has neither; there, "
    "`mesosctl app show ID` prints the address of each instance.",
    fields=(
        Field(
            "portDefinitions",
            "The ports of an app on the host's network. Each instance gets a free port for each item, and finds the "
            "numbers in `$PORT0`, `$PORT1` and so on. The program must listen there, on 0.0.0.0. Write `[]` for a "
            "worker that needs no port.",
            default="[{name: default}]",
            if_omitted="so an app on the host's network gets one port without asking",
            example="""
                cmd: python3 -m http.server $PORT0
                portDefinitions:
                  - {name: http, port: 0, protocol: tcp, labels: {VIP_0: "/shop/web:80"}}
            """,
        ),
        Field(
            "portDefinitions.port",
            f"{common.SERVICE_PORT_MEANING} It is not the port that the program listens on, unless you set "
            "`requirePorts`.",
            default="0",
        ),
        *place_below("portDefinitions", [common.PORT_NAME, common.PORT_PROTOCOL, common.PORT_LABELS]),
        Field(
            "container.portMappings",
            "Connects ports of the agent to ports in the container, like `ports` in Compose. It needs a network other "
            "than the host's, as in the example.",
            default="[{name: default}]",
            if_omitted="none on the host's network",
            example="""
                networks: [{mode: container/bridge}]
                container:
                  docker: {image: "nginx:1.27"}
                  portMappings:
                    - containerPort: 80
                      hostPort: 0
                      servicePort: 10080
                      name: http
                      protocol: tcp
                      labels: {VIP_0: "/shop/web:80"}
            """,
        ),
        *place_below("container.portMappings", common.PORT_MAPPING),
        Field(
            "networks",
            "The network that the tasks use. Unlike in Compose, the default is the host's network, even for an image, "
            "and apps do not find each other by their plain names. Any other network needs an image. If an image has "
            "`portMappings` and no network, `mesosctl app` adds `container/bridge`, but the HTTP API does not.",
            default="[{mode: host}]",
            example="""
                networks: [{mode: container/bridge}]
                container:
                  docker: {image: "nginx:1.27"}
            """,
        ),
        *place_below("networks", [common.NETWORK_MODE]),
        Field(
            "labels",
            "Names and values for your own use, and for the ingress. `HAPROXY_GROUP: external` makes the app public. "
            "`HAPROXY_0_VHOST` is the host name at which the ingress serves the app's first port, by HTTP and HTTPS. "
            "`HAPROXY_0_REDIRECT_TO_HTTPS` sends browsers to HTTPS. Tasks see each label as the variable "
            "`MARATHON_APP_LABEL_NAME`.",
            example="""
                labels:
                  HAPROXY_GROUP: external
                  HAPROXY_0_VHOST: shop.apps.example.com
                  HAPROXY_0_REDIRECT_TO_HTTPS: "true"
            """,
        ),
    ),
)

_HEALTH = Topic(
    "Check that it works",
    introduction="Give every app that has a port a health check. Without one, a release only waits until the new "
    "tasks have opened their ports and stay up, so it may stop the old instances before the new ones answer.",
    fields=(
        Field(
            "healthChecks",
            "Checks that run for as long as a task does, like `healthcheck` in Compose. A task gets traffic only "
            "while it is healthy, an update waits for it to become healthy, and a task that keeps failing is replaced.",
            example="""
                healthChecks:
                  - protocol: HTTP
                    path: /health
                    portIndex: 0
                    gracePeriodSeconds: 60
                    intervalSeconds: 10
                    timeoutSeconds: 5
                    maxConsecutiveFailures: 3
            """,
        ),
        Field(
            "healthChecks.protocol",
            "Whether to check with an HTTP request, a TCP connection or a command. "
            "`HTTP` and `HTTPS` pass with a status from 200 to 399, and `TCP` passes if the port accepts "
            "a connection. Marathon sends these three over the network. `MESOS_HTTP`, `MESOS_HTTPS` and `MESOS_TCP` "
            "are the same checks, but the task's own agent sends them, which scales better. `COMMAND` runs a command "
            "in the task. An app can have only one check that is `COMMAND` or begins with `MESOS_`.",
            default="HTTP",
        ),
        Field("healthChecks.path", "The path that an HTTP check requests.", if_omitted="`/`"),
        Field(
            "healthChecks.portIndex",
            "Which of the app's ports to check: 0 is the first of `portDefinitions` or `container.portMappings`.",
            default="0",
        ),
        *place_below("healthChecks", common.HEALTH_TIMES),
        Field(
            "healthChecks.command",
            "The command of a check with the protocol `COMMAND`. Use it for a worker or a database.",
            example="""
                healthChecks:
                  - protocol: COMMAND
                    command: {value: pg_isready --host 127.0.0.1}
                    delaySeconds: 2
                    intervalSeconds: 10
            """,
        ),
        Field(
            "healthChecks.command.value",
            "A command line, which a shell runs in the task's container. The check passes if it exits with 0.",
        ),
        Field(
            "healthChecks.delaySeconds",
            "The wait before the first check, for `COMMAND` and the `MESOS_` protocols. The other protocols ignore "
            "it, and begin within 5 seconds.",
            unit=SECONDS,
            default="15",
        ),
        replace(
            common.HOST_HEADER,
            path="healthChecks.host",
            example="healthChecks: [{path: /health, host: shop.example.com}]",
        ),
        Field(
            "readinessChecks",
            "An HTTP check that a new task must pass once, before it gets traffic and before an update continues. Use "
            "it for a program that is healthy long before it is ready, such as one that fills a cache. It never kills "
            "a task. An app can have one.",
            example="""
                portDefinitions: [{name: http}]
                readinessChecks:
                  - name: warmed-up
                    protocol: HTTP
                    portName: http
                    path: /ready
                    host: shop.example.com
                    intervalSeconds: 5
                    timeoutSeconds: 2
                    httpStatusCodesForReady: [200, 204]
                    preserveLastResponse: true
            """,
        ),
        Field("readinessChecks.portName", "The `name` of the app's port to check.", default="http-api"),
        Field("readinessChecks.path", "The path to request.", default="/"),
        Field("readinessChecks.protocol", "Whether the request uses TLS.", default="HTTP"),
        *place_below("readinessChecks", [common.HOST_HEADER]),
        Field("readinessChecks.intervalSeconds", "The time between two attempts.", unit=SECONDS, default="30"),
        Field(
            "readinessChecks.timeoutSeconds",
            "An attempt fails if it takes longer than this. It must be less than `intervalSeconds`.",
            unit=SECONDS,
            default="10",
        ),
        Field("readinessChecks.httpStatusCodesForReady", "The statuses that mean ready.", default="[200]"),
        Field("readinessChecks.name", "The check's name in Marathon's API.", default="readinessCheck"),
        Field(
            "readinessChecks.preserveLastResponse",
            "Whether Marathon's API shows the last response with the check's result.",
            default="false",
        ),
    ),
)

_DATA = Topic(
    "Keep data",
    introduction="Every start of a task begins with an empty sandbox and a new container, so data that must last "
    "belongs in a volume. [Persistent volumes](../volumes.md) explains how to enlarge, move and back up one.",
    fields=(
        Field(
            "container.volumes",
            "Directories and files to mount into the task, like `volumes` in Compose. Each item has a `containerPath` "
            "and one source: `persistent`, `hostPath` or `secret`.",
            example="""
                container:
                  docker: {image: "postgres:16"}
                  volumes:
                    - {containerPath: /var/lib/postgresql/data, mode: RW, persistent: {size: 1024}}
                    - {containerPath: /etc/ssl/certs, mode: RO, hostPath: /etc/ssl/certs}
            """,
        ),
        Field(
            "container.volumes.containerPath",
            "Where the task sees the volume. With an image, write an absolute path in the container. Without one, "
            "write a name in the sandbox, such as `data`.",
        ),
        Field(
            "container.volumes.mode",
            "`RW` lets the task write, and `RO` does not. A persistent volume must be `RW`.",
            default="RW",
        ),
        Field("container.volumes.persistent", common.PERSISTENT_MEANING),
        *place_below("container.volumes.persistent", [common.PERSISTENT_SIZE]),
        Field(
            "container.volumes.hostPath",
            "A directory or file of the agent to mount, like a bind mount in Compose. The app is not tied to that "
            "agent, so the path should exist on all of them. A relative path is in the sandbox, and can be the "
            "`containerPath` of a persistent volume.",
        ),
        Field(
            "container.volumes.secret",
            "Provides a secret as a read-only file at `containerPath`. Write the name of an entry of `secrets`.",
            example="""
                secrets:
                  settings: {source: shop/app.ini}
                container:
                  volumes: [{containerPath: conf/app.ini, secret: settings}]
            """,
        ),
    ),
)

_UPDATES = Topic(
    "Update and restart",
    introduction="Marathon restarts every task that exits, even with the status 0. For a command that should finish, "
    "use a [job](#jobs).",
    fields=(
        Field(
            "upgradeStrategy",
            common.UPGRADE_MEANING,
            example="""
                instances: 4
                upgradeStrategy: {minimumHealthCapacity: 0.75, maximumOverCapacity: 0}
            """,
        ),
        *place_below("upgradeStrategy", common.UPGRADE),
        Field(
            "dependencies",
            "The ids of apps or groups that must be running and healthy before this app is started or updated, like "
            "`depends_on` in Compose. It orders only the apps that one command deploys together. An id without a "
            "leading slash is relative to the app's group.",
            example="dependencies: [/shop/db]",
        ),
        Field(
            "taskKillGracePeriodSeconds",
            common.GRACE_MEANING,
            unit=SECONDS,
            if_omitted=common.GRACE_DEFAULT,
            example="taskKillGracePeriodSeconds: 30",
        ),
        Field(
            "backoffSeconds",
            common.BACKOFF_MEANING,
            unit=SECONDS,
            default="1",
            example="""
                backoffSeconds: 5
                backoffFactor: 2
                maxLaunchDelaySeconds: 60
            """,
        ),
        Field("backoffFactor", common.BACKOFF_FACTOR_MEANING, default="1.15"),
        Field("maxLaunchDelaySeconds", common.LONGEST_BACKOFF_MEANING, unit=SECONDS, default="3600"),
        Field(
            "killSelection",
            common.KILL_SELECTION_MEANING,
            default="YOUNGEST_FIRST",
            example="killSelection: OLDEST_FIRST",
        ),
    ),
)

_PLACEMENT = Topic(
    "Choose the hosts",
    fields=(
        Field(
            "constraints",
            "Rules for the agents that may run the app. Each rule is `[FIELD, OPERATOR]` or `[FIELD, OPERATOR, "
            "VALUE]`. The field is `hostname`, `@zone`, `@region` or an attribute of the agent. `GROUP_BY` spreads the "
            "instances evenly over the field's values, and its optional value says how many different ones there "
            "are. `UNIQUE` allows one instance for each value, and `MAX_PER` allows the given number. `IS` requires "
            "the given value. `LIKE` and `UNLIKE` require or exclude the values that a regular expression matches in "
            "full. `CLUSTER` keeps all instances at one value.",
            if_omitted="any agent with enough room, except those in another region than the masters",
            example="""
                constraints:
                  - [hostname, GROUP_BY]
                  - [rack, LIKE, "r1|r2"]
            """,
        ),
        Field(
            "unreachableStrategy",
            common.UNREACHABLE_MEANING,
            default="{inactiveAfterSeconds: 0, expungeAfterSeconds: 0}",
            if_omitted="`disabled` with a persistent volume, and for a new app with the label "
            '`MARATHON_SINGLE_INSTANCE_APP: "true"`',
            example="unreachableStrategy: {inactiveAfterSeconds: 300, expungeAfterSeconds: 600}",
        ),
        *place_below("unreachableStrategy", common.UNREACHABLE),
    ),
)

_TUNING = Topic(
    "Set users, limits and Docker options",
    fields=(
        Field(
            "user",
            "The Unix user that the task runs as. It must exist on the agent, or in the image for the type `DOCKER`.",
            if_omitted=f"for the type `DOCKER`, the image's `USER`; otherwise {common.COMMAND_USER}",
            example="user: nobody",
        ),
        Field(
            "resourceLimits",
            common.RESOURCE_LIMITS_MEANING,
            example="""
                cpus: 0.5
                mem: 256
                resourceLimits: {cpus: 2, mem: 512}
            """,
        ),
        *place_below("resourceLimits", common.RESOURCE_LIMITS),
        Field("disk", common.DISK_MEANING, unit=MEGABYTES, default="0", example="disk: 500"),
        Field("gpus", common.GPUS_MEANING, default="0", example="gpus: 1"),
        Field(
            "container.docker.forcePullImage",
            common.FORCE_PULL_MEANING,
            default="false",
            example="""
                container:
                  docker: {image: "nginx:latest", forcePullImage: true, privileged: false}
            """,
        ),
        Field("container.docker.privileged", common.PRIVILEGED_MEANING, default="false"),
        Field(
            "container.docker.parameters",
            common.DOCKER_PARAMETERS_MEANING,
            example="""
                container:
                  docker:
                    image: "postgres:16"
                    parameters: [{key: shm-size, value: 256m}]
            """,
        ),
        *place_below("container.docker.parameters", common.DOCKER_PARAMETER),
        Field(
            "tty",
            "Whether the container of an image gets a terminal, as with `docker run --tty`.",
            if_omitted="`false`",
            example="tty: true",
        ),
    ),
)

_RARE = Topic(
    "Rarely needed fields",
    fields=(
        Field(
            "requirePorts",
            "Whether each `port` of `portDefinitions` is also the port on the agent. The app then runs only on agents "
            "that offer those ports, usually 31000 to 32000, and at most once on each. It applies only to the host's "
            "network.",
            default="false",
            example="""
                requirePorts: true
                portDefinitions: [{port: 31080}]
            """,
        ),
        replace(
            common.NETWORK_NAME,
            path="networks.name",
            example="""
                networks: [{mode: container, name: backend, labels: {team: shop}}]
                container:
                  docker: {image: "nginx:1.27"}
                  portMappings: [{containerPort: 80, hostPort: 0, networkNames: [backend]}]
            """,
        ),
        *place_below("networks", [common.NETWORK_LABELS]),
        *place_below("container.portMappings", [common.PORT_NETWORKS]),
        Field(
            "healthChecks.port",
            "A fixed port number to check, instead of `portIndex`. Marathon connects to it from outside the task, and "
            "the `MESOS_` protocols connect from inside the task's network.",
            example="""
                healthChecks:
                  - {protocol: HTTP, port: 31080, ignoreHttp1xx: true}
                  - {protocol: MESOS_TCP, port: 31081, ipProtocol: IPv6}
            """,
        ),
        Field(
            "healthChecks.ignoreHttp1xx",
            "Whether an `HTTP` or `HTTPS` check disregards a status from 100 to 199, instead of failing.",
            default="false",
        ),
        Field(
            "healthChecks.ipProtocol",
            "Whether a check with a `MESOS_` protocol connects to the loopback address of IPv4 or of IPv6.",
            default="IPv4",
        ),
        Field(
            "container.volumes.persistent.type",
            common.DISK_TYPE_MEANING,
            default="root",
            example="""
                container:
                  volumes:
                    - containerPath: data
                      persistent: {type: mount, size: 50000, maxSize: 200000, constraints: [[path, LIKE, "/mnt/ssd.*"]]}
            """,
        ),
        *place_below("container.volumes.persistent", common.DISK_CHOICE),
        Field(
            "acceptedResourceRoles",
            common.ROLES_MEANING,
            if_omitted=common.ROLES_IF_OMITTED,
            example='acceptedResourceRoles: ["*"]',
        ),
        Field(
            "executor",
            "The path of a Mesos executor of your own, which is started with the app's command as its arguments.",
            if_omitted="the built-in executor, which is also called `//cmd`",
            example="executor: /opt/shop/executor",
        ),
        Field(
            "check",
            "A check whose result is only reported in the task's status, for your own tools to read. A failure has no "
            "effect, so you probably want `healthChecks`. It has exactly one of `http`, `tcp` and `exec`.",
            example="""
                check:
                  http: {portIndex: 0, path: /status, scheme: HTTP}
                  delaySeconds: 5
                  intervalSeconds: 30
                  timeoutSeconds: 5
            """,
        ),
        Field("check.delaySeconds", "The wait before the first check.", unit=SECONDS, default="15"),
        Field("check.intervalSeconds", "The time between two checks.", unit=SECONDS, default="60"),
        Field("check.timeoutSeconds", "A check is given up after this time.", unit=SECONDS, default="20"),
        Field("check.http", "Sends an HTTP request, and reports the status."),
        Field("check.http.portIndex", "Which of the app's ports to use; 0 is the first.", default="0"),
        Field("check.http.path", "The path to request.", if_omitted="`/`"),
        Field("check.http.scheme", "Only `HTTP` is supported.", default="HTTP"),
        Field("check.http.port", "A fixed port number, instead of `portIndex`.", example="check: {http: {port: 8080}}"),
        Field(
            "check.tcp",
            "Opens a TCP connection, and reports whether that worked.",
            example="check: {tcp: {portIndex: 0}}",
        ),
        Field("check.tcp.portIndex", "Which of the app's ports to use; 0 is the first.", default="0"),
        Field("check.tcp.port", "A fixed port number, instead of `portIndex`.", example="check: {tcp: {port: 5432}}"),
        Field(
            "check.exec",
            "Runs a command in the task, and reports its exit status.",
            example="check: {exec: {command: {shell: test -f ready}}}",
        ),
        Field("check.exec.command", common.COMMAND_MEANING),
        *place_below("check.exec.command", [common.SHELL_LINE]),
        Field(
            "check.exec.command.argv",
            common.ARGUMENT_LIST_MEANING,
            example="check: {exec: {command: {argv: [test, -f, ready]}}}",
        ),
        Field(
            "version",
            "The time of the app's last change, which Marathon sets. In an update over HTTP that has no other field, "
            "it rolls the app back to that version. `mesosctl app` ignores it in files; use `mesosctl app rollback`.",
            example='version: "2026-03-02T09:58:47.461Z"',
        ),
    ),
)

APP_TOPICS = (_RUNNING, _SETTINGS, _PORTS, _HEALTH, _DATA, _UPDATES, _PLACEMENT, _TUNING, _RARE)

OLDER_APP_FIELDS = Topic(
    "Older forms of an app's fields",
    introduction="Definitions for Marathon 1.4 and earlier still work. Marathon converts these fields, and shows the "
    "result in the current form.",
    fields=(
        Field(
            "uris",
            "An older form of `fetch`, with only the URLs. Zip files and compressed tar files are unpacked.",
            example='uris: ["https://files.example.com/shop-1.4.tar.gz"]',
        ),
        Field("ports", "An older form of `portDefinitions`, with only the `port` of each.", example="ports: [0, 0]"),
        Field(
            "container.docker.network",
            "An older form of `networks`. `HOST` is the mode `host`, `BRIDGE` is `container/bridge`, and `USER` is "
            "`container`. `NONE` is not supported.",
            example="""
                container:
                  docker:
                    image: "nginx:1.27"
                    network: USER
                    portMappings:
                      - containerPort: 80
                        hostPort: 0
                        servicePort: 10080
                        name: http
                        protocol: tcp
                        labels: {VIP_0: "/shop/web:80"}
                        networkNames: [backend]
                ipAddress: {networkName: backend, labels: {team: shop}}
            """,
        ),
        Field("container.docker.portMappings", "An older form of `container.portMappings`."),
        *place_below("container.docker.portMappings", [*common.PORT_MAPPING, common.PORT_NETWORKS]),
        Field("ipAddress", "An older form of `networks`, for one network of the mode `container`."),
        Field("ipAddress.networkName", "An older form of `networks.name`."),
        Field("ipAddress.labels", "An older form of `networks.labels`."),
        Field(
            "ipAddress.discovery",
            "The ports of a container of the type `MESOS` that has an `ipAddress`.",
            example="""
                container: {type: MESOS, docker: {image: "nginx:1.27"}}
                ipAddress:
                  networkName: backend
                  discovery:
                    ports: [{number: 80, name: http, protocol: tcp, labels: {team: shop}}]
            """,
        ),
        Field("ipAddress.discovery.ports", "An older form of `container.portMappings`, without host ports."),
        Field("ipAddress.discovery.ports.number", "The port inside the container.", default="0"),
        *place_below("ipAddress.discovery.ports", [common.PORT_NAME, common.PORT_PROTOCOL, common.PORT_LABELS]),
    ),
)

GROUP_TOPICS = (
    Topic(
        "Fields of a group",
        fields=(
            Field(
                "id",
                "The group's name. The ids of its members may be relative to it.",
                example="""
                    id: /shop
                    dependencies: [/infra]
                    apps:
                      - {id: web, cmd: python3 -m http.server $PORT0, cpus: 0.1}
                    groups:
                      - id: workers
                        apps: [{id: mail, cmd: sleep 3600, cpus: 0.1}]
                    pods: []
                """,
            ),
            Field("apps", "The definitions of the apps that are directly in the group."),
            Field("groups", "The definitions of the groups that are directly in the group."),
            Field(
                "pods",
                "The definitions of the pods that are directly in the group. `mesosctl app` creates them. Over HTTP, "
                "`/v2/groups` refuses new and changed pods, so use `/v2/pods` there.",
            ),
            Field("dependencies", "The ids of apps or groups that are deployed before every app of this group."),
            Field(
                "scaleBy",
                "In an update over HTTP, multiplies the instances of all apps in and below the group, and rounds up. "
                "The update may have no other field but `id`.",
                example="scaleBy: 2",
            ),
            Field(
                "version",
                "The time of the group's last change, which Marathon sets. In an update over HTTP that has no other "
                "field, it rolls the group back to that version. `mesosctl app` ignores it in files.",
                example='version: "2026-03-02T09:58:47.461Z"',
            ),
        ),
    ),
)
