"""Lists the fields that Marathon adds when it returns an app, such as its tasks and its version.

Users often export an app, edit it and submit it again. `files.py` and `edit.py` use the list to remove these fields
before a definition is sent back to Marathon.
"""

ADDED_FIELDS = (
    *("id", "version", "versionInfo", "deployments", "tasks", "lastTaskFailure", "taskStats", "readinessCheckResults"),
    *("tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy", "tasksStats", "diagnosis"),
)
"""The fields that a user cannot change. `id` is among them, because it identifies the app."""
