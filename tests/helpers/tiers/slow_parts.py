"""The parts of `make test-slow`. Each is a mark of pytest, and `make test-slow PART=names` runs one.

A module belongs to the first part that has a pattern for it. A slow test in any other module stops the collection.
"""

from __future__ import annotations

from fnmatch import fnmatch

FEATURES = {
    "apps": (
        "cluster/test_marathon",
        "cluster/test_releases",
        "cluster/test_shares",
        "cluster/test_shop",
        "integration/test_cli_apply",
        "integration/test_cli_exec",
        "integration/test_cli_restart",
        "integration/test_dev_docker",
        "integration/test_drain",
        "integration/test_first_mistakes",
        "integration/test_image_pruning",
        "integration/test_image_pulls",
        "integration/test_jobs_failover",
        "integration/test_readme",
        "integration/test_registry_login",
        "integration/test_releases_across_versions",
    ),
    "volumes": (
        "cluster/test_database",
        "cluster/test_etcd",
        "cluster/test_moving_volumes",
        "cluster/test_one_database",
        "cluster/test_small_disk",
        "cluster/test_upgraded_shop*",
        "cluster/test_volume_backup",
        "integration/test_busy_backup",
        "integration/test_full_disks",
        "integration/test_local_copy",
        "integration/test_restore_apps",
        "integration/test_transport_streams",
        "integration/test_volume_transfer",
    ),
    "ingress": (
        "cluster/test_ingress*",
        "integration/test_acme",
        "integration/test_cli_release",
        "integration/test_ingress",
        "integration/test_startup_check",
    ),
    "names": ("cluster/test_names", "cluster/test_network_managers", "integration/test_name*"),
    "traffic": ("cluster/test_traffic",),
    "networks": (
        "cluster/test_entries",
        "cluster/test_readers",
        "cluster/test_firewall",
        "cluster/test_port_filter",
        "cluster/test_networks",
        "cluster/test_host_network",
        "cluster/test_proxy_interception",
        "cluster/test_proxy_table",
    ),
    "health": ("cluster/test_monitoring", "cluster/test_verify", "integration/test_cli_cluster"),
    "advice": ("cluster/test_advice",),
    "hosts_change": (
        "cluster/test_dependents",
        "cluster/test_editions",
        "cluster/test_docker_in_use",
        "cluster/test_docker_settings",
        "cluster/test_hosts_differ",
        "cluster/test_mistaken_edits",
        "cluster/test_other_owners",
        "cluster/test_patch*",
        "cluster/test_upgraded_settings",
        "integration/test_resources",
    ),
    "security": (
        "cluster/test_absence",
        "cluster/test_company_certificates",
        "cluster/test_expired_certificates",
        "cluster/test_framework_page",
        "cluster/test_site_accounts",
        "cluster/test_team*",
        "cluster/test_upgrades_secured",
        "integration/test_accounts_keys",
        "integration/test_hardened_ssh",
        "integration/test_secure*",
        "integration/test_transport",
        "integration/test_transport_logins",
        "integration/test_tunnel",
    ),
    "ensemble": ("cluster/test_zookeeper_*",),
    "faults": (
        "cluster/test_faults",
        "cluster/test_killed",
        "cluster/test_mesos",
        "cluster/test_runtime_faults",
        "integration/test_agent_recovery",
        "integration/test_docker_away",
    ),
}
"""What only the slow tier shows of a feature. Run a part when you change its subject."""

MATRICES = {
    "chain": ("cluster/test_chain", "cluster/test_vagrant"),
    "sites": ("cluster/test_sites",),
    "ansible": ("cluster/test_molecule", "cluster/test_roles*"),
    "rhel": ("cluster/test*_rhel", "integration/test_offline_dnf", "integration/test_openssh_with_openssl"),
    "systems": (
        "cluster/test_clusterd",
        "cluster/test_control_machines",
        "cluster/test_debian13",
        "cluster/test_images",
        "cluster/test_offline",
        "cluster/test_other_hosts",
    ),
    "versions": ("integration/test_dependency_versions", "integration/test_zookeeper_lines", "versions/*"),
    "apache": (
        "cluster/test_apache",
        "integration/test_native_driver",
    ),
    "clusterd": ("machines/test_clusterd",),
    "kernels": ("machines/*",),
    "tooling": ("bench/*", "integration/test_lab", "integration/test_slow_run"),
    "simulations": ("unit/*",),
}
"""What the other tiers show too, on other systems, with other versions or with more cases."""

KINDS = {"feature": FEATURES, "matrix": MATRICES}
MARKS = (*KINDS, *FEATURES, *MATRICES)


def marks_of(module: str) -> tuple[str, ...]:
    """The kind and the part of a module such as `cluster/test_names`, or nothing if it has no part."""
    for kind, parts in KINDS.items():
        for part, patterns in parts.items():
            if any(fnmatch(module, pattern) for pattern in patterns):
                return kind, part
    return ()
