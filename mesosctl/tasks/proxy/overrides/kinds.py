"""The kinds of files that can override the proxy."""

from collections.abc import Callable, Iterable
from functools import partial

from mesosctl.facts.proxy_overrides import OTHER_READER
from mesosctl.support.frozen import frozen
from mesosctl.tasks.proxy.overrides import shell_syntax, syntax
from mesosctl.tasks.proxy.tools.catalog import FILE_TOOLS
from mesosctl.tasks.proxy.tools.settings import Remedy, Setting


@frozen()
class FileKind:
    switch: str
    """The key below `proxy.tools` that makes mesosctl responsible for such a file."""
    readers: str
    """Who uses the file's settings, as a message names them."""
    find_settings: Callable[[str], Iterable[Setting]]

    @property
    def tool(self) -> str:
        """The tool's name in JSON output."""
        return self.readers if self.switch == "packages" else self.switch


_TOOL_FILES = [(tool.switch, files) for tool in FILE_TOOLS for files in tool.files if files.kind]
SEARCHED_PATHS = "\n".join(
    f"{switch} {files.kind} {path}" for switch, files in _TOOL_FILES for path in files.paths if "*" not in path
)
"""The variable `override_paths` of `facts/proxy_overrides.sh`. That script finds the other files itself."""

KINDS = {
    **{files.kind: FileKind(switch, files.kind.split("-")[0], files.find_overriding) for switch, files in _TOOL_FILES},
    "curl": FileKind("profile", "curl", syntax.find_in_curl),
    "environment": FileKind("profile", "SSH commands", syntax.find_in_environment),
    "systemd": FileKind("profile", "systemd's units", syntax.find_in_systemd),
    "shell-login": FileKind("profile", "login shells", shell_syntax.find_in_login_shell),
    "shell-early": FileKind("profile", "login shells", lambda text: ()),
    # bash also reads a bashrc for SSH commands, which do not read /etc/profile.d.
    "shell-rc": FileKind("profile", "shells", partial(shell_syntax.find_in_shell, remedy=Remedy.REPLACE)),
    "docker-unit": FileKind("docker", "Docker", syntax.find_in_docker_unit),
    "docker-unit-early": FileKind("docker", "Docker", syntax.find_dockerd_options),
    "docker-environment": FileKind("docker", "Docker", syntax.find_in_docker_environment),
    "docker-json": FileKind("docker", "Docker", syntax.find_in_daemon_json),
    OTHER_READER: FileKind("profile", "other programs", lambda text: ()),
}
"""An `-early` file is read before mesosctl's own. The keys are stored in the hosts' notes, so they must not change."""
