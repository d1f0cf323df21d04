"""Formats a page of the manual for the terminal."""

from typing import ClassVar

from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import CodeBlock, Markdown, MarkdownElement, TableElement
from rich.syntax import Syntax
from rich.table import Table

from mesosctl.cli.screen import get_terminal_size, screen


class _CopyableCode(CodeBlock):
    """A code block without the margins and line breaks that would spoil a copied command."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        code = Syntax("", self.lexer_name, theme="ansi_dark").highlight(str(self.text).rstrip())
        if options.max_width < console.width:
            code.no_wrap = False  # a list would cut off a long line of its item
            yield code
        else:
            yield from code.render(console)


class _UncutTable(TableElement):
    """A table that continues a long word on the next line, instead of cutting it off."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for table in super().__rich_console__(console, options):
            assert isinstance(table, Table)
            for column in table.columns:
                column.overflow = "fold"
            yield table


class _Page(Markdown):
    elements: ClassVar[dict[str, type[MarkdownElement]]] = {
        **Markdown.elements,
        "fence": _CopyableCode,
        "code_block": _CopyableCode,
        "table_open": _UncutTable,
    }


def format_markdown(page: str) -> str:
    page = page.replace("<br>", " ")  # rich drops HTML, which would join the entries of a table's cell
    console = Console(file=screen.stream, width=get_terminal_size().columns)
    with console.capture() as captured:
        # The target of a link is printed, because it is what the reader passes to `mesosctl explain` next.
        console.print(_Page(page, hyperlinks=False), crop=False)
    return captured.get()
