"""Normalizes the ids of apps as users type them, without loading Marathon's model or a client."""


def absolute(id: str) -> str:
    """Return an app's id with a leading slash and without a trailing one."""
    return "/" + id.strip("/")
