"""The hash of the code: it changes with the code, and with nothing else."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys

from nonsuch.study.code_hash import PACKAGE, code_hash
from nonsuch.study.loading import find_experiment

ATTACK = """
from nonsuch.study import Strategy
import {}
class Mine(Strategy):
    pass
"""

PARTIAL = """
import functools, os, sys
sys.path.append(os.path.abspath("env"))
from mine import Mine
from nonsuch.study.code_hash import code_hash
from nonsuch.study.experiments.selfish import SelfishMining
print(code_hash(SelfishMining(functools.partial(Mine))))
"""


def hash_of_copy(folder):
    script = "import nonsuch.study.code_hash as c; print(c.PACKAGE.parent, c.code_hash())"
    command = [sys.executable, "-B", "-c", script]
    printed = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stdout
    place, _, found = printed.strip().rpartition(" ")
    assert folder.samefile(place)
    return found


def test_a_copy_has_the_same_hash_until_its_code_changes(tmp_path):
    shutil.copytree(PACKAGE, tmp_path / "nonsuch")
    file = tmp_path / "nonsuch" / "study" / "theory.py"
    file.write_bytes(file.read_bytes().replace(b"\n", b"\r\n"))  # As Git on Windows writes it.
    assert hash_of_copy(tmp_path) == code_hash()
    file.write_bytes(file.read_bytes().replace(b"1e-30", b"1e-20"))
    assert hash_of_copy(tmp_path) != code_hash()


def test_a_script_with_a_partial_strategy_and_a_package_of_helpers_is_covered(tmp_path):
    for folder in ("lib", "env"):
        (tmp_path / folder).mkdir()
    own, installed = tmp_path / "lib" / "conf.py", tmp_path / "env" / "installed.py"
    (tmp_path / "mine.py").write_text(ATTACK.format("lib.conf, installed"), encoding="utf-8")

    def hashed(own_text, installed_text):
        own.write_text(own_text, encoding="utf-8")
        installed.write_text(installed_text, encoding="utf-8")
        command = [sys.executable, "-B", "-c", PARTIAL]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, check=True).stdout

    assert hashed("A = 1", "B = 1") == hashed("A = 1", "B = 2") != hashed("A = 2", "B = 2")


def test_the_files_of_a_reader_count_only_for_their_own_experiment(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    helper = tmp_path / f"{re.sub(r'[^a-z0-9]', '_', tmp_path.name)}.py"
    helper.write_text("LEAD = 1\n", encoding="utf-8")
    (tmp_path / "mine.py").write_text(ATTACK.format(helper.stem), encoding="utf-8")
    mine = find_experiment(str(tmp_path / "mine.py"))
    before = code_hash(mine)
    assert code_hash(find_experiment("selfish")) == code_hash() != before
    (tmp_path / "unused.py").write_text("LEAD = 3\n", encoding="utf-8")
    assert code_hash(mine) == before
    helper.write_text("LEAD = 2\n", encoding="utf-8")
    assert code_hash(mine) != before
