"""The Ansible action `mesosctl_inventory`, which exports a cluster from Ansible's variables to a mesosctl inventory.

    - mesosctl_inventory:
        path: mesosctl.yaml        # on the machine that runs Ansible
      run_once: true

`mesosctl status`, `verify`, `audit` and the other commands need an inventory file. A cluster has no such file if it is
defined only by Ansible's groups and the variable `mesosctl_cluster`. This action writes the file, and contacts no host.
"""

from pathlib import Path
from typing import Any

from mesosctl.ansible import internals, portable, variables
from mesosctl.ansible.configured import login_options
from mesosctl.ansible.failures import as_task_failure
from mesosctl.ansible.playbook import Playbook
from mesosctl.errors import MesosctlError
from mesosctl.inventory.exported import EXPORT_HEADER, refuse_dropping_lost_hosts


class ActionModule(internals.ConnectionlessAction):
    """The action plugin, under the name that Ansible expects."""

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Write the inventory file.

        The file contains no secrets. In place of each secret, the file names an environment variable. A warning lists
        the variables that the user must set.
        """
        result: dict[str, Any] = super().run(tmp, task_vars)
        _, arguments = self.validate_argument_spec(argument_spec={"path": {"type": "path", "required": True}})
        path = Path(arguments["path"])
        with as_task_failure():
            exported = self._render_inventory(task_vars or {}, path)
            changed = self._write(path, EXPORT_HEADER + exported.text)

        warnings = list(exported.warnings)
        if changed and (names := portable.list_secret_variables(exported.text)):
            warnings.append(f"{path} refers to its secrets. Before you use it, export {', '.join(names)}")
        return {**result, "changed": changed, "path": str(path), "warnings": warnings}

    def _render_inventory(self, task_vars: dict[str, Any], path: Path) -> variables.ExportedInventory:
        """Return the text of the inventory that will be written to `path`, and any warnings about the export."""
        # A `Playbook` gives access to the groups and settings of the running playbook. Its last argument is the path of
        # a mesosctl inventory. An empty path means that the settings come from Ansible's variables.
        playbook = Playbook(self, task_vars, "")

        # The task runs on the first host of Ansible's inventory. That host may be unrelated to the cluster, and lack
        # the variable `mesosctl_cluster` (`variables.SETTINGS`). In that case, use the variables of a cluster member.
        members = [name for names in playbook.groups.values() for name in names]
        if members and variables.SETTINGS not in task_vars:
            playbook = Playbook(self, playbook.variables_of(members[0]), "")

        return variables.export_inventory(
            playbook.load_settings(),
            playbook.groups,
            task_vars["hostvars"],
            Path(task_vars.get("inventory_dir") or Path.cwd()),
            target=path.absolute().parent,
            configured=login_options(self),
        )

    def _write(self, path: Path, text: str) -> bool:
        """Write the file unless the task is in check mode, and return whether its old content differs from `text`.

        Raises MesosctlError if an existing file does not begin with `EXPORT_HEADER`, the comment that marks an exported
        inventory.

        Also raises MesosctlError if the existing file lists a host under `lost_hosts` and `text` omits that host. The
        setting blocks hosts that were removed from the cluster by force, so overwriting the file would unblock the
        host.
        """
        try:
            old_text = path.read_text() if path.exists() else ""
            if old_text and not old_text.startswith(EXPORT_HEADER):
                raise MesosctlError(
                    "the file was not written by this playbook, so it was left unchanged", where=str(path)
                )
            refuse_dropping_lost_hosts(path, old_text, text)

            if text != old_text and not internals.is_check_mode(self):
                path.write_text(text)
        except OSError as error:
            raise MesosctlError(f"{path} cannot be written: {error.strerror}") from None
        return text != old_text
