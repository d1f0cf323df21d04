"""Renders the Jinja templates of the files that mesosctl writes on hosts.

The templates are laid out as on the host: `etc/profile.d/proxy.sh.j2` becomes /etc/profile.d/proxy.sh. A folder such as
`dot-m2` stands for `.m2`, because packaging leaves out hidden names.

Every value that a template prints must be an integer, or have passed through a filter from `mesosctl.templates.filters`
that quotes it for the file's format. Anything else is an error. A forgotten filter is therefore found by the first
test, and not by the first user with an unusual password.
"""

import functools
import threading
from collections.abc import Hashable
from pathlib import Path
from typing import Any, NamedTuple

lazy from jinja2 import Environment, FileSystemLoader, StrictUndefined, Template

from mesosctl.templates.filters import FILTERS, Quoted, Unquotable

FOLDER = Path(__file__).parent
_COMPILING = threading.Lock()
"""All hosts' threads need a template at the same moment. Without this lock, each of them would compile it."""


@functools.lru_cache(maxsize=64)
def render(path: str, shared_values: NamedTuple | None = None, /, **values: Hashable) -> str:
    """Render the template for the file at `path` on a host, such as "/etc/profile.d/proxy.sh".

    The template's variables are the keyword arguments. Values that several templates need can also be passed together
    as the fields of `shared_values`. Results are cached, so pass tuples instead of lists and dicts. Raises Unquotable
    if a value cannot be written in the file's format.
    """
    fields = shared_values._asdict() if shared_values else {}
    try:
        return _load_template(path.removeprefix("/")).render(**fields, **values)
    except Unquotable as error:
        error.where = path
        raise


@functools.cache
def _load_template(name: str) -> Template:
    with _COMPILING:
        return _get_environment().get_template(f"{name}.j2")


@functools.cache
def _get_environment() -> Environment:
    environment = Environment(
        loader=FileSystemLoader(FOLDER),
        auto_reload=False,
        undefined=StrictUndefined,
        finalize=_require_quoted,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    environment.filters.update(FILTERS)
    return environment


def _require_quoted(value: Any) -> Any:
    """Pass on a value that a template is about to print, or raise TypeError unless it is quoted or an integer."""
    if isinstance(value, Quoted) or type(value) is int:
        return value
    raise TypeError(f"a template prints {type(value).__name__} {value!r} without a filter that quotes it")
