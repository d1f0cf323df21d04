"""Lists the flags and isolators of Apache Mesos' agent that mesosctl's agent accepts but ignores, with the reasons.

Because they are accepted, an agent can start with an existing configuration.

`declare_harmless` and `declare_unsupported` take the reason first, which the agent shows in a warning. Flags without a
default follow as strings, and flags with a default as keyword arguments. The form `*("a", "b")` only makes the
formatter keep names on one line.
"""

from __future__ import annotations

from mesosctl.runtime.flags.base import declare_harmless, declare_unsupported
from mesosctl.runtime.flags.mesos import COMMON_IGNORED_FLAGS, NO_MODULES_REASON

_APPC = "only Docker images are run"
_CAPABILITIES = "a process on the host has the capabilities of its user; use a Docker container"
_CNI = "there are no CNI networks; tasks with an image can join networks of the Docker engine"
_CSI = "there are no CSI volumes or resource providers"
_DEVICES = "access to devices is not restricted; use a Docker container"
_ENGINE = "the Docker engine pulls, stores and runs images, and mounts their volumes"
_GPUS = "GPUs are neither detected nor assigned to tasks"
_IPC = "processes on the host share its IPC namespace and /dev/shm; use a Docker container"
_NET_CLS = "packets of containers are not tagged"
_PERF = "performance counters are not sampled"
_PORTS = "a task can listen on ports that it was not given"
_PORT_MAPPING = "processes on the host share its network, without limits or statistics"
_SECCOMP = "system calls of processes on the host are not filtered; use a Docker container"
_XFS = "there are no XFS quotas; use the isolator `disk/du`"

IGNORED_FLAGS = {
    # The ignored flags that the master has too.
    **COMMON_IGNORED_FLAGS,
    **declare_unsupported(NO_MODULES_REASON, "secret_resolver", authenticatee="crammd5", authorizer="local"),
    **declare_unsupported(_APPC, appc_simple_discovery_uri_prefix="http://"),
    **declare_unsupported(_CAPABILITIES, "bounding_capabilities", "effective_capabilities"),
    **declare_unsupported(_CNI, "network_cni_config_dir", "network_cni_plugins_dir"),
    **declare_unsupported(_CSI, "csi_plugin_config_dir", "disk_profile_adaptor", "resource_provider_config_dir"),
    **declare_unsupported(_DEVICES, "allowed_devices"),
    **declare_unsupported(_GPUS, "nvidia_gpu_devices"),
    **declare_unsupported(_IPC, "default_container_shm_size", disallow_sharing_agent_ipc_namespace="false"),
    **declare_unsupported(_NET_CLS, "cgroups_net_cls_primary_handle", "cgroups_net_cls_secondary_handles"),
    **declare_unsupported(_PERF, "perf_events", perf_duration="10secs", perf_interval="1mins"),
    **declare_unsupported(
        _PORTS,
        *("check_agent_port_range_only", "container_ports_isolated_range", "container_ports_watch_interval"),
        "enforce_container_ports",
    ),
    **declare_unsupported(
        _PORT_MAPPING,
        *("egress_burst", "egress_ceil_limit", "egress_flow_classifier_parent", "egress_rate_limit_per_container"),
        *("egress_rate_per_cpu", "egress_unique_flow_per_container", "ephemeral_ports_per_container", "eth0_name"),
        *("ingress_burst", "ingress_ceil_limit", "ingress_isolate_existing_containers"),
        *("ingress_rate_limit_per_container", "ingress_rate_per_cpu", "lo_name", "maximum_egress_rate_limit"),
        *("maximum_ingress_rate_limit", "minimum_egress_rate_limit", "minimum_ingress_rate_limit"),
        *("network_enable_rate_statistics", "network_enable_snmp_statistics"),
        *("network_enable_socket_statistics_details", "network_enable_socket_statistics_summary"),
        *("network_link_speed", "network_rate_statistics_interval", "network_rate_statistics_window"),
    ),
    **declare_unsupported(_SECCOMP, "seccomp_config_dir", "seccomp_profile_name"),
    **declare_unsupported(_XFS, "xfs_kill_containers", "xfs_project_range", "xfs_quota_headroom"),
    **declare_unsupported("an agent always has all of its capabilities", "agent_features"),
    **declare_unsupported("the agent stays in the control groups of its service", "agent_subsystems"),
    **declare_unsupported("`tasks.limit_swap` limits swap instead", cgroups_limit_swap="false"),
    **declare_unsupported(
        "containers use the name servers of the host or of the Docker engine", "default_container_dns"
    ),
    **declare_unsupported("a task without a container runs on the host as it is", "default_container_info"),
    **declare_unsupported("resources without a role are unreserved; write the role in `resources`", default_role="*"),
    **declare_unsupported(
        "a task may ask to share the host's process ids", disallow_sharing_agent_pid_namespace="false"
    ),
    **declare_unsupported(
        "an image without a registry in its name comes from the Docker engine's default registry",
        docker_registry="https://registry-1.docker.io",
    ),
    **declare_unsupported("a task's kill policy sets its grace period", docker_stop_timeout="0ns"),
    **declare_unsupported("the owner of a Docker volume is not changed", docker_volume_chown="false"),
    **declare_unsupported("executors connect over TCP", "domain_socket_location", http_executor_domain_sockets="false"),
    **declare_unsupported("the fetcher does not read from HDFS", "hadoop_home"),
    **declare_unsupported("a missing host path of a volume is not created", "host_path_volume_force_creation"),
    **declare_unsupported("an agent has one address; set `ip`", "ip6", "ip6_discovery_command"),
    **declare_unsupported("resources are never oversubscribed", "qos_controller", "resource_estimator"),
    **declare_unsupported(
        "it prunes the image store of Apache Mesos, not that of the Docker engine", "image_gc_config"
    ),
    **declare_harmless(
        "resources are never oversubscribed",
        oversubscribed_resources_interval="15secs",
        qos_correction_interval_min="0ns",
        revocable_cpu_low_priority="true",
    ),
    **declare_harmless(
        _ENGINE,
        *("image_providers", "image_provisioner_backend"),
        appc_store_dir="/tmp/mesos/store/appc",
        docker_ignore_runtime="false",
        docker_store_dir="/tmp/mesos/store/docker",
        docker_volume_checkpoint_dir="/var/run/mesos/isolators/docker/volume",
    ),
    **declare_harmless(
        "an agent presents its credential when it registers, without a separate exchange",
        authentication_backoff_factor="1secs",
        authentication_timeout_max="1mins",
        authentication_timeout_min="5secs",
    ),
    **declare_harmless("the isolator `cgroups/pids` counts processes", cgroups_cpu_enable_pids_and_tids_count="false"),
    **declare_harmless(
        "a group that is still busy is removed at the agent's next start", cgroups_destroy_timeout="1mins"
    ),
    **declare_harmless("the agent calls the engine at `docker_socket`, without the client", docker="docker"),
    **declare_harmless("the executors are built in", "docker_mesos_image", launcher_dir="/usr/local/libexec/mesos"),
    **declare_harmless("executors reconnect by themselves", "executor_reregistration_retry_interval"),
    **declare_harmless(
        "nested sandboxes are removed with their executor's", gc_non_executor_container_sandboxes="false"
    ),
    **declare_harmless("the command executor always uses the HTTP API", http_command_executor="false"),
    **declare_harmless(
        "the agent tracks processes in a control group if it can, and as their subreaper otherwise", launcher="posix"
    ),
    **declare_harmless(
        "it only concerns CNI networks", network_cni_metrics="true", network_cni_root_dir_persist="false"
    ),
    **declare_harmless(
        "the agent's unit lets tasks outlive it (KillMode=process)",
        systemd_enable_support="true",
        systemd_runtime_directory="/run/systemd/system",
    ),
    **declare_harmless("access control lists let several users share a volume", "volume_gid_range"),
}

