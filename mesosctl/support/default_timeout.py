"""Tells a timeout that a user has chosen from the default, also where the number has been passed on."""


class DefaultTimeout(float):
    """Seconds to wait that no user has chosen. Such a wait goes on while a download makes progress."""
