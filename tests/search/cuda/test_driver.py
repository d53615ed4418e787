"""Searches use NVIDIA's cards after a plain installation, and get over their faults."""

import contextlib
import hashlib
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time

import pytest

import nonsuch
from nonsuch import Halt, Lowest, Puzzle
from nonsuch.errors import KernelUnavailable
from nonsuch.search import gpus
from nonsuch.search.gpu import process as gpuprocess
from nonsuch.search.gpu import variants
from nonsuch.search.gpu.buffers import TimingJob
from nonsuch.search.gpu.cards import Cards, each_once
from nonsuch.search.gpu.cuda import MIXES, Cuda
from nonsuch.search.gpu.driver import Card
from nonsuch.search.gpu.process import DriverFailed, GpuProcess
from nonsuch.search.gpu.webgpu import WebGpu
from nonsuch.search.gpus import GpuScanner, gpus_of, open_gpu
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.support.basics import once_log
from tests.cli.conftest import run_here
from tests.helpers.needs import lacks
from tests.processes.conftest import EVENT_SECONDS, Network, Process, answer_of

TEXT, NONCES = "on a card", range(10**8, 10**8 + 300_000)
PUZZLE = Puzzle(TEXT, hash="md5")
FIELD = Field(PUZZLE, 9)
SOLVE = "solve", TEXT, "--hash", "md5", "--json", "--checkpoint", "off"
RANGE = "--start", str(NONCES.start), "--upto", str(NONCES[-1])
ENDLESS = "--start", str(10**12), "--zeros", "15"


def lowest(nonces=NONCES):
    return min(nonces, key=lambda nonce: hashlib.md5(f"{TEXT}{nonce}".encode()).digest())


def loaded(choice=""):
    """The first of these cards, with code: processors would finish the range before it has any."""
    gpu, *_ = gpus_of(choice).load(None)
    gpu.load(FIELD.layout)
    return gpu


def wait_until(condition):
    deadline = time.monotonic() + EVENT_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_solve_gives_the_answer_of_hashlib_and_no_thread_spins(model):
    loaded()
    answer = json.loads(run_here(*SOLVE, *RANGE, "--engine", "gpu").output)
    assert (answer["nonce"], answer["gpus"], answer["threads"]) == (
        lowest(),
        ["1 (NVIDIA H200)"],
        0,
    )
    assert model.events()["launch"] > 2
    assert model.events()["spin"] == 0


def test_python_searches_on_the_card_that_it_names(model):
    model.set("MODEL_CARDS", "NVIDIA H200:9,Tesla P100:6")
    loaded("p100")
    bounds = {"start": NONCES.start, "upto": NONCES[-1]}
    assert nonsuch.solve(PUZZLE, **bounds, engine="gpu", device="p100").nonce == lowest()
    assert model.events(1)["launch"] > 2
    assert not model.events(0)


@pytest.mark.parametrize("options", [("--engine", "gpu"), ("--device", "1", "--threads", "1")])
def test_a_command_compiles_its_code_while_it_searches(model, options):
    with contextlib.closing(Process(*SOLVE, *ENDLESS, *options, before=["env"])) as solve:
        wait_until(lambda: model.events()["launch"] > model.events()["load"])  # Not a check.
        solve.signal(signal.SIGINT)
        assert solve.wait() == 130
        assert json.loads(solve.output)["gpus"] == ["1 (NVIDIA H200)"]


@pytest.mark.parametrize("goal", [("--upto", "50_000"), ("--zeros", "4"), RANGE])
def test_cards_that_search_alone_search_a_short_range_too(model, goal):
    done = run_here(*SOLVE, *goal, "--engine", "gpu")
    answer = json.loads(done.output)
    assert answer["nonce"] == json.loads(run_here(*SOLVE, *goal, "--threads", "1").output)["nonce"]
    assert (len(answer["gpus"]), answer["threads"], done.errors) == (1, 0, "")


