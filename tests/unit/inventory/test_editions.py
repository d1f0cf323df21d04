"""A released edition of the defaults never changes: a newer mesosctl would change running clusters.

If a test here fails, leave it as it is, and put the new default into the next edition.
"""

from mesosctl.inventory.editions import EDITIONS, FIRST

BUNDLED = "only the bundled runtime supports that"
NAMES = (
    BUNDLED,
    "no host runs Marathon",
    "every agent would need Marathon's only password",
    "a host has an address in names.network",
)


def test_the_first_edition_keeps_its_values():
    """The order counts too: the needs of a default see those before it."""
    assert FIRST == 1
    assert [(default.key, default.value) for default in EDITIONS[1]] == [
        ("secure", True),
        ("hardening.admin_credentials", ()),
        ("hardening.protect_zookeeper_root", True),
        ("hardening.restrict_node_key", True),
        ("hardening.task_user", "mesos-task"),
        ("hardening.group_users", True),
        ("hardening.protect_monitoring", True),
        ("hardening.no_new_privileges", True),
        ("hardening.private_directories", True),
        ("hardening.private_images", True),
        ("firewall", "managed"),
        ("volume_retention", "7days"),
        ("tasks.enforce_mem", True),
        ("tasks.log_size", "10MB"),
        ("tasks.image_retention", "7days"),
        ("tasks.process_limit", 4096),
        ("tasks.check_ports", True),
        ("names.enabled", True),
        ("ingress.private_ports", True),
        ("ingress.strict_headers", True),
        ("ingress.strict_paths", True),
        ("ingress.cookie_per_app", True),
        ("marathon.secrets", True),
        ("marathon.flags.mesos_role", "marathon"),
        ("marathon.flags.mesos_authentication_principal", "marathon"),
        ("marathon.flags.enable_features", "task_killing,maintenance_mode"),
    ]


def test_the_first_edition_keeps_its_reasons_to_leave_a_default_out():
    reasons = {default.key: tuple(need.reason for need in default.needs) for default in EDITIONS[1] if default.needs}
    assert reasons == {
        "hardening.protect_zookeeper_root": (BUNDLED,),
        "hardening.group_users": (BUNDLED, "that needs a hardening.task_user of at most 20 characters"),
        "hardening.no_new_privileges": (BUNDLED, "that needs a hardening.task_user"),
        "hardening.private_directories": (BUNDLED,),
        "hardening.private_images": (BUNDLED,),
        "volume_retention": (BUNDLED,),
        "tasks.enforce_mem": (BUNDLED,),
        "tasks.log_size": (BUNDLED,),
        "tasks.image_retention": (BUNDLED,),
        "tasks.process_limit": (BUNDLED,),
        "tasks.check_ports": (BUNDLED,),
        "names.enabled": NAMES,
        "marathon.secrets": ("this distribution gets that only if the inventory sets it",),
        "marathon.flags.mesos_authentication_principal": ("mesos.authentication.marathon sets another principal",),
        "marathon.flags.enable_features": (BUNDLED,),
    }


def test_the_first_edition_keeps_the_defaults_that_depend_on_a_role():
    assert {default.key: default.role for default in EDITIONS[1] if default.role} == {
        "ingress.private_ports": "ingress",
        "ingress.strict_headers": "ingress",
        "ingress.strict_paths": "ingress",
        "ingress.cookie_per_app": "ingress",
    }


def test_the_second_edition_keeps_what_it_adds():
    added = [(default.key, default.value, [need.reason for need in default.needs]) for default in EDITIONS[2]]
    assert added == [
        ("mesos.quick_detection", True, [BUNDLED]),
        ("tasks.enforce_cpus", True, [BUNDLED]),
        ("tasks.limit_swap", True, [BUNDLED]),
        ("docker.live_restore", True, [BUNDLED]),
        ("marathon.flags.enable_features", "task_killing,maintenance_mode", []),
    ]


def test_the_third_edition_keeps_what_it_adds():
    added = [(default.key, default.value, [need.reason for need in default.needs]) for default in EDITIONS[3]]
    assert added == [
        ("tasks.pull_latest", True, [BUNDLED]),
        ("tasks.volume_grace_period", "60secs", [BUNDLED]),
        ("tasks.reserve_server_memory", True, [BUNDLED]),
        ("task_ports.private", True, []),
    ]
