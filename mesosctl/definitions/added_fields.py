"""What Marathon shows beside a definition, and is not part of it."""

ADDED_FIELDS = (
    *("id", "version", "versionInfo", "deployments", "tasks", "lastTaskFailure", "taskStats", "readinessCheckResults"),
    *("tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy", "tasksStats", "diagnosis"),
)
"""Fields that Marathon adds to a definition when it shows an app."""
