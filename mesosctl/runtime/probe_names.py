"""The names by which masters and agents recognize the test tasks ("probes") of `mesosctl doctor` and `verify`.

Probes may run every few minutes, so the servers treat them specially. Otherwise they would push the frameworks of users
out of the histories, and fill the disks with sandboxes.
"""

FRAMEWORK = "mesosctl-probe"
EXECUTOR_PREFIX = f"{FRAMEWORK}."
