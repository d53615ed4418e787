"""Which tests run when. `selection.py` applies these lists.

    quick   `pytest`, `python3 dev.py test`
    ci      `.ci/run`, with the quick tests
    full    `.ci/run --full`, with all others

An entry is a folder, a file or a test in tests/. The longest entry that fits a test gives its tier,
and a test without an entry is quick. Marks make exceptions: `slow` moves a quick test to ci, and
`quick` and `full` move any test to that tier.
"""

QUICK = (
    # Of the drivers and commands: the journal, the ledgers, and the client.
    "cli/test_journal.py",
    "cli/test_ledgers.py",
    "cli/test_requests.py",
    "cli/test_series.py",
    "live/test_backups.py",
    "live/test_commits.py",
    "live/test_damage.py",
    "live/test_earlier.py",
    "live/test_files.py",
    "live/test_journal.py",
    "live/test_journalfile.py",
    "live/test_ledgers.py",
    "live/test_power_cuts.py",
)

CI = (
    # The five networks: real processes and sockets, many seeds, and the wires.
    "faces",
    "fleets",
    "live",
    "measured",
    "networks/coordinator/test_header_wire.py",
    "networks/gossip/test_gossip_wire.py",
    "networks/peer/test_pickle_dialect.py",
    "networks/peer/test_text_dialect.py",
    "networks/peer/test_wire.py",
    "networks/peer/test_wire_fuzz.py",
    "networks/pool/test_gob.py",
    "networks/pool/test_liteminer.py",
    "networks/pool/test_wire.py",
    "networks/race/test_race_wire.py",
    "processes",
    "scenarios",
    "sim",
    "web",
    # The search: engines, GPUs, other processors, and rarer kinds of puzzles.
    "search/cuda",
    "search/engines",
    "search/test_algorithms.py",
    "search/test_arm64.py",
    "search/test_backends.py",
    "search/test_emulated.py",
    "search/test_forms.py",
    "search/test_functions.py",
    "search/test_gpus.py",
    "search/test_instructions.py",
    "search/test_measure.py",
    "search/test_retiming.py",
    "search/test_scrypt.py",
    "search/test_versions.py",
    "search/test_webassembly.py",
    "work/test_numbers.py",
    # Commands, the pages that show them, and the rules for the source.
    "cli",
    "machines",
    "test_layers.py",
    "manual/test_manual.py",
    "manual/test_pasting.py",
    "support/test_program.py",
    "manual/test_readme.py",
    "project/test_words.py",
    # A few tests each of browsers, Dask and studies.
    "browser/test_pool.py",
    "browser/test_race.py",
    "search/engines/test_dask.py::test_a_cluster_of_this_machine_finds_the_lowest_hash",
    "study/test_theory.py",
    "study/test_verify.py",
    # The extras, except for what `FULL` lists.
    "extras",
    "extras/homework/test_command.py",
    "extras/homework/test_reports.py",
)

FULL = (
    # Browsers, notebooks and the website.
    "browser",
    "extras/pages",
    "notebooks",
    "manual/test_site.py",
    "web/test_picture_bounds.py",
    "web/test_replay.py",
    "extras/play/test_tab.py",
    # Classes.
    "extras/homework",
    "extras/contest/processes/test_contest_page.py",
    "extras/contest/processes/test_contest_programs.py",
    "processes/test_homework.py",
    "extras/contest/test_scenario.py",
    # Clusters and GPU drivers.
    "processes/test_dask.py",
    "processes/test_mpi.py",
    "search/engines/test_dask.py",
    "search/engines/test_dask_cluster.py",
    "search/engines/test_dask_versions.py",
    "search/test_gpu_process.py",
    # Bitcoin.
    "extras/bitcoin/bitcoind",
    "extras/bitcoin/processes/test_bitcoin_counterparts.py",
    "extras/bitcoin/processes/test_bitcoin_miner.py",
    "extras/bitcoin/processes/test_bitcoin_pool.py",
    "extras/bitcoin/processes/test_stratum2.py",
    "extras/bitcoin/realnode",
    "extras/bitcoin/test_scenario.py",
    # Studies.
    "cli/test_study.py",
    "cli/test_studyoutput.py",
    "cli/test_studypapers.py",
    "study",
    # The types in programs of users.
    "processes/test_local_pool_scripts.py::test_mypy_accepts_that_program_and_rejects_wrong_names",
    "search/test_solving.py::test_mypy_knows_the_result_and_rejects_a_wrong_name",
    # Installations, and the models of other systems and machines.
    "lab",
    "machines/test_commands.py",
    "machines/test_open_files.py",
    "machines/test_pause.py",
    "macos",
    "processes/test_decoys.py",
    "processes/test_plugins.py",
    "project/test_dev.py",
    "project/test_release.py",
    "windows",
)

