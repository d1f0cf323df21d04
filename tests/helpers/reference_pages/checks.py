"""Generates the end of docs/reference/checks.md from `mesosctl.problems.ids`."""

from mesosctl.problems.catalogue import DECLARATIONS
from mesosctl.problems.ids import IdKind
from tests.helpers.repository.markdown import format_names, format_table, wrap

MEANING_HEADINGS = {IdKind.PREFLIGHT: "what is checked", IdKind.REFUSAL: "why it is refused"}


def render(is_full):
    for kind in IdKind:
        declarations = [declaration for declaration in DECLARATIONS if declaration.kind is kind]
        yield f"**{kind.value}**"
        if is_full:
            header = ("id", MEANING_HEADINGS.get(kind, "meaning"), "what to do")
            yield format_table(header, map(make_row, declarations))
        else:
            yield wrap(format_names(sorted({id for declaration in declarations for id in declaration.ids})))


def make_row(declaration):
    ids = [format_names(declaration.ids), *(f"alias `{alias}`" for alias in declaration.aliases)]
    description = " ".join(filter(None, (declaration.meaning, declaration.consequence, declaration.method)))
    return ", ".join(ids), description, declaration.advice
