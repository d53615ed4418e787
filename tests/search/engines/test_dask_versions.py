"""Later versions of Dask and tornado: the installed ones, with a name removed or changed."""

import subprocess
import sys

import pytest

from nonsuch import LocalError
from nonsuch.search.engines.factory import open_engine
from tests.search.engines.dask_processes import PATIENCE_SECONDS, dask_processes, patient
from tests.test_layers import MODULES, imported_names, module_name

distributed = pytest.importorskip("distributed", reason="the extra `dask` is not installed")

REFUSAL = f"cannot use Dask {distributed.__version__} .*"


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with patient(), dask_processes(tmp_path_factory.mktemp("dask")) as cluster:
        cluster.scheduler()
        cluster.worker()
        yield cluster.address


def test_only_public_names_of_dask_are_imported():
    names = {
        name.removeprefix("distributed.")
        for path in MODULES
        if "distributed" in (source := path.read_text(encoding="utf-8"))
        for name in imported_names(module_name(path), source)
        if name.startswith(("dask.", "distributed."))
    }
    assert "Client" in names
    assert names <= set(distributed.__all__)


def test_a_dask_without_a_class_is_named(address, monkeypatch):
    monkeypatch.delitem(sys.modules, "nonsuch.search.engines.dask")
    monkeypatch.delattr(distributed, "KilledWorker")
    with pytest.raises(LocalError, match=REFUSAL + "KilledWorker"):
        open_engine(address).close()


def test_a_dask_without_a_method_is_named(address, monkeypatch):
    monkeypatch.delattr(distributed.Client, "run")
    with pytest.raises(LocalError, match=REFUSAL + "'run'"):
        open_engine(address).close()


def test_a_dask_without_a_parameter_is_named(address, monkeypatch):
    monkeypatch.setattr(distributed.Client, "run", lambda *_arguments, workers: None)
    with pytest.raises(LocalError, match=REFUSAL + "on_error"):
        open_engine(address).close()


def test_a_dask_with_other_fields_is_not_taken_for_an_empty_cluster(address, monkeypatch):
    nthreads = distributed.Client.nthreads

    async def with_fields(client):
        return {worker: {"threads": 1} for worker in await nthreads(client)}

    monkeypatch.setattr(distributed.Client, "nthreads", with_fields)
    with pytest.raises(LocalError, match=REFUSAL + "dict"):
        open_engine(address).close()


def test_an_option_that_dask_does_not_know_breaks_no_call(address, monkeypatch):
    submit = distributed.Client.submit
    monkeypatch.setattr(distributed.Client, "submit", lambda *a, **k: submit(*a, **k, removed=1))
    engine = open_engine(address)
    try:
        assert engine.executor.submit(abs, -1).result(PATIENCE_SECONDS) == 1
    finally:
        engine.close()


WITHOUT_CLOSE_FD = """
import inspect, sys
from tornado import iostream
exec(inspect.getsource(iostream).replace("close_fd", "_close_file"), vars(iostream))

from nonsuch.search.engines.factory import open_engine
from tests.search.engines.dask_processes import patient
with patient():
    engine = open_engine(sys.argv[1])
    print(engine.executor.submit(abs, -1).result(), hasattr(iostream.SSLIOStream, "close_fd"))
    engine.close()
"""


def test_a_tornado_without_close_fd_works_and_is_not_changed(address, pytestconfig):
    command = [sys.executable, "-c", WITHOUT_CLOSE_FD, address]
    done = subprocess.run(command, capture_output=True, text=True, cwd=pytestconfig.rootpath)
    assert (done.stdout, done.stderr) == ("1 False\n", "")
