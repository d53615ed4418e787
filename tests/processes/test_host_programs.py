"""Searches in programs that fork, await many of them, end their main thread, or use gevent."""

from __future__ import annotations

import os
import subprocess
import sys
import textwrap

import pytest

import nonsuch


def output_of(*parts: str, **variables: str) -> str:
    program = "\n".join(map(textwrap.dedent, parts))
    command, env = [sys.executable, "-W", "ignore", "-c", program], os.environ | variables
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=50, check=False)
    assert done.returncode == 0, done.stderr
    assert "Traceback" not in done.stderr, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def address():
    with nonsuch.LocalPool(1, threads=1) as pool:
        yield pool.address


SHOW = """
import os, sys, threading, time, nonsuch

def show(work):
    try:
        print(work(), flush=True)
    except nonsuch.NonsuchError as error:
        print(type(error).__name__, error, flush=True)
"""

IN_FORK = """
import signal

def in_fork(work):
    if not (child := os.fork()):
        signal.alarm(20)
        show(work)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
"""


@pytest.mark.posix
@pytest.mark.parametrize(
    "moment",
    [
        pytest.param("nonsuch.search.searcher <module>", marks=pytest.mark.full),
        "llvmlite.binding.targets <module>",
        "llvmlite.binding.ffi __exit__",
        pytest.param("nonsuch.search.trace.fields lane_table", marks=pytest.mark.full),
    ],
)
def test_a_fork_gets_its_kernel_whatever_another_thread_was_doing(moment):
    pytest.importorskip("llvmlite")
    program = """
    reached, solve = threading.Event(), nonsuch.solve
    module, function = os.environ["MOMENT"].split()

    def pause(frame, *_):
        is_there = frame.f_code.co_name == function and frame.f_globals["__name__"] == module
        if is_there and not reached.is_set():
            reached.set()
            time.sleep(0.2)

    def search():
        from nonsuch.search.searcher import Searcher
        nonces = range(10**6, 2 * 10**6)
        searcher = Searcher(nonsuch.Puzzle("a"), nonces, nonsuch.Lowest(), kernel_worth_nonces=1)
        searcher.load_code()
        return searcher.run().hashes

    threading.settrace(pause)
    threading.Thread(target=lambda: solve("b", zeros=14, threads=1), daemon=True).start()
    reached.wait()
    threading.settrace(None)
    in_fork(search)
    os._exit(0)
    """
    assert output_of(SHOW, IN_FORK, program, MOMENT=moment) == "1000000\n"


@pytest.mark.posix
def test_a_fork_refuses_the_engines_of_its_parent_which_go_on_working():
    program = """
    from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
    from nonsuch.search.engines.factory import open_engine

    ours = [open_engine("processes", 1), open_engine("concurrent.futures:ThreadPoolExecutor")]
    for engine in *ours, ThreadPoolExecutor(1), ProcessPoolExecutor(1):
        for run in show, in_fork, show:
            run(lambda: nonsuch.solve("hello", 999, engine=engine).nonce)
    for engine in ours:
        engine.close()
    """
    lines = output_of(SHOW, IN_FORK, program).splitlines()
    assert lines[::3] == lines[2::3] == ["227"] * 4
    assert all(line.startswith("LocalError") and "before a fork" in line for line in lines[1::3])


@pytest.mark.posix
@pytest.mark.full
def test_a_fork_refuses_the_dask_client_of_its_parent():
    pytest.importorskip("distributed")
    program = """
    from distributed import Client
    with Client(processes=False, host="tcp://127.0.0.1", dashboard_address=None) as client:
        for run in in_fork, show:
            run(lambda: nonsuch.solve("hello", 999, engine=client).nonce)
    """
    assert output_of(SHOW, IN_FORK, program).endswith("before a fork: pass a new one\n227\n")


@pytest.mark.posix
def test_a_fork_does_not_keep_a_checkpoint_locked(tmp_path):
    program = """
    import multiprocessing
    halt, pools = nonsuch.Halt(), []

    def fork(_):
        if not halt:
            pools.append(multiprocessing.get_context("fork").Pool(1))
            pools[0].apply(int)
            halt.set()

    options = dict(zeros=14, checkpoint=os.environ["FILE"], halt=halt, progress=fork)
    for _ in range(2):
        show(lambda: nonsuch.solve("a", **options))
    """
    assert output_of(SHOW, program, FILE=str(tmp_path / "saved")).count("SearchStopped") == 2


