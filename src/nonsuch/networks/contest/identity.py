"""The identity of a student: one rule for two rows, two lists, and a list and a journal."""

from __future__ import annotations

import msgspec


class Identity(msgspec.Struct, frozen=True, array_like=True):
    """A student's name in the lecturer's list, ID and mail address. What is not known is empty.

    The ID is a student number or a user name. `of` makes one from the cells of a row.
    """

    name: str
    id: str = ""
    mail: str = ""

    @classmethod
    def of(cls, name: str, id_: str = "", mail: str = "") -> Identity:
        """Without capitals, and without the zeros at the beginning, which spreadsheets remove."""
        return cls(name, id_.strip().casefold().lstrip("0"), mail.strip().casefold())

    def completed(self, other: Identity) -> Identity:
        """This identity, with the parts that only another one of the same person has."""
        return Identity(self.name or other.name, self.id or other.id, self.mail or other.mail)

    def is_comparable(self, other: Identity) -> bool:
        """Whether both have an ID, or both have a mail address."""
        return bool((self.id and other.id) or (self.mail and other.mail))

    def sureness(self, other: Identity) -> int:
        """0 if these are two people. Otherwise from 1 (only the name is known of both) to 5.

        An ID or a mail address decides. If the two disagree, the name decides between them.
        """
        pairs = (self.id, other.id), (self.mail, other.mail)
        equal = [one == two for one, two in pairs if one and two]
        has_same_name = self.name.casefold() == other.name.casefold()
        if equal and (not any(equal) or not (all(equal) or has_same_name)):
            return 0
        return 2 * sum(equal) + has_same_name
