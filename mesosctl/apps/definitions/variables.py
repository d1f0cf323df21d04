"""Fills the values of `--var NAME=VALUE` into the placeholders `${var.NAME}` of a definition.

Placeholders are replaced inside values that are already parsed, and what was filled in is not searched again. So no
value of `--var` can change the structure of a file.
"""

import json
import math
import re
from collections.abc import Iterable, Mapping

from mesosctl.errors import UsageError
lazy from mesosctl.apps.definitions.field_types import FieldPath, find_field_types
lazy from mesosctl.apps.definitions.report import Doubt, FileReport
lazy from mesosctl.settings.nodes import Scalar
lazy from mesosctl.shared.url_credentials import HIDDEN

Variables = Mapping[str, str]
NO_VARIABLES: Variables = frozendict()
PLACEHOLDER_START = "${var."

_NAME = r"[A-Za-z_][A-Za-z0-9_-]*"
_PLACEHOLDER = re.compile(rf"\$\{{var\.({_NAME})\}}")
_HIDDEN_VALUE = re.compile(r"^\*{4}( \(changed\))?$|://\*{4}@|\?\*{4}")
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


def measure_filling(text: str, variables: Variables) -> int:
    """Return how many characters `fill_in` would insert into a text."""
    return sum(len(variables.get(name, "")) for name in _PLACEHOLDER.findall(text))


def fill_in(scalar: Scalar, path: FieldPath, variables: Variables, report: FileReport) -> str | float | bool:
    """Return a scalar's text with its placeholders replaced, or the number or boolean that the field needs.

    A placeholder that has no value stays as it is, and is reported.
    """
    text = _PLACEHOLDER.sub(lambda placeholder: variables.get(placeholder[1], placeholder[0]), scalar.text)
    if not _is_field(path):
        return text

    names = _PLACEHOLDER.findall(scalar.text)
    if scalar.text.count(PLACEHOLDER_START) > len(names):
        what = "`${var.` is not followed by just a name and `}`"
        report.add_doubt(scalar.mark, Doubt("placeholder", what, "write it as in ${var.TAG}", text))

    undefined = [name for name in names if name not in variables]
    for name in undefined:
        doubt = Doubt("placeholder", f"${{var.{name}}} is not defined", f"pass --var {name}=VALUE", text)
        report.add_doubt(scalar.mark, doubt)
    if undefined or not names:
        return text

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


def check_key(key: Scalar, report: FileReport) -> None:
    """Report a placeholder in a key, where it is never filled in."""
    if placeholder := _PLACEHOLDER.search(key.text):
        what = f"{placeholder[0]} is in a key, but --var fills in only values"
        report.add_doubt(key.mark, Doubt("placeholder", what, "write the key out", key.text))


def check_unfilled_text(scalar: Scalar, path: FieldPath, report: FileReport) -> None:
    """Report text that stands for a value but is no `${var.NAME}`: `${NAME}` in an id, and a hidden value's stars."""
    if path[-1:] == ("id",) and (variable := re.search(rf"\$\{{({_NAME})\}}", scalar.text)):
        fix = f"write ${{var.{variable[1]}}}, and pass --var {variable[1]}=VALUE"
        report.add_doubt(scalar.mark, Doubt("placeholder", f"{variable[0]} is not filled in", fix, scalar.text))
    elif HIDDEN in scalar.text and _HIDDEN_VALUE.search(scalar.text) and _is_field(path):
        what = f"{path[-1]} has {HIDDEN} in place of a value that mesosctl has hidden"
        fix = "write the real value; `--output yaml` prints it if you may change the app"
        report.add_doubt(scalar.mark, Doubt("placeholder", what, fix, scalar.text))


def _is_field(path: FieldPath) -> bool:
    """Return whether Marathon stores the text at this path, unlike that of a comment or of an export's status."""
    return bool(find_field_types(path)) or "constraints" in path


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
