"""Which cards a program takes, with a model of the package wgpu whose cards compile nothing."""

import contextlib
import json
import sys
from types import SimpleNamespace

import pytest

import nonsuch
from nonsuch import LocalError
from nonsuch.errors import KernelUnavailable
from nonsuch.search import gpus
from nonsuch.search.gpu import webgpu
from nonsuch.search.gpu.cards import Cards
from nonsuch.search.gpu.cuda import Cuda
from nonsuch.search.gpu.driver import Card
from nonsuch.search.gpu.webgpu import WebGpu
from nonsuch.support.basics import once_log
from nonsuch.support.system import gpu_access
from tests.cli.conftest import run_here
from tests.processes.conftest import Network

pytestmark = pytest.mark.usefixtures("_patient_gpus")

VARIABLES = (
    *("CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL"),
    *("ZE_AFFINITY_MASK", "ONEAPI_DEVICE_SELECTOR"),
    *("NVIDIA_VISIBLE_DEVICES", "NVIDIA_DRIVER_CAPABILITIES"),
)


@pytest.fixture(autouse=True)
def _no_variables(monkeypatch):
    for name in VARIABLES:
        monkeypatch.delenv(name, raising=False)
    once_log.logged.clear()


def set_all(monkeypatch, variables):
    for variable in variables.split():
        monkeypatch.setenv(*variable.split("="))


def listed_with(monkeypatch, of_webgpu, of_cuda=()):
    monkeypatch.setattr(Cards, "_ask_drivers", lambda _: {Cuda: [*of_cuda], WebGpu: of_webgpu})
    with Cards() as listed:
        return listed


def vulkan(*makers):
    return [Card(maker, WebGpu, "Vulkan", n, maker=maker) for n, maker in enumerate(makers)]


# Cards of other jobs.


@pytest.mark.parametrize(
    ("variables", "left_out", "is_unmatched"),
    [
        ("", "", False),
        ("CUDA_VISIBLE_DEVICES=", "NVIDIA AMD", False),
        ("CUDA_VISIBLE_DEVICES=-1", "NVIDIA AMD", False),
        ("CUDA_VISIBLE_DEVICES=1", "NVIDIA AMD", True),
        ("CUDA_VISIBLE_DEVICES=0,-1,1", "NVIDIA AMD", True),
        ("CUDA_VISIBLE_DEVICES=GPU-8932f937,MIG-7c1e", "NVIDIA AMD", True),
        ("CUDA_VISIBLE_DEVICES=1,0", "", False),
        ("CUDA_VISIBLE_DEVICES= HIP_VISIBLE_DEVICES=0,1", "NVIDIA", False),
        ("HIP_VISIBLE_DEVICES=0", "AMD", True),
        ("ROCR_VISIBLE_DEVICES=", "AMD", False),
        ("ROCR_VISIBLE_DEVICES=0,0", "AMD", True),
        ("ROCR_VISIBLE_DEVICES=0,1 GPU_DEVICE_ORDINAL=1", "AMD", True),
        ("ZE_AFFINITY_MASK=0", "", False),
        ("ZE_AFFINITY_MASK=0.1", "Intel", True),
        ("ONEAPI_DEVICE_SELECTOR=level_zero:gpu", "", False),
        ("ONEAPI_DEVICE_SELECTOR=level_zero:0", "", False),
        ("ONEAPI_DEVICE_SELECTOR=level_zero:1", "Intel", True),
        ("ONEAPI_DEVICE_SELECTOR=opencl:cpu", "Intel", True),
        ("ONEAPI_DEVICE_SELECTOR=*:*;!*:gpu", "Intel", True),
        ("ONEAPI_DEVICE_SELECTOR=level_zero:0,1;!*:0", "Intel", True),
    ],
)
def test_webgpu_keeps_the_cards_of_a_maker_only_if_none_is_hidden(
    monkeypatch, variables, left_out, is_unmatched
):
    set_all(monkeypatch, variables)
    every = vulkan("NVIDIA", "NVIDIA", "AMD", "AMD", "Intel", "")
    listed = listed_with(monkeypatch, every)
    assert listed.cards == [card for card in every if card.maker not in left_out.split()]
    assert [problem.split()[3] for problem in listed.problems] == left_out.split()
    assert bool(listed.unmatched) == is_unmatched


def test_a_card_that_is_hidden_from_cuda_is_no_fallback(monkeypatch):
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "1")
    ours = Card("NVIDIA", Cuda, "CUDA", 0, maker="NVIDIA")
    listed = listed_with(monkeypatch, vulkan("NVIDIA", "NVIDIA"), [ours])
    assert (listed.cards, listed.problems) == ([ours], [])


def test_cards_with_two_drivers_are_listed_once():
    def adapter(driver, model):
        ids = {"backend_type": "Vulkan", "vendor_id": 0x1002, "device_id": model}
        return SimpleNamespace(info={**ids, "vendor": driver, "description": "1.0"})

    mesa = [adapter("radv", 1), adapter("radv", 1)]
    makers = [adapter("AMD", 1), adapter("AMD", 1), adapter("AMD", 2)]
    assert [*webgpu._with_one_driver(mesa + makers)] == [*mesa, makers[2]]


# Commands.

WGPU = """
import os, types
class Card:
    info = dict(backend_type="Vulkan", adapter_type="DiscreteGPU", vendor="radv", vendor_id=0x1002,
                device_id=1, device="Radeon 7900", description="1.0")
    features = set()
    def __init__(self, number):
        self.number = number
    def request_device_sync(self, **_):
        with open(os.path.dirname(__file__) + ".log", "a") as log:
            print(self.number, file=log)
        return self
    def create_shader_module(self, **_):
        raise RuntimeError("device lost")
gpu = types.SimpleNamespace(enumerate_adapters_sync=lambda: [Card(1), Card(2)])
"""

