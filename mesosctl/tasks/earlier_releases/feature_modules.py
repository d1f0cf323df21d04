"""Releases up to 0.5.0 carry no list of their features. `rollback` recognizes each by a module that came with it.

These are paths in those releases, whatever the modules are called today. The table is closed: a new feature needs only
a line in `mesosctl/shared/features.txt`.
"""

FEATURE_MODULES = {
    "trash": "runtime/agent/trash.py",
    "task_limits": "runtime/agent/image_pruning.py",
    "fields": "shared/marathon_model/field_table.py",
    "jobs": "shared/marathon_model/job.py",
    "ingress": "runtime/ingress/controller.py",
    "names": "runtime/names/controller.py",
    "alerts": "runtime/marathon/api/alert_metrics.py",
    "users": "shared/logins.py",
    "limits": "shared/limits.py",
    "serving": "runtime/marathon/core/serving.py",
    "container_proxy": "runtime/agent/container_proxy.py",
    "ingress_policy": "runtime/ingress/proofs.py",
    "hostnames": "runtime/marathon/core/resident_containers.py",
    "moves": "shared/marathon_model/answers/residents.py",
    "resizing": "shared/marathon_model/volume_changes.py",
    "beside_apache": "shared/marathon_model/apache_mesos.py",
}
