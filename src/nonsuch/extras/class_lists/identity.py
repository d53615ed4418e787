"""The identity of a student: one rule for two rows, two lists, and a list and a journal."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

NAME_CHARACTERS_MAX = 64


class Identity(msgspec.Struct, frozen=True, array_like=True):
    """A student's name in the lecturer's list, ID and mail address. What is not known is empty.

    The ID is a student number or a user name. `others` are further ones: next week's list may have
    only one of them. `of` makes an identity from the cells of a row.
    """

    name: str
    id: str = ""
    mail: str = ""
    others: tuple[str, ...] = ()

    @classmethod
    def of(cls, name: str, id_: str = "", mail: str = "", others: Iterable[str] = ()) -> Identity:
        """Without capitals, and without the zeros at the beginning, which spreadsheets remove."""
        id_, *rest = (text.strip().casefold().lstrip("0") for text in (id_, *others))
        return cls(name, id_, mail.strip().casefold(), tuple(sorted(set(rest) - {id_, ""})))

    @property
    def ids(self) -> frozenset[str]:
        """All IDs."""
        return frozenset((self.id, *self.others)) - {""}

    @property
    def keys(self) -> list[str]:
        """Texts for an index: two identities of one person share at least one."""
        return [key for key in (*sorted(self.ids), self.mail, self.name.casefold()) if key]

    def completed(self, other: Identity) -> Identity:
        """This identity, with the parts that only another one of the same person has."""
        name, id_, mail = self.name or other.name, self.id or other.id, self.mail or other.mail
        return Identity.of(name, id_, mail, self.ids | other.ids)

    def is_comparable(self, other: Identity) -> bool:
        """Whether both have an ID, or both have a mail address."""
        return bool((self.ids and other.ids) or (self.mail and other.mail))

    def has_word_of(self, other: Identity) -> bool:
        """Whether the two names have a word in common."""
        return not set(self.name.casefold().split()).isdisjoint(other.name.casefold().split())

    def sureness(self, other: Identity) -> int:
        """0 if these are two people. Otherwise from 1 (only the name is known of both) to 5.

        An ID or a mail address decides. If the two disagree, the name decides between them.
        """
        has_name = self.name.casefold() == other.name.casefold()
        ours, theirs = self.ids, other.ids
        # One common number may be this student's ID in Canvas, and that one's student number.
        has_id = bool(ours & theirs) and (has_name or ours <= theirs or theirs <= ours)
        has_mail = self.mail == other.mail != ""
        if has_id:  # A wedding changes the surname and the address, but not the first name.
            is_same = has_mail or not (self.mail and other.mail) or self.has_word_of(other)
        elif has_mail:  # Siblings may share an address.
            is_same = has_name or not (ours and theirs)
        else:
            is_same = not self.is_comparable(other)
        return (2 * (has_id + has_mail) + has_name) * is_same