def test_awaited_searches_take_turns_and_delay_no_timeout_halt_or_look_up():
    program = """
    import asyncio, contextvars
    from nonsuch.live.async_search import SEARCHES_MAX
    number, begun, release = contextvars.ContextVar("number"), set(), threading.Event()

    def blocking(data):
        begun.add(number.get(0))
        release.wait()
        return bytes(32)

    async def search(own):
        number.set(own)
        return await nonsuch.solve_async("a", zeros=1, hash=lambda data: blocking(data), threads=1)

    async def main():
        searches = asyncio.gather(*map(search, range(SEARCHES_MAX + 5)))
        while len(begun) < SEARCHES_MAX:
            await asyncio.sleep(0.01)
        loop, halt = asyncio.get_running_loop(), nonsuch.Halt()
        await loop.getaddrinfo("localhost", 80)
        loop.call_later(0.01, halt.set)
        errors = await asyncio.gather(
            nonsuch.solve_async("a", zeros=14, timeout=0.01),
            nonsuch.solve_async("a", zeros=14, halt=halt),
            asyncio.wait_for(nonsuch.solve_async("a", zeros=14), 0.01),
            return_exceptions=True,
        )
        print(*(type(error).__name__ for error in errors), len(begun) - SEARCHES_MAX)
        release.set()
        await searches

    asyncio.run(main())
    """
    assert output_of(SHOW, program) == "SearchTimeout SearchStopped TimeoutError 0\n"


def after_main_thread(*calls: str) -> list[str]:
    program = f"""
    def late():
        threading.main_thread().join()
        import asyncio
        for call in {calls!r}:
            show(lambda: eval(call, globals() | dict(asyncio=asyncio)).nonce)

    threading.Thread(target=late).start()
    """
    return output_of(SHOW, program).splitlines()


def test_a_thread_searches_after_the_main_thread_has_ended():
    stopped, *answers = after_main_thread(
        'nonsuch.solve("hello", zeros=14, timeout=0.1)',
        'nonsuch.solve("hello", 999, engine="processes", threads=1)',
        'asyncio.run(nonsuch.solve_async("hello", 999))',
    )
    assert stopped.startswith("SearchTimeout")
    assert answers == ["227"] * 2


def test_a_thread_connects_after_the_main_thread_has_ended(address):
    named = address.replace("127.0.0.1", "localhost")
    answers = after_main_thread(
        f'nonsuch.solve("hello", 999, pool="{address}")',
        f'nonsuch.submit("{named}", "hello", upto=999)',
        f'nonsuch.Client("{named}").submit("hello", upto=999).result()',
        'nonsuch.LocalPool(1).submit("hello", upto=999).result()',
    )
    assert answers == ["227"] * 4


GEVENT = "import gevent.monkey; gevent.monkey.patch_all()"


@pytest.mark.linux
def test_under_gevent_a_search_times_out_and_lets_other_greenlets_run():
    program = """
    show(lambda: nonsuch.solve("hello", zeros=5).nonce)
    show(lambda: nonsuch.solve("hello", zeros=14, timeout=0.1))
    halt = nonsuch.Halt()
    gevent.spawn_later(0.1, halt.set)
    show(lambda: nonsuch.solve("hello", zeros=14, hash="sha512_256", halt=halt))
    show(lambda: nonsuch.solve("hello", 999, engine="processes"))
    show(lambda: nonsuch.LocalPool(1))
    """
    *lines, refusal, same = output_of(GEVENT, SHOW, program).splitlines()
    assert [line.split()[0] for line in lines] == ["156056", "SearchTimeout", "SearchStopped"]
    assert same.endswith(refusal.removeprefix("LocalError"))
    assert refusal.startswith("LocalError nonsuch starts no processes under gevent")


@pytest.mark.linux
def test_under_gevent_greenlets_share_one_client_and_a_second_one_is_refused(address):
    program = """
    import signal
    with nonsuch.Client(os.environ["POOL"]) as client:
        ask = lambda: client.submit("hello", upto=999).result().nonce
        gevent.joinall([gevent.spawn(show, ask) for _ in range(2)])
        assert signal.SIGINT not in signal.pthread_sigmask(signal.SIG_BLOCK, [])
        show(lambda: nonsuch.Client(os.environ["POOL"]))
    show(lambda: nonsuch.solve("hello", 999, pool=os.environ["POOL"]).nonce)
    """
    first, second, refusal, last = output_of(GEVENT, SHOW, program, POOL=address).splitlines()
    assert first == second == last == "227"
    assert refusal.startswith("LocalError under gevent or eventlet only one event loop")


@pytest.mark.linux
def test_under_gevent_a_fork_leaves_the_answers_of_its_parent_alone(address):
    program = """
    with nonsuch.Client(os.environ["POOL"]) as client:
        job, (reading, writing) = client.submit("hello", zeros=14), os.pipe()
        client.jobs()
        if not os.fork():
            client.job(job.id).cancel()
            client.jobs()
            os.write(writing, b"!")
            os._exit(0)
        os.read(reading, 1)  # Meanwhile no greenlet of this process runs.
        show(lambda: job.result(5))
    """
    assert output_of(GEVENT, SHOW, program, POOL=address).endswith("was cancelled\n")
