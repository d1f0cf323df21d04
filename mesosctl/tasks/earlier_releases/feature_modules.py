"""Tells `mesosctl rollback` which features an old release of mesosctl has.

Releases up to 0.5.0 contain no list of their features, so `rollback` recognizes each feature by a module that was
introduced with it. The paths are those in the old releases, even where a module has been renamed since.

Do not add to this table. A new feature needs only a line in `mesosctl/shared/features.txt`.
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