@pytest.mark.parametrize("goal", [("--upto", "9999"), ("--zeros", "1")])
def test_the_log_says_that_the_nonces_are_too_few_for_a_card(model, goal):
    once_log.logged.clear()
    model.set("MODEL_CARDS", "NVIDIA H200:9,NVIDIA H200:9")
    done = run_here(*SOLVE, *goal, "--engine", "gpu")
    answer = json.loads(done.output)
    assert (answer["gpus"], answer["threads"]) == ([], 1)
    assert "in place of the GPUs: the nonces are too few" in done.errors


def test_a_timeout_does_not_wait_for_the_code_of_a_card(model):
    begins = model.fault("cuModuleLoadData", "hang")
    gpus_of().load(None)
    begins.touch()
    began = time.monotonic()
    run_here(*SOLVE, *RANGE, "--engine", "gpu", "--timeout", "0.3")
    assert time.monotonic() - began < gpuprocess.COMPILE_SECONDS_MAX / 2


def test_the_threads_of_failed_cards_keep_to_the_allowed_processors(model, monkeypatch):
    model.set("MODEL_CARDS", "NVIDIA H200:9,NVIDIA H200:9")
    model.set("SLURM_CPUS_PER_TASK", "1")
    model.fault("cuLaunchKernel", 719).touch()
    searching, counts, search_stripe = set(), [], Searcher._search_stripe

    def counted(searcher, stripe, scanner):
        searching.add(scanner)
        counts.append(len(searching))
        search_stripe(searcher, stripe, scanner)
        searching.remove(scanner)

    monkeypatch.setattr(Searcher, "_search_stripe", counted)
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=0, gpus=gpus_of())
    assert searcher.run().proof.nonce == lowest()
    assert (max(counts), searcher.threads) == (1, 1)


def test_a_search_frees_its_buffers(model):
    gpu = loaded()
    for _ in range(3):
        assert [*GpuScanner(FIELD, Halt(), gpu).candidates(10**8, 10**8 + 99, lambda: 2**30)]
    events = model.events()
    assert events["allocate"] == 4 * 4
    assert events["free"] == 3 * 4, "all but the last, which go with the next call"


FAULTS = [
    ("cuLaunchKernel", "wrong", "wrong hash"),
    ("cuStreamSynchronize", 719, "unspecified launch failure (error 719 of cuStreamSynchronize)"),
    ("cuStreamSynchronize", "hang", "no answer for"),
]


@pytest.mark.parametrize(("function", "result", "reason"), FAULTS)
def test_solve_goes_on_without_a_card_that_fails(model, monkeypatch, function, result, reason):
    begins = model.fault(function, result)
    loaded()
    if result == "hang":
        monkeypatch.setattr(gpuprocess, "ANSWER_SECONDS_MAX", 2.0)
    begins.touch()
    done = run_here(*SOLVE, *RANGE, "--engine", "gpu")
    answer = json.loads(done.output)
    assert answer["nonce"] == lowest()
    assert answer["threads"] > 0
    (line,) = done.errors.splitlines()
    assert "continuing without the GPU 1 (NVIDIA H200): " in line
    assert reason in line


def test_all_processors_take_over_from_the_last_card(model, monkeypatch):
    monkeypatch.setattr(sys.modules[Searcher.__module__], "default_threads", lambda: 5)
    begins, halt = model.fault("cuLaunchKernel", 719), Halt()
    loaded()
    begins.touch()

    def halt_with_five(_now):
        if "nonsuch-search-4" in {thread.name for thread in threading.enumerate()}:
            halt.set()

    endless = range(10**8, 10**15)
    searcher = Searcher(PUZZLE, endless, Lowest(), threads=0, gpus=gpus_of(), halt=halt)
    assert searcher.run(halt_with_five).stopped
    assert searcher.threads == 5


@pytest.fixture
def network(tmp_path):
    with contextlib.closing(Network(tmp_path)) as made:
        yield made


def job_of(network, nonces):
    return network.submit(TEXT, nonces[-1], "--start", str(nonces.start), "--hash", "md5")


