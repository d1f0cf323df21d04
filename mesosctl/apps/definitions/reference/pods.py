"""Describes each field of a pod. The topics that most people need come first."""

from mesosctl.apps.definitions.reference import common
from mesosctl.apps.definitions.reference.common import CORES, MEGABYTES, SECONDS
from mesosctl.apps.definitions.reference.description import Field, Topic, place_below

_CONTAINERS = Topic(
    "Say what a pod runs",
    fields=(
        Field("id", "The pod's name. It has the same form as an app's id.", example="id: /shop/site"),
        Field(
            "containers",
            "The programs that start together on one agent. If one fails, all of them are restarted. With the bundled "
            "agent, they are processes on the host and cannot have images.",
            example="""
                containers:
                  - name: web
                    exec: {command: {shell: python3 -m http.server $ENDPOINT_HTTP}}
                    resources: {cpus: 0.1, mem: 64, disk: 100, gpus: 0}
                    endpoints: [{name: http, hostPort: 0, protocol: [tcp], labels: {VIP_0: "/shop/site:80"}}]
                  - name: clock
                    exec: {command: {argv: [sleep, "3600"]}}
                    resources: {cpus: 0.1, mem: 32}
            """,
        ),
        Field("containers.name", "A name of lower-case letters, digits and dashes that is unique in the pod."),
        Field("containers.exec", "What the container runs. Only a container with an image may leave it out."),
        Field("containers.exec.command", common.COMMAND_MEANING),
        *place_below("containers.exec.command", [common.SHELL_LINE]),
        Field("containers.exec.command.argv", common.ARGUMENT_LIST_MEANING),
        Field("containers.resources", "What is reserved for the container in each instance."),
        Field("containers.resources.cpus", "The CPU that is reserved, even while idle.", unit=CORES, default="1"),
        Field(
            "containers.resources.mem",
            "The memory that is reserved. The containers share the sum as their limit, unless one of them has "
            "`resourceLimits`.",
            unit=MEGABYTES,
            default="128",
        ),
        Field("containers.resources.disk", common.DISK_MEANING, unit=MEGABYTES, default="0"),
        Field("containers.resources.gpus", common.GPUS_MEANING, default="0"),
        Field("containers.endpoints", "The ports at which the container listens."),
        Field(
            "containers.endpoints.name",
            "A name that is unique in the pod. All containers find the port named `http` in `$ENDPOINT_HTTP`.",
        ),
        Field(
            "containers.endpoints.hostPort",
            "The port on the agent. With 0, each instance gets a free one. It is required on the host's network.",
        ),
        Field("containers.endpoints.protocol", "The port's protocols: `tcp`, `udp` or both.", default="[tcp]"),
        *place_below("containers.endpoints", [common.PORT_LABELS]),
        Field("scaling", "How many copies of the pod run.", example="scaling: {kind: fixed, instances: 2}"),
        Field("scaling.instances", "The number of copies. Each has all the containers.", default="1"),
        Field("scaling.kind", "How the number is chosen. There is only this one way.", default="fixed"),
        Field(
            "containers.artifacts",
            "Files that the agent downloads into the container's sandbox before each start, like an app's `fetch`.",
            example="""
                containers:
                  - name: web
                    exec: {command: {shell: ./server}}
                    artifacts:
                      - {uri: "https://files.example.com/shop-1.4.tar.gz", extract: true, cache: true}
                      - {uri: "https://files.example.com/tool-linux-amd64", destPath: tool, executable: true}
            """,
        ),
        *place_below("containers.artifacts", common.DOWNLOAD),
    ),
)