IGNORED_ISOLATORS = {
    **declare_unsupported(_APPC, "appc/runtime"),
    **declare_unsupported(_CAPABILITIES, "linux/capabilities"),
    **declare_unsupported(_CNI, "network/cni"),
    **declare_unsupported(_CSI, "volume/csi"),
    **declare_unsupported(_DEVICES, "cgroups/devices", "linux/devices"),
    **declare_unsupported(_GPUS, "gpu/nvidia"),
    **declare_unsupported(_IPC, "namespaces/ipc"),
    **declare_unsupported(_NET_CLS, "cgroups/net_cls", "cgroups/net_prio"),
    **declare_unsupported(_PERF, "cgroups/perf_event"),
    **declare_unsupported(_PORTS, "network/ports"),
    **declare_unsupported(_PORT_MAPPING, "network/port_mapping"),
    **declare_unsupported(_SECCOMP, "linux/seccomp"),
    **declare_unsupported(_XFS, "disk/xfs"),
    **declare_unsupported("a process on the host can gain privileges through setuid programs", "linux/nnp"),
    **declare_unsupported("statistics of block devices are not collected", "cgroups/blkio"),
    **declare_unsupported("an image cannot be mounted as a volume", "volume/image"),
    **declare_unsupported("the agent runs on Linux only", "windows/cpu", "windows/mem"),
    **declare_harmless(_ENGINE, "docker/runtime", "docker/volume"),
    **declare_harmless("it sets no limit in Apache Mesos either", "cgroups/cpuset", "cgroups/hugetlb"),
    **declare_harmless("volumes of the host are mounted without it", "filesystem/shared"),
}
"""The values in the `isolation` flag that have no effect."""