@pytest.mark.parametrize(
    ("function", "result", "reason"),
    [*FAULTS[:2], pytest.param(*FAULTS[2], marks=pytest.mark.full)],  # It waits for ten seconds.
)
def test_a_miner_searches_on_its_card_and_goes_on_without_it(
    model, network, function, result, reason
):
    begins = model.fault(function, result)
    pool = network.pool("--shard-nonces", "262144")  # The miner searches a short shard itself.
    miner = network.start("miner", network.address, "--engine", "gpu", "--json")
    first, second = range(10**8, 10**8 + 2**20), range(2 * 10**8, 2 * 10**8 + 2**20)
    assert answer_of(job_of(network, first)).nonce == lowest(first)
    assert model.events()["launch"] > 10
    assert "without the GPU" not in miner.log
    assert miner.has_seen("gpu opened")
    begins.touch()
    assert answer_of(job_of(network, second)).nonce == lowest(second)
    wait_until(lambda: reason in miner.log)
    assert not pool.has_seen("cheated")


def test_a_card_that_is_wrong_from_its_start_never_searches(model, caplog):
    model.fault("cuLaunchKernel", "wrong").touch()
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=0, gpus=gpus_of())
    searcher.load_code()
    assert (searcher.run().proof.nonce, searcher.gpus) == (lowest(), ())
    assert "it computes wrong hashes" in caplog.text


# Which cards search, and why none does.


@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"MODEL_VERSION": "10020"}, "driver is too old (CUDA 10.2); install 450 or newer"),
        ({"MODEL_CARDS": ""}, "no CUDA-capable device is detected"),
        ({"CUDA_VISIBLE_DEVICES": ""}, "the variable CUDA_VISIBLE_DEVICES"),
        ({"MODEL_CARDS": "Tesla K80:3"}, "1 (Tesla K80): CUDA needs a compute capability of 5.0"),
        ({"MODEL_FAULT": "cuInit 803"}, "does not fit its kernel module"),
        ({"MODEL_FAULT": "cuModuleLoadData 221"}, "libnvidia-ptxjitcompiler"),
        ({"MODEL_FAULT": "cuDevicePrimaryCtxRetain 46"}, "exclusive mode"),
    ],
)
def test_the_message_names_the_cause(model, variables, cause):
    model.fault("none", 0).touch()
    for name, value in variables.items():
        model.set(name, value)
    done = run_here(*SOLVE, *RANGE, "--engine", "gpu")
    assert done.code != 0
    assert cause in done.errors


def test_the_message_names_a_missing_driver_and_the_extra(model, tmp_path):
    (tmp_path / "libcuda.so.1").touch()  # It hides the driver of a machine that has one.
    model.set("LD_LIBRARY_PATH", str(tmp_path), prepend=":")
    with pytest.raises(KernelUnavailable, match=r"NVIDIA's driver is missing.*--gpus all.*`gpu`"):
        gpus_of().load(None)


def test_one_card_that_cannot_be_opened_leaves_the_others(model, caplog):
    model.set("MODEL_CARDS", "Tesla K80:3,NVIDIA H200:9")
    assert [gpu.name for gpu in gpus_of().load(None)] == ["2 (NVIDIA H200)"]
    assert "continuing without the GPU 1 (Tesla K80): CUDA needs" in caplog.text


def test_info_lists_the_cards_and_the_driver_that_lists_none(model, tmp_path):
    model.set("NONSUCH_CACHE", str(tmp_path / "cache"))
    model.set("MODEL_CARDS", "NVIDIA H200:9,Tesla K80:3")
    facts = json.loads(run_here("info", "--hash", "md5", "--json").output)
    assert [(gpu["name"], gpu["driver"]) for gpu in facts["gpus"]] == [
        ("NVIDIA H200", "CUDA 13.0"),
        ("Tesla K80", "CUDA 13.0"),
    ]
    assert [[*gpu["rates"]] for gpu in facts["gpus"]] == [["md5"], []]
    assert "compute capability" in facts["gpus"][1]["failure"]
    assert ["wgpu is not installed" in text for text in facts["unused_drivers"]] == [True]


def test_info_shows_no_rate_of_the_processors_for_a_card_that_fails(model, tmp_path):
    model.set("NONSUCH_CACHE", str(tmp_path / "cache"))
    model.fault("cuLaunchKernel", 719).touch()
    (gpu,) = json.loads(run_here("info", "--hash", "md5", "--json").output)["gpus"]
    assert gpu["rates"] == {}
    assert "launch failure" in gpu["failure"]


