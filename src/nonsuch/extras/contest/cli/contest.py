"""`nonsuch contest`: a class finds blocks with programs of its own, in any language."""

from __future__ import annotations

import secrets
import sys
from pathlib import Path
from typing import Annotated

import msgspec

from nonsuch.cli import options, serving
from nonsuch.cli.join_instructions import JoinMethod, joinable
from nonsuch.cli.options import flag, is_typed, option, refuse_useless
from nonsuch.cli.serving import Job, Service
from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.cli import ColumnOptions
from nonsuch.extras.class_lists.csv_files import SEPARATORS
from nonsuch.extras.contest import namechain_wire as mit
from nonsuch.extras.contest import records
from nonsuch.extras.contest.cli.dashboard import Lecturer, LecturerOptions
from nonsuch.extras.contest.cli.file_audit import read_task
from nonsuch.extras.contest.cli.marks_files import MarksFiles
from nonsuch.extras.contest.cli.marks_tables import JOURNAL
from nonsuch.extras.contest.cli.students import facts_of, read_people
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.judge import ANSWERS_MAX
from nonsuch.extras.contest.marks import MINE, TASKS
from nonsuch.extras.contest.people import Listing
from nonsuch.extras.contest.player import ContestPlayer
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.wire import LineWire, PlayerWire
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address, Listener
from nonsuch.protocols import service_detection
from nonsuch.reporting import Fact
from nonsuch.support.text.addresses import own_host
from nonsuch.support.text.quantities import check_bounds, parse_number
from nonsuch.work.namechain import BLOCK_CHARACTERS_MAX, ZERO_BITS

SETTINGS = options.options_of(ContestSettings())

PRACTICE = {"miner10k": 1e4, "miner300k": 3e5, "miner3m": 3e6}
"""The built-in miners, and their hashes a second: a first try in Python is between the first two,
and a good program in C is faster than the last one."""

SWITCH_SECONDS = 0.0005
"""How long Python's other threads wait for the one that reads lines. With its usual 5 ms, the
journal's thread would delay all blocks by 30 ms while a student's program floods the contest."""


class PointsNotKept(Fact, frozen=True):
    """The contest has no folder, so its points are lost when it stops."""

    why: str = "add --data FOLDER to keep all points, and to get files with the marks"


_WITHOUT_NC = "Windows has no nc: `nonsuch files talk.py`, and then `py talk.py {host} {port}`"


@joinable(JoinMethod("players", "--host 0.0.0.0 lets", "{call}", remark=_WITHOUT_NC))
def contest(
    context: options.Context,
    host: options.Host = "127.0.0.1",
    port: Annotated[int, options.port("Port for players")] = service_detection.CONTEST.port,
    students: Annotated[
        Path | None, option("PATH", "List of students (.csv or .xlsx)", usual="free names")
    ] = None,
    *,
    columns: ColumnOptions,
    block_seconds: float = SETTINGS.block_seconds,
    zero_bits: int = SETTINGS.zero_bits,
    task: int = SETTINGS.task,
    max_points: Annotated[
        str | None,
        option("N[,N,N,N]", "Maximum points in each task of a round", usual="no maximum"),
    ] = None,
    mark_all: Annotated[
        bool, flag("Marks for browsers and `nonsuch miner` too", "--mark-all")
    ] = False,
    data: Annotated[
        Path | None, option("FOLDER", "Folder for the journal and the marks", usual="none")
    ] = None,
    practice: Annotated[bool, flag("Three built-in miners to beat", "--practice")] = False,
    namechain: Annotated[
        bool, flag("MIT's NameChain too, at ports 6262 and 6299", "--namechain")
    ] = False,
    watching: Annotated[LecturerOptions, "every answer"],
) -> int:
    """Students connect with nc or a program of their own, and send lines of text.

    There are four tasks: 1 find, 2 mine, 3 fast, 4 attack. The contest checks each answer at once,
    and a page in the browser shows the class. With --data, every point is on disk before its
    student gets the reply. Ctrl-C stops the contest.

    Example: nonsuch contest --host 0.0.0.0 --data week3
    """
    if students is None:
        refuse_useless(context, dict.fromkeys(columns.names(), "it needs a list; add --students"))
    sys.setswitchinterval(SWITCH_SECONDS)
    log = watching.logger()
    settings = ContestSettings(
        block_seconds=block_seconds,
        zero_bits=zero_bits,
        task=task,
        marks_all=mark_all,
        points_max=_parse_max_points("0" if max_points is None else max_points),
        takes_free_names=students is None,
        connections_max=serving.connections_possible(ContestSettings().connections_max, log),
    )
    if namechain:
        settings = msgspec.structs.replace(
            settings,
            zero_bits=zero_bits or ZERO_BITS,
            task=task if is_typed(context, "task") else MINE,
            block_characters_max=BLOCK_CHARACTERS_MAX,
            adds_start=False,  # Its chain begins with a certain block.
        )
    people: list[Person] = []
    listing = Listing()
    separator = SEPARATORS[0]
    if students is not None:
        chosen = columns.chosen()
        listed = read_people(students, chosen)
        people += listed.people
        listing = Listing((listed.columns, *listed.cells), listed.former)
        separator = listed.separator
        for fact in facts_of(students, chosen, listed):
            log(fact)
    file = None if data is None else data / JOURNAL
    journal = serving.open_journal(file, records, "contest", flag="--data FOLDER")
    if journal is None:
        log(PointsNotKept())
    miners = {secrets.token_hex(16): name for name in PRACTICE} if practice else {}
    people += (Person(name, code, records.BUILT_IN) for code, name in miners.items())
    reached = None if data is None else read_task(data)
    core = Contest(settings, serving.new_rng(), serving.origin_seconds(), people, listing, reached)
    lecturer = Lecturer(core, watching, log)
    jobs: list[Job] = [lecturer.serve, serving.send_time]
    jobs += (_practice_miner_job(code, PRACTICE[name]) for code, name in miners.items())
    if data is not None:
        jobs.append(MarksFiles(core, data, separator).keep_up_to_date)
    listeners = [Listener(host, port, LineWire)]
    if namechain:
        listeners += [
            Listener(host, mit.PORT, mit.NameChainWire),
            Listener(host, mit.SCORES_PORT, mit.NameChainScoresWire),
        ]
    return Service(
        core,
        log,
        *jobs,
        watching=watching,
        statistics=core.statistics,
        page=None if watching.headless else lecturer.page(host, data),
        listeners=listeners,
        journal=journal,
    ).run()


def _parse_max_points(text: str) -> tuple[int, ...]:
    """The maximum of each task. One number is that of all."""
    maxima = tuple(parse_number(part, "--max-points") for part in text.split(","))
    if len(maxima) not in (1, len(TASKS)):
        raise LocalError(
            f"--max-points needs one number, or one for each task such as 5,10,10,10, not"
            f" {text[:40]!r}"
        )
    for maximum in maxima:
        check_bounds(maximum, "--max-points", 0, ANSWERS_MAX)
    return maxima * (len(TASKS) // len(maxima))


def _practice_miner_job(code: str, rate: float) -> Job:
    """A job that runs a miner of this speed. It connects as students do."""

    async def run(node: Node) -> None:
        host, port = node.addresses[0]
        contest = Address(own_host(host), port, PlayerWire)
        core = ContestPlayer(code, serving.new_rng(), rate=rate)
        await Service(core, lambda _: None, dial=contest, threads=1).run_beside(node)

    return run
