"""pyproject.toml declares each package that the source imports.

A package that is only installed because another one needs it can vanish with that one's next
version, and has no lower bound.
"""

import re
import sys
import tomllib

import pytest

from tests.test_layers import MODULES, PACKAGE, imported_names, module_name

DISTRIBUTIONS = {"argon2": "argon2-cffi", "Crypto": "pycryptodome", "pbk": "py-bitcoinkernel"}
"""Modules whose package has another name."""

NOT_DECLARED = {
    "_typeshed": "only mypy reads it",
    "pandas": "only a caller who asks for a data frame needs it",
}
"""Modules that are only looked up, each with the reason."""


def declared():
    """The names of the dependencies, with those of all extras for users."""
    text = (PACKAGE.parents[1] / "pyproject.toml").read_text(encoding="utf-8")
    project = tomllib.loads(text)["project"]
    del project["optional-dependencies"]["test"]
    lists = [project["dependencies"], *project["optional-dependencies"].values()]
    return {re.match(r"[\w.-]+", line)[0].lower() for lines in lists for line in lines}


def foreign_modules(module, source, *, is_package=False):
    names = [*imported_names(module, source, is_package=is_package)]
    names += re.findall(r'import_module\(\s*f?"(\w+)', source)
    return {name.partition(".")[0] for name in names} - sys.stdlib_module_names - {"nonsuch"}


@pytest.mark.slow
def test_each_imported_package_is_declared():
    packages, missing = declared(), {}
    for path in MODULES:
        source, is_package = path.read_text(encoding="utf-8"), path.name == "__init__.py"
        for name in foreign_modules(module_name(path), source, is_package=is_package):
            if DISTRIBUTIONS.get(name, name).lower().replace("_", "-") not in packages:
                missing[name] = module_name(path)
    assert missing.keys() == NOT_DECLARED.keys(), missing


@pytest.mark.parametrize(
    "source",
    [
        "import os, yaml.nodes, nonsuch",
        "def later():\n    from yaml import load",
        'importlib.import_module("yaml.nodes")',
    ],
)
def test_each_form_of_import_is_found(source):
    assert foreign_modules("nonsuch.support.text.rows", source) == {"yaml"}