SYSTEM_CALLS = (
    "cli",
    "extras/bitcoin/cli",
    "extras/bitcoin/cores/test_bitcoin_kernel.py",
    "extras/bitcoin/live",
    "extras/bitcoin/processes/test_bitcoin.py::test_the_miner_starts_again_after_its_end",
    "extras/bitcoin/test_bitcoin_picture.py",
    "extras/class_lists",
    "extras/contest/cli",
    "extras/contest/processes/test_contest.py::test_a_killed_contest_has_lost_no_point_that_a_student_has_seen",
    "extras/contest/web",
    "extras/play",
    "faces",
    "live",
    "machines",
    "manual/test_docstrings.py",
    "manual/test_readme.py",
    "networks/pool/test_verification.py",
    "search/test_backends.py",
    "search/test_compiler.py",
    "search/test_functions.py",
    "search/test_gpus.py",
    "search/test_machine.py",
    "search/test_scrypt.py",
    "search/test_searcher.py",
    "search/test_solving.py",
    "support/test_addresses.py",
    "support/test_program.py",
    "support/test_texts.py",
    "support/test_waiting.py",
    "web",
)
"""Tests with sockets, processes or files, for `dev.py test --macos`. It leaves out those that are
marked `slow` or belong to the tier full, and adds those that are marked `quick`."""

INVITED = (
    "processes/test_batches.py",
    "processes/test_client.py",
    "processes/test_client_as_guest.py",
    "processes/test_futures.py",
    "processes/test_job_commands.py",
    "processes/test_pool.py",
    "processes/test_pool_option.py",
    "processes/test_relay.py",
    "processes/test_solving_at_pool.py",
)
"""Tests of the pool and its clients, which `dev.py test --invite` runs on two machines of a lab
(`lab/invited.py`). It leaves out those that are marked `loopback`."""

REAL_TIME = (
    "browser",
    "cli/test_dashboards.py",
    "cli/test_info_bench.py",
    "cli/test_joining.py",
    "cli/test_ledgers.py",
    "cli/test_solve.py",
    "cli/test_start.py",
    "extras/bitcoin/live",
    "extras/bitcoin/processes",
    "extras/bitcoin/test_sharehash.py",
    "extras/pages",
    "extras/contest/processes",
    "extras/contest/web/test_contest_mining.py",
    "extras/homework",
    "faces/test_com402.py",
    "fleets/test_processes.py",
    "live",
    "machines/test_pause_timers.py",
    "processes",
    "search",
    "search/test_solving.py",
    "support/test_waiting.py",
    "web/test_mining.py",
    "web/test_server.py",
)
"""Tests with real clocks, threads or processes, which plain `.ci/run` may repeat after a failure.
List no test in virtual time: a busy machine cannot be the cause of its failure."""


def longest_entry(test: str, entries) -> str:
    """The one that fits a test's id, such as `tests/work/test_a.py::test_b[1]`; or else ""."""
    name = test.removeprefix("tests/").partition("[")[0]
    while name and name not in entries:
        name = name.rpartition("::" if "::" in name else "/")[0]
    return name
