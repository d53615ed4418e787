"""NVIDIA's tools from its own packages, and the model of its driver (`driver.c`)."""

import shutil
import subprocess
import sys
from collections import Counter
from importlib import metadata
from pathlib import Path
from types import SimpleNamespace

import pytest

from nonsuch.search import gpus
from nonsuch.search.gpu import variants
from tests.helpers.needs import lacks


def file_of(package, name):
    try:
        (file,) = (file for file in metadata.files(package) if file.name == name)
    except metadata.PackageNotFoundError:
        lacks("gpu", f"the package {package} is missing")
    return Path(file.locate())


@pytest.fixture(scope="session")
def ptxas():
    return file_of("nvidia-cuda-nvcc-cu12", "ptxas")


@pytest.fixture(scope="session")
def compiler():
    """The command of a C compiler that finds cuda.h."""
    header = file_of("nvidia-cuda-runtime", "cuda.h")
    if shutil.which("cc") is None:
        lacks("gpu", "there is no C compiler")
    return ["cc", "-I", header.parent]


@pytest.fixture(scope="session")
def _library_folder(compiler, tmp_path_factory):
    folder, source = tmp_path_factory.mktemp("cuda"), Path(__file__).with_name("driver.c")
    options = "-O2", "-shared", "-fPIC", "-pthread", "-o", folder / "libcuda.so.1"
    subprocess.run([*compiler, *options, source], check=True)
    (folder / "sitecustomize.py").write_text("import sys; sys.modules['wgpu'] = None")
    return folder


class Model:
    """The driver of all new processes, in a plain installation: without wgpu."""

    def __init__(self, folder, monkeypatch):
        self.set = monkeypatch.setenv
        self._log, self._begins = folder / "driver.log", folder / "begins"
        self._log.touch()
        self.set("MODEL_LOG", str(self._log))
        self.set("FAULT_BEGINS", str(self._begins))
        self.set("MODEL_CARDS", "NVIDIA H200:9")

    def fault(self, function, result):
        """Returns the file that lets the fault begin."""
        self.set("MODEL_FAULT", f"{function} {result}")
        return self._begins

    def events(self, card=0):
        lines = (line.split() for line in self._log.read_text().splitlines())
        return Counter(event for event, number in lines if number == str(card))


@pytest.fixture
def model(_library_folder, _patient_gpus, tmp_path, monkeypatch):
    monkeypatch.setenv("LD_LIBRARY_PATH", str(_library_folder), prepend=":")
    monkeypatch.setenv("PYTHONPATH", str(_library_folder), prepend=":")
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    monkeypatch.setitem(sys.modules, "wgpu", None)
    monkeypatch.setattr(variants, "_timed", {})
    monkeypatch.setattr(variants, "_cached", {})
    monkeypatch.setattr(gpus, "_opened", {})
    ends = []
    monkeypatch.setattr(gpus, "atexit", SimpleNamespace(register=ends.append))
    gpus.gpus_of.cache_clear()
    gpus.unasked_gpus.cache_clear()
    yield Model(tmp_path, monkeypatch)
    for end in ends:
        end()
    gpus.gpus_of.cache_clear()
    gpus.unasked_gpus.cache_clear()
