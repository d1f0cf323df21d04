"""The base of the commands whose last argument is a command of the user's, such as `exec` and `ssh`."""

import re

import click

from mesosctl.errors import UsageError


class WithUserCommand(click.Command):
    """Refuses one of its own options after the first word of the user's command, unless `--` stands before that word.

    Nobody can tell whose option that is. In `exec systemctl stop docker -l h2`, a wrong guess stops Docker on all
    hosts.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        start = self._find_unmarked_command(ctx, args)
        if start is None:
            return super().parse_args(ctx, args)

        own_options = [word for word in args[start:] if self._count_option_words(ctx, word)]
        if own_options and not ctx.resilient_parsing:
            name = ctx.command_path.partition(" ")[2] or self.name
            option = own_options[0].partition("=")[0]
            raise UsageError(
                f"{option} may be an option of `{name}` or of your command, so nothing was run",
                fix=f"put the options of `{name}` first, then --, and then your command",
            )

        # click would otherwise search a word such as `-lh` for the letters of our own options.
        if ctx.ignore_unknown_options:
            args = [*args[:start], "--", *args[start:]]
        return super().parse_args(ctx, args)

    def _find_unmarked_command(self, ctx: click.Context, args: list[str]) -> int | None:
        """Return the index of the first word of the user's command, or None if there is none or it follows `--`."""
        missing_arguments = sum(isinstance(param, click.Argument) for param in self.params) - 1
        index = 0
        while index < len(args) and (word := args[index]) != "--":
            if word.startswith("-"):
                is_own = self._count_option_words(ctx, word) or self._count_option_words(ctx, word[:2]) == 2
                # `ssh` passes the options that it does not know to OpenSSH.
                if ctx.ignore_unknown_options and not (is_own or missing_arguments):
                    return index
            elif missing_arguments:
                missing_arguments -= 1
            else:
                return index
            index += self._count_option_words(ctx, word) or 1
        return None

    def _count_option_words(self, ctx: click.Context, word: str) -> int:
        """Return 2 for an own option whose value is the next word, 1 for any other own option, and otherwise 0.

        A letter with an attached value does not count, because `-la` is far more often meant for `ls`.
        """
        options = [param for param in self.get_params(ctx) if isinstance(param, click.Option)]
        is_flag = {name: option.is_flag for option in options for name in (*option.opts, *option.secondary_opts)}
        if re.fullmatch("-[A-Za-z]+", word):
            *others, last = (f"-{letter}" for letter in word[1:])
            word = last if all(map(is_flag.get, others)) else ""

        name, equals_sign, _ = word.partition("=")
        if name not in is_flag:
            return 0
        return 1 if is_flag[name] or equals_sign else 2