A, B = (Card("NVIDIA A", Cuda, "CUDA", number, maker="NVIDIA") for number in range(2))
VULKAN_A, VULKAN_B = (Card("NVIDIA A", WebGpu, "Vulkan", n, maker="NVIDIA") for n in range(2))
RADEON = Card("Radeon", WebGpu, "Vulkan", 2)


def test_a_card_of_both_drivers_is_listed_once():
    vulkan = [RADEON, VULKAN_A, VULKAN_B]
    expected = [A._replace(fallback=VULKAN_A), B._replace(fallback=VULKAN_B), RADEON]
    assert each_once([A, B], vulkan) == expected
    assert each_once([], vulkan) == vulkan


def test_a_card_does_not_fall_back_to_one_with_a_longer_name():
    vulkan = [VULKAN_B._replace(name="NVIDIA A Ti"), VULKAN_A]
    assert each_once([A], vulkan) == [A._replace(fallback=VULKAN_A)]


def test_different_choices_share_an_open_card(model):
    model.set("MODEL_CARDS", "NVIDIA H200:9,NVIDIA H200:9")
    (second,) = gpus_of("2").load(None)
    assert gpus_of("all").load(None)[1] is second


@pytest.fixture
def card_of_both(model, monkeypatch):
    """The model's card, with a real Vulkan driver as its fallback."""
    monkeypatch.delitem(sys.modules, "wgpu")
    monkeypatch.delenv("PYTHONPATH")
    with Cards() as listed:
        card, *others = listed.cards
    if not others:
        lacks("gpu", "there is no GPU for Vulkan, not even a software one")
    return card._replace(fallback=others[0])


def test_vulkan_takes_a_card_for_which_cuda_has_no_compiler(model, card_of_both, caplog):
    model.fault("cuModuleLoadData", 221).touch()
    gpu = open_gpu(card_of_both, lambda _card: GpuProcess())
    assert gpu.card == card_of_both.fallback
    assert "libnvidia-ptxjitcompiler" in caplog.text
    assert gpu.load(FIELD.layout)


@pytest.mark.parametrize(("mode", "error", "cause"), [(3, 46, "exclusive"), (2, 0, "Prohibited")])
def test_vulkan_does_not_take_a_card_that_is_reserved(model, card_of_both, mode, error, cause):
    model.set("MODEL_MODE", str(mode))
    model.fault("cuDevicePrimaryCtxRetain", error).touch()
    with pytest.raises(DriverFailed, match=cause):
        open_gpu(card_of_both, lambda _card: GpuProcess())


@pytest.mark.usefixtures("card_of_both")
def test_with_the_extra_the_log_says_once_why_a_card_does_not_join(model, caplog):
    once_log.logged.clear()
    model.fault("cuDevicePrimaryCtxRetain", 46).touch()
    for _ in range(2):
        with pytest.raises(KernelUnavailable):
            gpus.unasked_gpus().load(None)
    assert caplog.text.count("cannot use the GPU 1 (NVIDIA H200)") == 1


def test_the_log_says_why_only_vulkan_lists_a_card_of_nvidia(
    model, card_of_both, monkeypatch, caplog
):
    model.fault("cuInit", 803).touch()
    card = card_of_both.fallback._replace(maker="NVIDIA")
    monkeypatch.setattr(Cards, "chosen", lambda *_: {1: card})
    monkeypatch.setattr(gpus, "open_gpu", lambda *_: "open")
    assert gpus_of().load(None) == ("open",)
    assert re.search("which is slower. CUDA finds no GPU: .*kernel module", caplog.text)


def test_with_the_extra_a_card_joins_unasked(card_of_both):
    assert [gpu.card.name for gpu in gpus.unasked_gpus().load(None)] == [card_of_both.name]


def test_without_the_extra_no_card_joins_unasked_and_a_pipe_gets_no_advice(model, caplog):
    with pytest.raises(KernelUnavailable, match="wgpu is not installed"):
        gpus.unasked_gpus().load(None)
    assert not model.events()
    assert not caplog.text


