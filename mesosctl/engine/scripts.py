"""Loads and runs the small read-only shell scripts with which mesosctl asks a host for information.

The scripts are `*.sh` files next to the modules that use them. They report values with `tell KEY VALUE`, which prints
the line `NONCE KEY VALUE`. The random nonce separates these lines from any other output.
"""

import secrets
import shlex
from collections.abc import Callable, Mapping, Sequence

from mesosctl.engine.failure_causes import make_connection_lost_error
from mesosctl.facts.answer import PrintedValues
from mesosctl.resources.program import assemble_program, read_script

TELL = """tell() { printf '%s %s %s\\n' "$n" "$1" "$2"; }\n"""
"""The definition of the shell function `tell`.

`$n` is the nonce. `assemble_program`, which joins pieces of shell code into a program, sets that variable.
"""


def render_script(name: str, variables: Mapping[str, str]) -> str:
    """Return the script at the path `name` in the mesosctl package, preceded by assignments of its `variables`."""
    head = "".join(f"{key}={shlex.quote(value)}\n" for key, value in variables.items())
    return head + read_script(name)


def run_query[ValueCollector: PrintedValues](
    scripts: Sequence[str],
    host: str,
    execute: Callable[[str, Callable[[str], None]], object],
    make_collector: Callable[[str], ValueCollector],
) -> ValueCollector:
    """Run the pieces of shell code in `scripts` as one program on a host, and return the values that it printed.

    `execute` runs a program on the host, and passes each line of output to a callback. `make_collector` gets the nonce,
    and returns the object that collects the values. Raises TransportError if the output is incomplete.
    """
    nonce = secrets.token_hex(8)
    answer = make_collector(nonce)
    execute(assemble_program([TELL, *scripts], nonce=nonce, write=False), answer.add_line)
    if not answer.complete:
        raise make_connection_lost_error(host)
    return answer
