"""The command `mesosctl explain`, which prints what a field, an inventory key or the id of a problem means.

Every problem that mesosctl reports has a stable id, such as `agent-removed`. The explanations come from the catalogue
in `mesosctl/problems/`, which has a `Declaration` for each problem. `mesosctl.inspection.explain.field_lookup` finds
fields and keys.
"""

import itertools
import posixpath
import re
import textwrap
from collections.abc import Iterable, Sequence

import click

from mesosctl.cli.screen import echo, get_terminal_size, screen
from mesosctl.errors import UsageError
from mesosctl.inspection.explain import manual
from mesosctl.problems import catalogue
from mesosctl.problems.ids import Declaration, IdKind
lazy from mesosctl.cli.output.markdown import format_markdown
lazy from mesosctl.inspection.explain import field_lookup
lazy from mesosctl.inspection.explain.field_lookup import Explanation

_MARKDOWN_LINK = re.compile(r"\[([^\]]+)\]\([^)]+\)")
_MEANING_HEADINGS = {IdKind.PREFLIGHT: "What is checked", IdKind.REFUSAL: "Why it is refused"}
_PLACES = {
    "app": "a field of an app",
    "job": "a field of a job",
    "pod": "a field of a pod",
    "group": "a field of a group",
    "inventory": "a key of the inventory",
}


def _complete_page(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    return sorted(page for page in manual.find_pages() if page.startswith(incomplete))


@click.command(short_help="Explain a field, an inventory key or the id of a problem.")
@click.argument("id", metavar="[NAME]", required=False, shell_complete=_complete_page)
def explain(id: str | None) -> None:
    """Explain a field, an inventory key or the id of a problem.

    NAME is a field of an app, a job or a pod, a key of the inventory, the id of a problem, or a page of the manual. For
    a field or a key, give its path with dots, or only the last part of the path. Messages show the id of a problem in
    square brackets. Without NAME, the command lists all those ids.

    \b
    Examples:
      mesosctl explain app                  # all fields; also job, pod
      mesosctl explain upgradeStrategy      # one field, with an example
      mesosctl explain healthChecks.path
      mesosctl explain job.cpus             # a job's field, not an app's
      mesosctl explain inventory            # all keys of the inventory
      mesosctl explain mesos.quorum
      mesosctl explain agent-removed        # the id of a problem
      mesosctl explain docs                 # the manual's table of contents
      mesosctl explain docs/jobs.md         # one page of the manual
      mesosctl explain CHANGELOG.md         # what each release changes
    """
    if not id:
        _print_declarations(catalogue.DECLARATIONS, ids_only=True)
        echo()
        echo("For fields and keys, start with `mesosctl explain app`, `job`, `pod` or `inventory`.", wrap=True)
        return

    if manual.is_reference(id):
        _print_page(manual.read(id))
        return

    declarations = catalogue.find_declarations(id)
    matches = field_lookup.look_up(id)
    if not declarations and not matches.best:
        advice = field_lookup.suggest_alternatives(id, catalogue.KNOWN_IDS)
        lists = "`mesosctl explain` lists all ids; `mesosctl explain app`, `job` and `inventory` list fields and keys"
        raise UsageError(f"there is no field, inventory key or id {id!r}", fix=f"{advice}\n  {lists}".lstrip())

    _print_declarations(declarations, ids_only=False)
    for number, explanation in enumerate(matches.best):
        if declarations or number > 0:
            echo()
        _print_explanation(explanation, field_lookup.list_children(explanation))
    if matches.others:
        echo()
        names = ", ".join(explanation.full_name for explanation in matches.others)
        _print_paragraph(f"Others with this name: {names}", first_indent="", indent="  ")
    if compose_advice := field_lookup.suggest_app_field(id):
        echo(f"\n{compose_advice}", wrap=True)


def _print_page(page: str) -> None:
    """Print a page of the manual: formatted on a terminal, and otherwise as the Markdown that it is written in."""
    if not screen.stream.isatty():
        echo(page, nl=False)
        return

    echo(format_markdown(page), nl=False)


def _print_declarations(declarations: Iterable[Declaration], *, ids_only: bool) -> None:
    """Print problems under a heading for each kind, such as "Safety checks"."""
    for number, (kind, declarations_of_kind) in enumerate(
        itertools.groupby(declarations, lambda declaration: declaration.kind)
    ):
        if number > 0:
            echo()
        echo(click.style(kind.value, bold=True))
        if ids_only:
            _print_paragraph(
                ", ".join(sorted({name for declaration in declarations_of_kind for name in declaration.ids}))
            )
        else:
            for declaration in declarations_of_kind:
                _print_declaration(declaration)


def _print_declaration(declaration: Declaration) -> None:
    """Print the explanation of one problem. Each Markdown link in the explanation is reduced to its text."""
    fields = {
        _MEANING_HEADINGS.get(declaration.kind, "Meaning"): declaration.meaning,
        "Why it matters": declaration.consequence,
        "How it works": declaration.method,
        "What to do": declaration.advice,
    }
    for heading, text in fields.items():
        if text:
            _print_paragraph(_MARKDOWN_LINK.sub(r"\1", f"{heading}: {text}"))
    for page in _list_linked_pages(fields.values()):
        _print_paragraph(f"In the manual: mesosctl explain {page}")
    if declaration.aliases:
        _print_paragraph(f"Ids of this problem: {', '.join((*declaration.ids, *declaration.aliases))}")


def _list_linked_pages(texts: Iterable[str]) -> list[str]:
    """Return the pages of the manual that the texts link to. The links are written for docs/reference/checks.md."""
    targets = (target for text in texts for target in re.findall(r"\]\(([\w./-]+\.md[^)]*)\)", text))
    pages = dict.fromkeys(posixpath.normpath(f"docs/reference/{target}") for target in targets)
    return [page for page in pages if page.startswith("docs/")]


def _print_explanation(explanation: Explanation, children: Sequence[Explanation]) -> None:
    """Print a field or a key, its example, and the fields or keys inside it."""
    place = f" ({_PLACES[explanation.file_kind]})" if explanation.path else ""
    echo(click.style(explanation.path or explanation.file_kind, bold=True) + place)
    _print_paragraph(explanation.meaning, indent="  ")

    if explanation.facts:
        echo()
    for label, text in explanation.facts:
        _print_paragraph(f"{label}: {text}")

    if explanation.example:
        echo("\n  Example:")
        echo(textwrap.indent(explanation.example, "    "))

    if children:
        echo(f"\n  It contains these; `mesosctl explain {explanation.full_name}.NAME` has more:")
    for child in children:
        name = child.path.removeprefix(explanation.path).lstrip("[].")
        _print_paragraph(f"{name}: {child.summary}", first_indent="    ", indent="        ")


def _print_paragraph(text: str, *, first_indent: str = "  ", indent: str = "    ") -> None:
    width = min(get_terminal_size().columns, 100)
    echo(
        textwrap.fill(
            text,
            width,
            initial_indent=first_indent,
            subsequent_indent=indent,
            break_on_hyphens=False,
            break_long_words=False,
        )
    )
