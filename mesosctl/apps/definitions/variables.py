"""Fills the values of `--var NAME=VALUE` into the placeholders `${var.NAME}` of a definition.

Placeholders are replaced inside values that are already parsed, and what was filled in is not searched again. So no
value of `--var` can change the structure of a file.
"""

import json
import math
import re
from collections.abc import Iterable, Mapping

from mesosctl.apps.definitions.field_types import FieldPath, find_field_types
from mesosctl.errors import UsageError
lazy from mesosctl.apps.definitions.report import FileReport
lazy from mesosctl.settings.nodes import Scalar

Variables = Mapping[str, str]
NO_VARIABLES: Variables = frozendict()
PLACEHOLDER_START = "${var."

_NAME = r"[A-Za-z_][A-Za-z0-9_-]*"
_PLACEHOLDER = re.compile(rf"\$\{{var\.({_NAME})\}}")
_NUMBER = re.compile(r"-?(0|[1-9][0-9]{0,30})(\.[0-9]+)?([eE][-+]?[0-9]+)?")


def parse_variables(arguments: Iterable[str]) -> Variables:
    """Return the values of `--var` by name. If a name is repeated, its last value counts. Raises UsageError."""
    variables = {}
    for argument in arguments:
        name, equals_sign, value = argument.partition("=")
        if not (equals_sign and re.fullmatch(_NAME, name)):
            # Do not quote the argument, because it may be a password.
            fix = "write it as in `--var TAG=1.4`, with a name of letters, digits, _ and -"
            raise UsageError("--var needs a name and a value", fix=fix)
        if re.search("[\ud800-\udfff]", value):
            raise UsageError(f"the value of --var {name} is not UTF-8 text")
        variables[name] = value
    return variables


def fill_in(scalar: Scalar, path: FieldPath, variables: Variables, report: FileReport) -> str | float | bool:
    """Return a scalar's text with its placeholders replaced, or the number or boolean that the field needs.

    Without any `variables`, the text stays as it is and gets a warning.
    """
    names = _PLACEHOLDER.findall(scalar.text)
    if scalar.text.count(PLACEHOLDER_START) > len(names):
        report.warn(scalar.mark, "`${var.` is left as it is, because it is not followed by just a name and `}`")

    undefined = [name for name in names if name not in variables]
    for name in undefined:
        if variables:
            report.add_error(scalar.mark, f"${{var.{name}}} is not defined", f"pass --var {name}=VALUE")
        else:
            report.warn(scalar.mark, f"${{var.{name}}} is left as it is; to fill it in, pass --var {name}=VALUE")
    if undefined or not names:
        return scalar.text

    text = _PLACEHOLDER.sub(lambda placeholder: variables[placeholder[1]], scalar.text)
    empty_names = [name for name in names if not variables[name]]
    # An unset variable of the shell must not move `/${var.ENV}/web` into another group.
    if empty_names and path[-1:] == ("id",) and _count_id_parts(text) < _count_id_parts(scalar.text):
        report.add_error(scalar.mark, f"--var {empty_names[0]} is empty, which leaves a gap in the id {scalar.text}")

    try:
        return _convert(text, find_field_types(path))
    except ValueError as expected:
        what = f"{path[-1]} must be {expected}, but --var {names[0]} makes it {text!r}"
        report.add_error(scalar.mark, what)
        return text


def check_key(key: Scalar, variables: Variables, report: FileReport) -> None:
    """Report a placeholder in a key, where it is never filled in."""
    if placeholder := _PLACEHOLDER.search(key.text):
        message = f"{placeholder[0]} is in a key, but --var fills in only values"
        if variables:
            report.add_error(key.mark, message, "write the key out")
        else:
            report.warn(key.mark, message)


def check_shell_variable(scalar: Scalar, report: FileReport) -> None:
    """Warn of `${NAME}` in a value that no shell will ever expand, such as an id."""
    if variable := re.search(rf"\$\{{({_NAME})\}}", scalar.text):
        name = variable[1]
        report.warn(scalar.mark, f"{variable[0]} is not filled in; write ${{var.{name}}}, and pass --var {name}=VALUE")


def _convert(text: str, field_types: frozenset[type]) -> str | float | bool:
    """Return the text as a value of one of these types. Raises ValueError with a description of what is expected."""
    if field_types & {int, float} and _NUMBER.fullmatch(text) and math.isfinite(float(text)):
        number: float = json.loads(text)
        return number
    if bool in field_types and text.lower() in ("true", "false"):
        return text.lower() == "true"
    if str in field_types or not field_types:
        return text
    raise ValueError("true or false" if bool in field_types else "a number without a unit or leading zeros")


def _count_id_parts(id: str) -> int:
    return sum(1 for part in id.split("/") if part)