SOLVE = "solve", "hello", "--zeros", "1"


@pytest.fixture
def opened(tmp_path, monkeypatch):
    """Gives new processes two cards of one model. Returns the numbers of those that were opened."""
    extras = tmp_path / "wgpu/backends/wgpu_native/extras.py"
    extras.parent.mkdir(parents=True)
    extras.write_text("def set_instance_extras(**_): pass")
    (tmp_path / "wgpu/__init__.py").write_text(WGPU)
    (tmp_path / "wgpu.log").touch()
    (tmp_path / "libcuda.so.1").touch()  # It hides the driver of a machine that has one.
    monkeypatch.setenv("LD_LIBRARY_PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(gpus, "_opened", {})
    monkeypatch.setattr(gpus, "atexit", SimpleNamespace(register=(ends := []).append))
    gpus.gpus_of.cache_clear()
    gpus.unasked_gpus.cache_clear()
    yield lambda: (tmp_path / "wgpu.log").read_text().split()
    for end in ends:
        end()
    gpus.gpus_of.cache_clear()
    gpus.unasked_gpus.cache_clear()


@pytest.mark.parametrize(
    ("choice", "numbers"),
    [("all", [1, 2]), ("All,3", [1, 2, 3]), ("4090", [2]), ("2, 02,rtx", [2, 1]), ("001", [1])],
)
def test_a_choice_has_each_card_once(monkeypatch, choice, numbers):
    names = "RTX 3090", "RTX 4090", "llvmpipe"
    every = [Card(name, WebGpu, "", 0, is_software=name == "llvmpipe") for name in names]
    assert [*listed_with(monkeypatch, every).chosen(choice)] == numbers


def test_the_number_of_a_missing_card_is_no_part_of_a_name(monkeypatch):
    with pytest.raises(LocalError, match="there is no GPU '3'"):
        listed_with(monkeypatch, [Card("RTX 3090", WebGpu, "", 0)]).chosen("3")


@pytest.mark.slow
@pytest.mark.linux
def test_a_repeated_option_adds_cards_and_opens_each_once(opened):
    assert run_here(*SOLVE, "--device", "2", "--device", "1,1").code == 0
    assert opened() == ["2", "1"]


@pytest.mark.parametrize("command", [SOLVE, ("miner", "1"), ("up",), ("peer", "0")])
def test_an_empty_option_is_refused(command):
    done = run_here(*command, "--device", "1", "--device", "")
    assert done.code == 2
    assert "--device is empty" in done.errors


def test_python_refuses_an_empty_device():
    with pytest.raises(LocalError, match="device= is empty"):
        nonsuch.solve("hello", zeros=1, device=" ")


@pytest.mark.slow
@pytest.mark.linux
@pytest.mark.usefixtures("opened")
def test_the_log_and_info_name_each_card_with_its_number(monkeypatch, tmp_path):
    monkeypatch.setenv("NONSUCH_CACHE", str(tmp_path / "cache"))
    done = run_here("info", "--hash", "md5", "--json")
    assert [gpu["number"] for gpu in json.loads(done.output)["gpus"]] == [1, 2]
    for number in 1, 2:
        assert f"without the GPU {number} (Radeon 7900): device lost" in done.errors


@pytest.mark.slow
@pytest.mark.linux
def test_the_log_says_why_no_card_joins_a_job(opened, monkeypatch, caplog):
    monkeypatch.setenv("ROCR_VISIBLE_DEVICES", "1")
    with pytest.raises(KernelUnavailable):
        gpus.unasked_gpus().load(None)
    assert "the GPUs of AMD are left out: ROCR_VISIBLE_DEVICES is '1'" in caplog.text
    assert not opened()


@pytest.mark.slow
@pytest.mark.linux
@pytest.mark.usefixtures("opened")
def test_a_miner_logs_the_cards_that_join_unasked(tmp_path):
    with contextlib.closing(Network(tmp_path)) as network:
        network.pool(before=["env"])  # Only a new interpreter imports the model.
        miner = network.start("miner", network.address, "--json", before=["env"])
        network.start("submit", network.address, "hello", "--upto", "1e13", before=["env"])
        for number in 1, 2:
            miner.wait_for("gpu opened", number=number, name="Radeon 7900")


# Why Vulkan shows no card.


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have one advice")
@pytest.mark.parametrize(
    ("variables", "has_file", "library", "cause"),
    [
        ("NVIDIA_VISIBLE_DEVICES=all", True, None, "CAPABILITIES=compute,graphics"),
        ("NVIDIA_DRIVER_CAPABILITIES=compute,utility", True, None, "CAPABILITIES=compute,graphics"),
        ("", False, None, "give the container or service access"),
        ("NVIDIA_DRIVER_CAPABILITIES=all", True, "missing.so", "install Vulkan's loader"),
        ("", True, None, "Mesa's driver"),
    ],
)
def test_the_advice_names_what_is_missing(
    monkeypatch, tmp_path, variables, has_file, library, cause
):
    set_all(monkeypatch, variables)
    (tmp_path / "dri").mkdir()
    (tmp_path / "dri" / ("renderD128" if has_file else "by-path")).touch()
    monkeypatch.setattr(gpu_access, "DEVICES", tmp_path)
    monkeypatch.setattr(gpu_access, "VULKAN_LIBRARY", library)  # None is the program itself.
    monkeypatch.setattr(webgpu, "_adapter_handles", dict)
    with pytest.raises(KernelUnavailable, match=cause):
        WebGpu.cards()
