"""The table of all networks: the built-in ones, and those of other packages (plug-ins).

A network declares itself once, with a `Network` in its `__init__.py`. The declaration names each
part by its *import path*: `module:name`, in the network's package if it begins with a dot. A part
is imported when it is first needed, and its type is checked then.

Another package names its declaration in an entry point of the group `nonsuch.networks`.
"""

from __future__ import annotations

import inspect
import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from nonsuch.errors import LocalError

__all__ = ["Command", "Network"]

CENTRE = ("pool", "race", "peer", "gossip", "coordinator")
"""The folders in `networks/`, in the order in which lists show them."""

EXTRAS = ("nonsuch.extras.bitcoin", "nonsuch.extras.homework", "nonsuch.extras.contest")
"""The packages with further declarations. An installation may leave their folder out."""

USUAL = CENTRE[0]
"""The network that a command takes if a person names none."""

GROUP = "nonsuch.networks"


@dataclass(frozen=True)
class Command:
    """A command. The parameters of the function at `place` are its arguments and options.

    Its help is the `summary`, the docstring of the function, and then the text from the function
    at `epilog`, which gets the typed words. `commands` are the commands below it. If it
    `takes_unknown` options, they are in the `args` of its context.
    """

    place: str
    summary: str
    commands: Mapping[str, Command] = field(default_factory=dict)
    epilog: str = ""
    takes_unknown: bool = False


@dataclass(frozen=True)
class Network:
    """The declaration of the network in this `package`. Each part is optional.

    Its `commands` stand in this `section` of `nonsuch --help`. The other texts are import paths:

    - `plan`: its `Plan`, with its roles and links;
    - `processes`: a class based on `ProcessFleet`, for `nonsuch up`;
    - `simulated`: a class based on `SimulatedFleet`, for `nonsuch up --sim`;
    - `demo`: a class based on `ProcessFleet`, for `nonsuch up --demo`. It starts with two members,
      and its `run` reports each line to print as the fact `Demonstrated`, and returns;
    - `scenarios`: classes based on `Scenario`, by their names in `nonsuch simulate`;
    - `roles`: classes based on `Role`, by their names in `nonsuch check`;
    - `picture`: a class based on `Part`, which makes the dashboard's rows of its facts;
    - `actions`: a dict with an `Action` for each path that its page's buttons post to;
    - `solver`: a function that has the network search for `nonsuch solve --pool`;
    - `miner`: a function that `nonsuch miner` calls if it has reached this network, not a pool;
    - `search_client`: a function that makes the client for the `--pool` of other nodes;
    - `simulated_pool`: a function that adds such a pool, and its miners, to a scenario;
    - `records`: for each kind of node, the module that reads its journals of format 1;
    - `verifiers`: for each kind of node with a chain, its `Verifier` for `nonsuch journal verify`.

    `view` is the folder in the package that has `view.js`, which draws the rows in the browser.
    By default the dashboard shows a chain of blocks. `pages` says what further pages have: the
    dashboard serves the view's `NAME.html` at `/NAME`, and prints this address. It also serves
    `downloads`, paths of text files from the package's folder, by their names.
    """

    package: str
    commands: Mapping[str, Command] = field(default_factory=dict)
    section: str = "Plug-ins"
    plan: str = ""
    processes: str = ""
    simulated: str = ""
    scenarios: Mapping[str, str] = field(default_factory=dict)
    picture: str = "nonsuch.web.pictures.chain:ChainPart"
    solver: str = ""
    records: Mapping[str, str] = field(default_factory=dict)
    view: str = ""
    pages: Mapping[str, str] = field(default_factory=dict)
    downloads: tuple[str, ...] = ()
    roles: Mapping[str, str] = field(default_factory=dict)
    demo: str = ""
    search_client: str = ""
    verifiers: Mapping[str, str] = field(default_factory=dict)
    simulated_pool: str = ""
    miner: str = ""
    actions: str = ""

    @property
    def page(self) -> Path | None:
        """The folder with `view.js`; None if the network has none."""
        return self._folder / self.view if self.view else None

    @property
    def served(self) -> dict[str, Path]:
        """The files of its `pages` and `downloads`, by their addresses."""
        pages = {name: self._folder / self.view / f"{name}.html" for name in self.pages}
        return pages | {Path(path).name: self._folder / path for path in self.downloads}

    @property
    def _folder(self) -> Path:
        return Path(inspect.getfile(import_module(self.package))).parent

    def load[T](self, place: str, kind: type[T]) -> T:
        """The object at `place`. Raises `LocalError` if it is missing, or of another type."""
        module, _, name = place.partition(":")
        with _plug_in_errors_as_local(self.package, place):
            loaded: object = import_module(module, self.package)
            loaded = getattr(loaded, name) if name else loaded
            if not isinstance(loaded, kind):
                raise TypeError(f"it must be a {kind.__name__}, not {type(loaded).__name__}")
        return loaded

    def load_class[T](self, place: str, base: type[T]) -> type[T]:
        """The class at `place`. Raises `LocalError` unless it is a complete subclass of `base`."""
        loaded = self.load(place, type)
        with _plug_in_errors_as_local(self.package, place):
            if not issubclass(loaded, base):
                raise TypeError(f"its class must be based on {base.__name__}")
            if missing := sorted(getattr(loaded, "__abstractmethods__", ())):
                raise TypeError(f"its class must define {', '.join(missing)}")
        return loaded


