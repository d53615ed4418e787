"""The options of all commands that read a list of students."""

from dataclasses import dataclass
from typing import Annotated

from nonsuch.cli.options import Group, option
from nonsuch.extras.class_lists.columns import Chosen


@dataclass
class ColumnOptions(Group):
    """The columns of the list, if the guess is wrong."""

    name_column: Annotated[
        list[str] | None,
        option("COLUMN", "Name column, by header or number; can be repeated", usual="guessed"),
    ] = None
    id_column: Annotated[
        str | None, option("COLUMN", "ID column, by header or number, or 'none'", usual="guessed")
    ] = None
    mail_column: Annotated[
        str | None,
        option("COLUMN", "E-mail column, by header or number, or 'none'", usual="guessed"),
    ] = None

    def chosen(self) -> Chosen:
        """The same for the readers of lists."""
        return Chosen(tuple(self.name_column or ()), self.id_column, self.mail_column)
