"""The names by which masters and agents know the probes of `mesosctl doctor` and `verify`.

Probes may run every few minutes, and must not push users' frameworks out of the histories or fill disks with sandboxes.
"""

FRAMEWORK = "mesosctl-probe"
EXECUTOR_PREFIX = f"{FRAMEWORK}."
