"""What the header of a column says about it. `columns` checks that against the cells."""

from __future__ import annotations

import re
from enum import Enum, auto
from functools import lru_cache
from typing import NamedTuple

from nonsuch.extras.class_lists.csv_files import COMPARED_CHARACTERS_MAX, fold_name

CODE = "code"
SHOWN_AS = "shown as"
KNOWN_BY = ("known by name", "known by ID", "known by mail")
"""The columns of the codes file that keep a student's identity."""

WORDS_MAX = 5
"""A longer header is a question or the title of an assignment."""

CHARACTERS_MAX = 200
"""This beginning of a long cell shows that it is no known header."""


class Kind(Enum):
    """What a column has."""

    FIRST = auto()
    MIDDLE = auto()
    LAST = auto()
    SECOND_LAST = auto()
    NAME = auto()
    STUDENT_NUMBER = auto()
    ID = auto()
    USER = auto()
    NUMBER = auto()
    """A student number, or only that of the row."""
    MAIL = auto()
    ROLE = auto()
    CODE = auto()
    OURS = auto()
    OTHER = auto()
    """Neither the name nor the identity of a student."""
    UNKNOWN = auto()


NAMES = (Kind.FIRST, Kind.MIDDLE, Kind.NAME, Kind.LAST, Kind.SECOND_LAST)
IDS = (Kind.STUDENT_NUMBER, Kind.ID, Kind.USER)
"""The best first: a student number is the same in all systems of a school."""


class HeaderKind(NamedTuple):
    """With `is_exact`, the whole header is known, and not only some of its words."""

    kind: Kind
    is_exact: bool = False


def words_of(text: str) -> list[str]:
    """The `fold_name` words of a text, also of `studentName` and `STUDENT_NAME`."""
    words = re.split(r"[\s_/().,:'-]+|(?<=[a-z])(?=[A-Z])", text[:COMPARED_CHARACTERS_MAX])
    return [word for word in map(fold_name, words) if word]


def phrases(text: str) -> frozenset[str]:
    """The `fold_name` phrases of a text that has commas between them."""
    return frozenset(map(fold_name, text.split(",")))


_PARTS = {
    Kind.SECOND_LAST: phrases(
        "second surname, second last name, segundo apellido, apellido materno, apellido 2,"
        "segon cognom, cognom 2"
    ),
    Kind.MIDDLE: phrases(
        "middle name, middle names, tussenvoegsel, voorvoegsel, voorvoegsels, segundo nombre,"
        "отчество, по батькові"
    ),
    Kind.FIRST: phrases(
        "first name, first names, given name, given names, forename, forenames, Vorname, Vornamen,"
        "Rufname, prénom, prénoms, voornaam, roepnaam, förnamn, fornavn, etunimi, imię, jméno,"
        "křestní jméno, krstné meno, keresztnév, utónév, prenume, имя, ім'я, όνομα, 名, שם פרטי,"
        "الاسم الأول, primeiro nome, nome próprio, primer nombre"
    ),
    Kind.LAST: phrases(
        "last name, last names, surname, surnames, family name, family names, Nachname, Nachnamen,"
        "Familienname, Zuname, nom de famille, apellido, apellidos, apellido 1, cognome, cognom,"
        "cognoms, sobrenome, apelido, apelidos, achternaam, familienaam, efternamn, efternavn,"
        "etternavn, sukunimi, nazwisko, příjmení, priezvisko, vezetéknév, prezime, priimek, soyad,"
        "soyadı, фамилия, прізвище, επώνυμο, 姓, 성, שם משפחה, اسم العائلة"
    ),
    Kind.STUDENT_NUMBER: phrases(
        "student number, student no, student ID, ID number, SIS user ID, registration number,"
        "matriculation number, matric no, SID, roll no, enrollment number, OrgDefinedId,"
        "roll number, Matrikelnummer,"
        "Matrikelnr, Matrikel, Matr Nr, Mtknr, ID-Nummer, numéro étudiant,"
        "numéro d'étudiant, n° étudiant, code étudiant, numéro d'identification, matricule,"
        "matrícula, matricola, número de ID, studentnummer, opiskelijanumero, numer albumu,"
        "nr albumu, numer indeksu, UČO, osobní číslo, Neptun kód, öğrenci no, 学号, 學號, 学籍番号,"
        "학번"
    ),
    Kind.USER: phrases(
        "user name, login, login ID, NetID, Benutzername, Anmeldename, Nutzername, Kennung,"
        "nom d'utilisateur, identifiant, nombre de usuario, usuario, nome utente, nome de usuário,"
        "gebruikersnaam, uživatelské jméno, имя пользователя, логин"
    ),
    Kind.MAIL: phrases(
        "mail, email, mail address, email address, E-Mail-Adresse, courriel, correo, sähköposti,"
        "e-post, почта, 邮箱, メールアドレス, 이메일"
    ),
    Kind.ID: phrases("ID, user ID, UID, Integration ID"),
    Kind.NAME: phrases("name, names, full name, nom, nombre, nombres, nome, naam, namn, navn"),
}
"""These also count as a part of a header, such as `FAMILY_NAME_OF_STUDENT`. The first one wins."""