_SETTINGS = Topic(
    "Give a pod settings, passwords and volumes",
    fields=(
        Field(
            "environment",
            "Environment variables for all containers, like an app's `env`. A value is text or `{secret: NAME}`.",
            example="""
                environment:
                  LOG_LEVEL: info
                  DB_PASSWORD: {secret: password}
                secrets:
                  password: {source: shop/db-password}
                  token: {source: shop/api-token}
                containers:
                  - name: web
                    exec: {command: {shell: ./server}}
                    environment: {API_TOKEN: {secret: token}}
            """,
        ),
        *place_below("environment", [common.SECRET_VARIABLE]),
        Field("secrets", "The stored secrets that the pod uses, each under a short name that you choose."),
        *place_below("secrets", [common.SECRET_SOURCE]),
        Field("containers.environment", "Environment variables for one container. They override the pod's."),
        *place_below("containers.environment", [common.SECRET_VARIABLE]),
        Field(
            "volumes",
            "Directories and files that the containers can mount. A volume with only a name is an empty directory "
            "that the containers share, and that is not kept for the instance's replacement.",
            example="""
                volumes:
                  - {name: scratch}
                  - {name: data, persistent: {size: 1024}}
                  - {name: certs, host: /etc/ssl/certs}
                  - {name: settings, secret: ini}
                secrets:
                  ini: {source: shop/app.ini}
                containers:
                  - name: web
                    exec: {command: {shell: ./server}}
                    volumeMounts:
                      - {name: scratch, mountPath: tmp}
                      - {name: data, mountPath: data}
                      - {name: certs, mountPath: certs, readOnly: true}
                      - {name: settings, mountPath: app.ini}
            """,
        ),
        Field("volumes.name", "A name of lower-case letters, digits and dashes, by which containers mount the volume."),
        Field("volumes.persistent", common.PERSISTENT_MEANING),
        *place_below("volumes.persistent", [common.PERSISTENT_SIZE]),
        Field("volumes.host", "The path of a directory or file on the agent."),
        Field("volumes.secret", "Provides a secret as a read-only file. Write the name of an entry of `secrets`."),
        Field("containers.volumeMounts", "The pod's volumes that this container sees."),
        Field("containers.volumeMounts.name", "The name of an item of `volumes`."),
        Field("containers.volumeMounts.mountPath", "Where the container sees the volume, as a path in its sandbox."),
        Field("containers.volumeMounts.readOnly", "Whether to mount the volume read-only.", if_omitted="`false`"),
        Field(
            "user",
            "The Unix user that the containers run as. It must exist on the agent.",
            if_omitted=common.COMMAND_USER,
            example="""
                user: nobody
                labels: {team: shop}
                containers:
                  - name: web
                    exec: {command: {shell: ./server}}
                    user: www-data
                    labels: {tier: front}
            """,
        ),
        Field("containers.user", "The Unix user of one container.", if_omitted="the pod's `user`"),
        Field("labels", "Names and values for your own use. The ingress does not serve pods."),
        Field("containers.labels", "Labels of one container. They override the pod's."),
    ),
)

_HEALTH = Topic(
    "Check that a pod works",
    fields=(
        Field(
            "containers.healthCheck",
            "A check that the agent runs for as long as the container does. It has exactly one of `http`, `tcp` and "
            "`exec`. An instance is healthy if all its checks pass.",
            example="""
                containers:
                  - name: web
                    exec: {command: {shell: python3 -m http.server $ENDPOINT_HTTP}}
                    endpoints: [{name: http, hostPort: 0}]
                    healthCheck:
                      http: {endpoint: http, path: /health, scheme: HTTP, host: shop.example.com}
                      delaySeconds: 2
                      gracePeriodSeconds: 60
                      intervalSeconds: 10
                      timeoutSeconds: 5
                      maxConsecutiveFailures: 3
            """,
        ),
        Field("containers.healthCheck.http", "Sends a request, and passes with a status from 200 to 399."),
        Field("containers.healthCheck.http.endpoint", "The name of the container's endpoint to check."),
        Field("containers.healthCheck.http.path", "The path to request.", if_omitted="`/`"),
        Field("containers.healthCheck.http.scheme", "Whether the request uses TLS.", if_omitted="`HTTP`"),
        *place_below("containers.healthCheck.http", [common.HOST_HEADER]),
        Field("containers.healthCheck.delaySeconds", "The wait before the first check.", unit=SECONDS, default="15"),
        *place_below("containers.healthCheck", common.HEALTH_TIMES),
        Field(
            "containers.healthCheck.tcp",
            "Passes if a port accepts a connection.",
            example="""
                containers:
                  - name: cache
                    exec: {command: {shell: redis-server --port $ENDPOINT_REDIS}}
                    endpoints: [{name: redis, hostPort: 0}]
                    healthCheck: {tcp: {endpoint: redis}}
            """,
        ),
        Field("containers.healthCheck.tcp.endpoint", "The name of the container's endpoint to check."),
        Field(
            "containers.healthCheck.exec",
            "Runs a command in the container, and passes if it exits with 0.",
            example="""
                containers:
                  - name: mail
                    exec: {command: {shell: ./send-mail}}
                    healthCheck: {exec: {command: {shell: test -f alive}}}
                  - name: thumbnails
                    exec: {command: {shell: ./make-thumbnails}}
                    healthCheck: {exec: {command: {argv: [test, -f, alive]}}}
            """,
        ),
        Field("containers.healthCheck.exec.command", common.COMMAND_MEANING),
        *place_below("containers.healthCheck.exec.command", [common.SHELL_LINE]),
        Field("containers.healthCheck.exec.command.argv", common.ARGUMENT_LIST_MEANING),
    ),
)

