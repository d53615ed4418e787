"""Functions as commands of Click: with their help, and with hints for misplaced words."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

import click

from nonsuch import LocalError
from nonsuch.cli import usage_hints
from nonsuch.cli.click_parameters import click_parameter
from nonsuch.cli.options import is_typed
from nonsuch.cli.parameter_types import arguments_for, parameters_of
from nonsuch.support.text.invitations import has_invitation, read_address


class FunctionCommand(click.Command):
    """The command of a function. `ending` makes the end of its help from the typed words."""

    allow_extra_args = True  # They get a hint, not Click's error.
    ending: Callable[[Sequence[str]], str] | None = None
    callback: Callable[[], object]

    def __init__(self, name: str, function: Callable[[], object], text: str) -> None:
        self.parameters = {parameter.name: parameter for parameter in parameters_of(function)}
        params = [click_parameter(parameter) for parameter in self.parameters.values()]
        super().__init__(name, {"help_option_names": ["-h", "--help"]}, function, params, text)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Read the arguments into `ctx.params`; words that are left over become `ctx.args`."""
        if self.ending and not {"-h", "--help"}.isdisjoint(args):  # It takes time.
            self.epilog = self.ending(args)
        try:
            super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            if advice := usage_hints.advice_on_option(error.option_name, self.parameters):
                raise LocalError(f"No such option {error.option_name[:40]!r}: {advice}") from None
            raise
        except click.MissingParameter as error:
            usage = " ".join(["Usage:", ctx.command_path, *self.collect_usage_pieces(ctx)])
            refusal = LocalError(error.format_message())
            for line in (usage, *re.findall("Example:.*", self.help or "")):
                refusal.add_note(line)
            raise refusal from None
        self._assign_extra_word(ctx)
        return ctx.args

    def _assign_extra_word(self, context: click.Context) -> None:
        """Give a word that is left over to the option that it must be meant for.

        If an option has the text, the word in the position of the message is left over too.
        """
        has_text = is_typed(context, "template") or is_typed(context, "file")
        message = context.params.get("message")
        words = [message, *context.args] if has_text and isinstance(message, str) else context.args
        free = [name for name in self.parameters if not is_typed(context, name)]
        if name := usage_hints.meant_parameter(f"{context.info_name}", words, free):
            context.params[name], context.args = self.parameters[name].read(words[0]), []
            context.set_parameter_source(name, click.ParameterSource.COMMANDLINE)
            if has_text:
                context.params["message"] = None

    def invoke(self, ctx: click.Context) -> object:
        """Call the function, unless a command below it follows."""
        if ctx.invoked_subcommand is not None:
            if any(is_typed(ctx, name) for name in ctx.params):  # They would have no effect.
                command = f"{ctx.info_name} {ctx.invoked_subcommand}"
                raise LocalError(f"put the options after the command: nonsuch {command} …")
            return 0
        _refuse_extra_words(ctx)
        return self.callback(**arguments_for(self.callback, ctx))


def _refuse_extra_words(context: click.Context) -> None:
    if context.args and not context.ignore_unknown_options:
        for word in context.params.values():
            if isinstance(word, str) and has_invitation(word):
                read_address(word)  # If a space has cut it, the extra word may be its key.
        advice = usage_hints.advice_on_words(context.args, context.params)
        advice = advice or f"see {context.command_path} --help"
        raise LocalError(f"extra argument {' '.join(context.args)[:80]!r}: {advice}")