def test_a_long_search_in_a_terminal_says_once_which_option_uses_the_card(model):
    model.set("MODEL_CARDS", "Tesla K80:3,NVIDIA H200:9")
    ours, theirs = os.openpty()
    command = [sys.executable, "-m", "nonsuch", *SOLVE, *ENDLESS]
    with (
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=theirs) as solve,
        os.fdopen(ours, "rb", buffering=0) as terminal,
    ):
        os.close(theirs)
        seen = b""
        while b"left on average" not in seen.partition(b"is not used")[2]:
            seen += terminal.read(2**16)
        solve.send_signal(signal.SIGINT)
        with contextlib.suppress(OSError):  # So Linux says that the other end was closed.
            while piece := terminal.read(2**16):
                seen += piece
        assert json.load(solve.stdout)["gpus"] == []
    assert seen.count(b"the GPU 2 (NVIDIA H200) is not used") == 1
    assert b"--device 2," in seen
    assert not model.events(1)


# The choice of a variant.


@pytest.fixture
def timings(model, monkeypatch, tmp_path):
    """Invented seconds by variant, and the pairs of variants that were timed."""
    model.set("NONSUCH_CACHE", str(tmp_path / "cache"))
    seconds, pairs, names = {}, [], {}
    compile_and_check = gpus.Gpu._compile_and_check

    def named(gpu, code):
        program = compile_and_check(gpu, code)
        names[program] = code[1]
        return program

    def invented(_job, programs, _rounds):
        pairs.append([names[program] for program in programs])
        return [seconds[name] for name in pairs[-1]]

    monkeypatch.setattr(gpus.Gpu, "_compile_and_check", named)
    monkeypatch.setattr(TimingJob, "seconds", invented)
    return seconds, pairs, names


@pytest.mark.parametrize(
    ("name", "times", "best", "count"),
    [
        ("sha256", (10, 9, 9.1, 8, 7, 9, 1, 1), "6 % of rotations", 5),
        ("sha256", (10, 20, 1, 1, 1, 1, 1, 1), "plain", 1),
        ("sha3_256", (10, 10, 10, 1, 9, 8, 7, 6.99), "40 % of rotations", 6),  # It has no shifts.
    ],
)
def test_the_fastest_variant_is_kept_for_later_processes(timings, name, times, best, count):
    seconds, pairs, names = timings
    seconds.update(zip(MIXES, times, strict=True))
    (gpu,), layout = gpus_of().load(None), Field(Puzzle(TEXT, hash=name), 9).layout
    assert names[gpu.load(layout)] == "additions"
    assert names[gpu.load(layout, is_retimed=True)] == best
    assert len(pairs) == count
    variants._timed.clear()
    variants._cached.clear()
    assert variants.known_variant(gpu.card, layout) == best
    assert variants.known_variant(gpu.card._replace(name="another"), layout) is None


def test_an_old_card_begins_with_plain_code(model, timings):
    model.set("MODEL_CARDS", "Tesla P100:6")
    assert timings[2][loaded().program(FIELD.layout)] == "plain"


def test_a_long_search_changes_to_the_fastest_variant(timings, monkeypatch):
    seconds, _, names = timings
    seconds.update(dict.fromkeys(MIXES, 2), plain=1)
    monkeypatch.setattr(gpus, "TIMING_WORTH_SECONDS", 0)
    used, halt, reserve = set(), Halt(), GpuScanner._reserve_buffers

    def noted(scanner):
        used.add(names[scanner._program])
        return reserve(scanner)

    monkeypatch.setattr(GpuScanner, "_reserve_buffers", noted)
    gpu = loaded()
    searcher = Searcher(PUZZLE, range(10**8, 10**9), Lowest(), threads=0, gpus=gpus_of(), halt=halt)
    searcher.run(lambda _now: halt.set() if "plain" in used else None)
    assert used == {"additions", "plain"}
    assert not gpu.failure


def test_a_timing_runs_whole_jobs_on_the_card(model):
    program = loaded().load(FIELD.layout)
    (seconds,) = TimingJob(FIELD.layout).seconds([program], rounds=2)
    assert seconds > 0
    assert model.events()["launch"] >= 1 + 1 + 2, "the check, a first size, and the rounds"