_WHOLE = {
    Kind.FIRST: phrases(
        "first, first middle, student first, student first middle, given, fname, meno, ad, adı"
    ),
    Kind.LAST: phrases("last, student last, family, lname"),
    Kind.NAME: phrases(
        "student, students, student name, your name, display name, participant, participants,"
        "last first, last first middle, student last student first,"
        "student last student first middle,"
        "Name (Original Name), Teilnehmer, Studierende, vollständiger Name, Name Vorname,"
        "Nachname Vorname, Vorname Name, Vorname Nachname, nom complet, nom et prénom, nom prénom,"
        "étudiant, nombre completo, nombre y apellidos, apellidos y nombre, nome completo,"
        "cognome e nome, nome e cognome, volledige naam, nimi, imię i nazwisko, jméno a příjmení,"
        "celé jméno, név, nume, ime, ad soyad, adı soyadı, họ và tên, họ tên, nama, ФИО, ПІБ,"
        "ονοματεπώνυμο, 姓名, 氏名, 名前, 이름, 성명, الاسم, שם"
    ),
    Kind.STUDENT_NUMBER: phrases("Perm #"),
    Kind.ID: phrases("identifier, código"),
    Kind.NUMBER: phrases("number, no, nr, Nummer, numéro"),
    Kind.ROLE: phrases("role, roles, Rolle, Rolle/Status, Role/Status, rol"),
    Kind.CODE: phrases(f"{CODE}, PIN"),
    Kind.OURS: frozenset(map(fold_name, (SHOWN_AS, *KNOWN_BY))),
}

_OTHER = phrases(
    "seat, desk, room, locker, group, groups, team, section, class, course, meeting, topic, phone,"
    "telephone, mobile, tel, zip, postal, postcode, city, country, date, birth, year, time, status,"
    "grade, score, points, total, quiz, assignment, exam, file, major, program, programme, school,"
    "department, institution, comment, comments, notes, gender, parent, guardian, teacher, tutor,"
    "instructor, advisor, supervisor, partner, phonetic, password, Platz, Sitzplatz, Raum, Gruppe,"
    "Klasse, Kurs, Übung, Telefon, Handy, PLZ, Ort, Studiengang, groupe, classe, place, grupo,"
    "teléfono, telefono, asiento, lab, bench, table, station, computer, PC, device, session,"
    "submission, attempt, response, marker, grader, Bewerter"
)
"""A header with one of these words is about something else, or about another person."""

_EXACT = {title: kind for kind, titles in (*_PARTS.items(), *_WHOLE.items()) for title in titles}


@lru_cache(maxsize=4096)  # Each cell is tested, and marks repeat.
def exact_kind(text: str) -> Kind | None:
    """The kind of a column whose whole header is known."""
    return _EXACT.get(fold_name(text[:CHARACTERS_MAX]))


@lru_cache(maxsize=1024)
def header_of(text: str) -> HeaderKind:
    """What this header says."""
    if kind := exact_kind(text):
        return HeaderKind(kind, is_exact=True)
    words = words_of(text)
    if len(words) > WORDS_MAX or not _OTHER.isdisjoint(words):
        return HeaderKind(Kind.OTHER)
    ends = range(len(words) + 1)
    runs = {"".join(words[start:end]) for end in ends for start in range(end)}
    kinds = [kind for kind, titles in _PARTS.items() if runs & titles]
    if Kind.FIRST in kinds and Kind.LAST in kinds:
        return HeaderKind(Kind.NAME)
    return HeaderKind(kinds[0] if kinds else Kind.UNKNOWN)
