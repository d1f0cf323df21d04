"""Takes apart the notation HOST:PORT."""


def strip_port(host_and_port: str) -> str:
    """Return the host of "db1:5050" or "[::1]:5050", without brackets. Return "" if the text has no colon."""
    return host_and_port.rpartition(":")[0].strip("[]")
