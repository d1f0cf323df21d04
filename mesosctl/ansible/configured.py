"""The options of a login that come from ansible.cfg, the environment, the command line and the play's keywords."""

from __future__ import annotations

from ansible import constants, context
from ansible.playbook.task import Task
from ansible.plugins.loader import connection_loader

from mesosctl.ansible.logins import ARGUMENTS

ASKED = "asked for"
"""Stands for a password that the command line asks for or reads from a file."""


def login_options(task: Task) -> dict[str, str]:
    """The options that have a value, by their names in `mesosctl.ansible.logins.VARIABLES`."""
    plugin = connection_loader.get("ssh", class_only=True)._load_name  # loading it declares its options
    options = {
        name: constants.config.get_config_value(name, plugin_type="connection", plugin_name=plugin)
        for name in ("remote_user", "port", "private_key_file", *ARGUMENTS)
    }

    arguments = context.CLIARGS
    stronger = {
        "connection": task.connection,
        "remote_user": task.remote_user,
        "port": task.port,
        "become_method": task.become_method,
        "password": (arguments.get("ask_pass") or arguments.get("connection_password_file")) and ASKED,
        "become_pass": (arguments.get("become_ask_pass") or arguments.get("become_password_file")) and ASKED,
    }
    return {name: str(value) for source in (options, stronger) for name, value in source.items() if value}
