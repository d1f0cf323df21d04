"""The kinds of files that can override the proxy. `facts/proxy_overrides.sh` knows which files are of each kind."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

from mesosctl.facts.proxy_overrides import OTHER_READER
from mesosctl.support.frozen import frozen
from mesosctl.tasks.proxy_overrides import shell_syntax, syntax
from mesosctl.tasks.proxy_overrides.syntax import Remedy, Setting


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


KINDS = {
    "apt": FileKind("packages", "apt", syntax.find_in_apt),
    "apt-early": FileKind("packages", "apt", partial(syntax.find_in_apt, follows_ours=False)),
    "dnf": FileKind("packages", "dnf", syntax.find_in_dnf),
    "git": FileKind("git", "git", syntax.find_in_git),
    "git-system": FileKind("git", "git", partial(syntax.find_in_git, has_our_block=True)),
    "wget": FileKind("wget", "wget", syntax.find_in_wget),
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
