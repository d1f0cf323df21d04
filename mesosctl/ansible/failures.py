"""Turns errors in mesosctl's Ansible actions into failed tasks whose messages contain no secrets."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from ansible.errors import AnsibleActionFail, AnsibleTemplateError

from mesosctl.errors import InventoryError, MesosctlError

UNDEFINED = re.compile(r"'\w+' is undefined|'[\w. ]+' has no attribute '\w+'")


@contextmanager
def as_task_failure() -> Iterator[None]:
    """Fail the task if the `with` block raises a MesosctlError or a template error, and show that error's message.

    Every action uses this around the code that evaluates variables or calls mesosctl.
    """
    try:
        with hide_template_values():
            yield
    except MesosctlError as error:
        raise AnsibleActionFail(str(error)) from None


@contextmanager
def hide_template_values() -> Iterator[None]:
    """Replace Ansible's error about a template with an InventoryError that quotes no values.

    Ansible's own message quotes the faulty value, together with the surrounding mapping or lines. The message does this
    even for values that come from Ansible Vault.
    """
    try:
        yield
    except AnsibleTemplateError as error:
        undefined = UNDEFINED.findall(error.message)
        reason = undefined[-1] if undefined else "a template or a lookup fails (a password with {{ needs !unsafe)"
        raise InventoryError(
            f"mesosctl_cluster, mesosctl_host or a connection variable cannot be evaluated: {reason}",
            fix="Ansible's own message may contain secrets. To see it, run: ansible HOST -m debug -a var=VARIABLE",
        ) from None
