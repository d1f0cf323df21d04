"""Whether the Python that the installed runtime was packed for still works. An upgrade of the system may replace it.

Running programs do not notice, so it is tried.
"""

from __future__ import annotations

from mesosctl.problems import Problem
from mesosctl.tasks.mesos.package import CURRENT, MARATHON_RELEASE

PYTHON_REPLACED = "python-replaced"
FIX = "mesosctl bootstrap installs the runtime for the current Python; tasks keep running"


def question(releases: tuple[str, ...] = (CURRENT, MARATHON_RELEASE)) -> str:
    """Shell commands that tell `python_replaced`, with the interpreter's path."""
    sites = " ".join(f"{release}/lib/mesosctl/lib/python3.*" for release in releases)
    return f"""\
for _site in {sites}; do
	[ -d "$_site" ] || continue
	_python=${{_site%/lib/*}}/bin/python3
	_is=$("$_python" -I -S -c 'import sys; print("python%d.%d" % sys.version_info[:2])' 2>/dev/null)
	[ "$_is" = "${{_site##*/}}" ] || tell python_replaced "$(readlink "$_python" || echo "$_python")"
done
"""


def failure(interpreter: str) -> Problem:
    message = f"the runtime's Python, {interpreter}, was removed or replaced: no task or service can start"
    return Problem(PYTHON_REPLACED, (), message, FIX, title="Python was replaced")