@contextmanager
def _plug_in_errors_as_local(package: str, reference: str) -> Iterator[None]:
    """Turn a failure of a plug-in's code into a `LocalError` that names the plug-in."""
    try:
        yield
    except (Exception, SystemExit) as error:
        if package.partition(".")[0] == "nonsuch":
            raise
        raise LocalError(
            f"cannot load {reference} of the plug-in {package}: {type(error).__name__}: {error};"
            " repair or uninstall its package"
        ) from error


STUDY = Network("nonsuch.study", picture=".web.picture:StudyPart", view="web/page")
"""A dashboard shows a study as it shows a network."""


@cache
def own_declarations() -> tuple[Network, ...]:
    """Those of this package. That of the homework has only a command and roles."""
    extras = EXTRAS if find_spec("nonsuch.extras") else ()
    packages = (*(f"nonsuch.networks.{name}" for name in CENTRE), *extras)
    return tuple(import_module(package).NETWORK for package in packages)


@cache
def built_in() -> Mapping[str, Network]:
    """The networks of this package, by name."""
    return {own.package.rpartition(".")[2]: own for own in own_declarations() if own.plan}


@cache
def plug_ins() -> Mapping[str, Network]:
    """The networks of other packages, by name. A broken one is logged and left out."""
    from importlib.metadata import entry_points  # It takes longer than a short search.

    loaded: dict[str, Network] = {}
    for point in sorted(entry_points(group=GROUP), key=lambda point: (point.name, point.value)):
        try:
            with _plug_in_errors_as_local(point.name, point.value):
                if point.name in (*built_in(), "study", *loaded):
                    raise ValueError("another network has this name")
                loaded[point.name] = _validate_network(point.load())
        except LocalError as error:
            logging.getLogger(__name__).warning("%s", error)
    return loaded


def _validate_network(network: object) -> Network:
    if not isinstance(network, Network):
        raise TypeError(f"it must be a Network, not {type(network).__name__}")
    for kind, parts in (
        (Command, network.commands),
        (str, network.scenarios),
        (str, network.roles),
    ):
        if not all(type(name) is str and isinstance(part, kind) for name, part in parts.items()):
            raise TypeError(f"each value of {parts} must be a {kind.__name__}, with a text as key")
    if network.page and not (network.page / "view.js").is_file():
        raise ValueError(f"its view is missing: there is no file {network.page / 'view.js'}")
    return network


def networks() -> Iterator[tuple[str, Network]]:
    """All networks and their names. Plug-ins are only imported after the last built-in one."""
    yield from built_in().items()
    yield from plug_ins().items()


def find(name: str) -> Network:
    """The network of this name. Raises `LocalError` for an unknown name."""
    network = STUDY if name == "study" else built_in().get(name) or plug_ins().get(name)
    if network is None:
        names = ", ".join(dict(networks()))
        raise LocalError(f"there is no network {name[:80]!r}: choose from {names}")
    return network
