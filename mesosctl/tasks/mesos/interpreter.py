"""Detects that the Python which mesosctl's Mesos runtime needs has been removed or replaced on a host.

The runtime is packed for one Python version, and an upgrade of the operating system may replace that version. Running
programs do not notice, but no new task or service can start. So `mesosctl status` and `mesosctl check` start the
interpreter to see whether it still works.
"""

from mesosctl.problems import Problem
from mesosctl.tasks.mesos.package import CURRENT, MARATHON_RELEASE

PYTHON_REPLACED = "python-replaced"
FIX = "mesosctl bootstrap installs the runtime for the current Python; tasks keep running"


def build_python_check(releases: tuple[str, ...] = (CURRENT, MARATHON_RELEASE)) -> str:
    """Return shell commands that check the Python of each release directory in `releases`.

    By default, these are the links to the installed runtime and to a separately installed Marathon. If an interpreter
    is missing or has the wrong version, the commands report `python_replaced` with its path. They use the shell
    function `tell KEY VALUE`, which the surrounding script defines.
    """
    sites = " ".join(f"{release}/lib/mesosctl/lib/python3.*" for release in releases)
    return f"""\
for _site in {sites}; do
	[ -d "$_site" ] || continue
	_python=${{_site%/lib/*}}/bin/python3
	_is=$("$_python" -I -S -c 'import sys; print("python%d.%d" % sys.version_info[:2])' 2>/dev/null)
	[ "$_is" = "${{_site##*/}}" ] || tell python_replaced "$(readlink "$_python" || echo "$_python")"
done
"""


def describe_replaced_python(interpreter: str) -> Problem:
    message = f"the runtime's Python, {interpreter}, was removed or replaced: no task or service can start"
    return Problem(PYTHON_REPLACED, (), message, FIX, title="Python was replaced")