_SCHEDULING = Topic(
    "Place, update and restart a pod",
    fields=(
        Field(
            "scheduling",
            "Where the instances run, and how they are restarted and replaced.",
            example="""
                scheduling:
                  placement:
                    constraints: [{fieldName: hostname, operator: MAX_PER, value: "2"}]
                    acceptedResourceRoles: ["*"]
                  upgrade: {minimumHealthCapacity: 0.75, maximumOverCapacity: 0}
                  backoff: {backoff: 5, backoffFactor: 2, maxLaunchDelay: 60}
                  unreachableStrategy: {inactiveAfterSeconds: 300, expungeAfterSeconds: 600}
                  killSelection: OLDEST_FIRST
            """,
        ),
        Field("scheduling.placement", "Which agents may run the pod.", if_omitted="any agent with enough room"),
        Field("scheduling.placement.constraints", "Rules like an app's `constraints`, but written as mappings."),
        Field(
            "scheduling.placement.constraints.fieldName", "`hostname`, `@zone`, `@region` or an attribute of the agent."
        ),
        Field("scheduling.placement.constraints.operator", "The kind of rule, as in an app's `constraints`."),
        Field("scheduling.placement.constraints.value", "The operator's text, number or regular expression."),
        Field("scheduling.placement.acceptedResourceRoles", common.ROLES_MEANING, if_omitted=common.ROLES_IF_OMITTED),
        Field("scheduling.upgrade", common.UPGRADE_MEANING),
        *place_below("scheduling.upgrade", common.UPGRADE),
        Field("scheduling.backoff", "The waits between restarts of an instance that keeps failing."),
        Field("scheduling.backoff.backoff", common.BACKOFF_MEANING, unit=SECONDS, default="1"),
        Field("scheduling.backoff.backoffFactor", common.BACKOFF_FACTOR_MEANING, default="1.15"),
        Field("scheduling.backoff.maxLaunchDelay", common.LONGEST_BACKOFF_MEANING, unit=SECONDS, default="3600"),
        Field(
            "scheduling.unreachableStrategy",
            common.UNREACHABLE_MEANING,
            default="{inactiveAfterSeconds: 0, expungeAfterSeconds: 0}",
            if_omitted="`disabled` with a persistent volume",
        ),
        *place_below("scheduling.unreachableStrategy", common.UNREACHABLE),
        Field("scheduling.killSelection", common.KILL_SELECTION_MEANING, default="YOUNGEST_FIRST"),
        Field(
            "containers.lifecycle",
            "How the container is stopped.",
            example="""
                containers:
                  - name: web
                    exec: {command: {shell: ./server}}
                    lifecycle: {killGracePeriodSeconds: 30}
            """,
        ),
        Field(
            "containers.lifecycle.killGracePeriodSeconds",
            common.GRACE_MEANING,
            unit=SECONDS,
            if_omitted=common.GRACE_DEFAULT,
        ),
    ),
)

_RARE = Topic(
    "Rarely needed fields of a pod",
    fields=(
        Field(
            "containers.resourceLimits",
            common.RESOURCE_LIMITS_MEANING,
            example="""
                containers:
                  - name: web
                    exec: {command: {shell: ./server}}
                    resources: {cpus: 0.5, mem: 256}
                    resourceLimits: {cpus: 2, mem: 512}
            """,
        ),
        *place_below("containers.resourceLimits", common.RESOURCE_LIMITS),
        Field(
            "executorResources",
            "What each instance reserves for its executor, the process that supervises the containers. It is added to "
            "the containers' resources.",
            example="executorResources: {cpus: 0.05, mem: 64, disk: 10}",
        ),
        Field("executorResources.cpus", "The CPU for the executor.", unit=CORES, default="0.1"),
        Field("executorResources.mem", "The memory for the executor.", unit=MEGABYTES, default="32"),
        Field("executorResources.disk", "The disk space for the executor.", unit=MEGABYTES, default="10"),
        Field(
            "volumes.persistent.type",
            common.DISK_TYPE_MEANING,
            default="root",
            example="""
                volumes:
                  - name: data
                    persistent: {type: mount, size: 50000, maxSize: 200000, constraints: [[path, LIKE, "/mnt/ssd.*"]]}
            """,
        ),
        *place_below("volumes.persistent", common.DISK_CHOICE),
        Field(
            "networks",
            "The network that the containers share. Any other than the host's works only on Apache Mesos, as does "
            "this example.",
            default="[{mode: host}]",
            example="""
                networks: [{mode: container, name: backend, labels: {team: shop}}]
                containers:
                  - name: web
                    image: {kind: DOCKER, id: "nginx:1.27"}
                    exec: {command: {argv: [nginx, -g, "daemon off;"]}, overrideEntrypoint: true}
                    endpoints: [{name: http, containerPort: 80, hostPort: 0, networkNames: [backend]}]
            """,
        ),
        Field(
            "networks.mode",
            "`host` shares the agent's network, `container/bridge` uses the agent's bridge, and `container` joins the "
            "network `name`.",
            default="container",
        ),
        *place_below("networks", [common.NETWORK_NAME, common.NETWORK_LABELS]),
        Field(
            "containers.endpoints.containerPort",
            "The port inside the pod's own network. It is required there, and not allowed on the host's network.",
        ),
        *place_below("containers.endpoints", [common.PORT_NETWORKS]),
        Field(
            "containers.exec.overrideEntrypoint",
            "Whether `argv` replaces the image's `ENTRYPOINT`, instead of being passed to it.",
            if_omitted="`false`",
        ),
    ),
)

POD_TOPICS = (_CONTAINERS, _SETTINGS, _HEALTH, _SCHEDULING, _RARE)
