"""Reads Ansible's SSH options from ansible.cfg, the environment, the command line and the play's keywords.

These apply to a host unless one of its variables, such as `ansible_user`, overrides them. `logins.py` combines the two.
"""

from ansible.plugins.action import ActionBase

from mesosctl.ansible import internals
from mesosctl.ansible.logins import SSH_ARGUMENT_OPTIONS

PASSWORD_PLACEHOLDER = "asked for"
"""Stands for a password that Ansible prompts for, or reads from a file given on the command line."""


def login_options(action: ActionBase) -> dict[str, str]:
    """Return the options that have a value, keyed by their names in `mesosctl.ansible.logins.VARIABLES_BY_OPTION`."""
    options = internals.get_ssh_options(("remote_user", "port", "private_key_file", *SSH_ARGUMENT_OPTIONS))
    keywords = internals.get_task_keywords(action, ("connection", "remote_user", "port", "become_method"))

    command_line = internals.get_command_line_options()
    passwords: dict[str, str] = {}
    if command_line.get("ask_pass") or command_line.get("connection_password_file"):
        passwords["password"] = PASSWORD_PLACEHOLDER
    if command_line.get("become_ask_pass") or command_line.get("become_password_file"):
        passwords["become_pass"] = PASSWORD_PLACEHOLDER

    # If several sources set an option, the last of them wins.
    return {name: str(value) for source in (options, keywords, passwords) for name, value in source.items() if value}
