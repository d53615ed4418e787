"""The Python side of a browser's tab, without a browser. `../pages/test_play.py` has the whole."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import AsyncIterator

import pytest

from nonsuch.extras.play.tab import Tab
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.support.text.user_scripts import MODULE

COIN = """
from nonsuch.study import Experiment, Measure, Parameter, Ratio, Run

class Coin(Experiment):
    parameters = (Parameter("sides", "Sides of the coin", (2, 3, 4, 5, 6)),)
    measures = (Measure("heads"),)

    def run(self, point, seed):
        return Run({"heads": Ratio(seed % point.count("sides"), 10)}, 1)
"""


class Page:
    """What the page gets from a tab."""

    def __init__(self) -> None:
        self.messages: list[dict] = []
        self.ends: asyncio.Queue[str] = asyncio.Queue()
        self.tab = Tab(lambda text: self.messages.append(json.loads(text)), self.ends.put_nowait)

    async def start(self, *values: str) -> dict:
        return json.loads(await self.tab.start(*values))

    async def post(self, path: str, body: str = "{}") -> tuple[int, str]:
        answer = json.loads(await self.tab.post(path, body))
        return answer["status"], answer["text"]

    def picture(self) -> dict:
        self.messages.clear()
        self.tab.join()
        return self.messages[0]["set"]


@pytest.fixture
async def page(tmp_path, monkeypatch) -> AsyncIterator[Page]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr("nonsuch.extras.play.studies.REST_SECONDS", 0)
    page = Page()
    yield page
    await page.tab.close()
    sys.modules.pop(MODULE, None)


async def test_buttons_get_the_answers_and_refusals_of_the_server(page):
    assert await page.post("/api/heal") == (400, "nothing is running: click Restart or Run")
    await page.start("network=gossip&nodes=3")
    assert await page.post("/api/nodes/node%2D1/kill") == (200, "node-1 was killed.")
    assert (await page.post("/api/nodes/node-9/kill"))[0] == 404
    assert (await page.post("/api/reorganise"))[0] == 409
    status, text = await page.post("/api/loss", '{"share": 2}')
    assert (status, text) == (422, "share: it should be at most 1.")
    assert page.picture()["nodes"]["node-1"]["state"] == "dead"


async def test_a_stopped_network_keeps_its_picture_and_loses_its_buttons(page):
    await page.start("network=pool")
    await page.tab.stop()
    about = page.picture()["about"]["about"]
    assert (about["paused"], about["control"]) == (True, False)
    assert about["begin"] is None
    assert (await page.post("/api/heal"))[0] == 403
    assert (await page.post("/api/replay/step"))[0] == 403
    await page.tab.resume()
    assert not page.picture()["about"]["about"]["paused"]
    assert (await page.post("/api/heal"))[0] == 200


@pytest.mark.parametrize(
    ("query", "told"),
    [
        ("network=pol", "there is no network 'pol'"),
        ("network=study", "'study' has no simulation"),
        ("network=pool&nodes=1001", "1 to 1,000 nodes, not 1001"),
        ("network=pool&nodes=many", "nodes must be a whole number"),
        ("network=pool&speed=0", "speed must be between"),
        ("network=pool&code=print(1)", "a network has no 'code'"),
        ("study=attack.py", "there is no experiment 'attack.py'"),
        ("study=selfish&atacker=0.3", "did you mean attacker?"),
        ("study=selfish&attacker=30", "write 0.3, not 30"),
        ("study=selfish&precision=0", "the precision must be above 0"),
        ("network=pool&seed=" + "1" * 5000, "more than 4,096 characters"),
    ],
)
async def test_an_invalid_address_is_refused_and_runs_no_file(page, tmp_path, query, told):
    (tmp_path / "attack.py").write_text("open('ran', 'w').close()")
    answer = await page.start(query)
    assert (answer["status"], told in answer["text"]) == (400, True), answer
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("name", EXPERIMENTS)
async def test_each_study_has_few_points_and_its_settings_start_it_again(page, name):
    settings = (await page.start(f"study={name}"))["settings"]
    assert sum(value.count(",") for value, _help in settings.values()) <= 2
    query = "&".join(f"{key}={value.replace('+', '%2B')}" for key, (value, _) in settings.items())
    assert (await page.start(f"study={name}&{query}"))["settings"] == settings


async def test_an_experiment_of_the_editor_is_played_to_its_end(page):
    answer = await page.start("study=selfish&attacker=0.3&edit", "attack.py", COIN)
    assert answer["settings"]["sides"] == ["2,4,6", "Sides of the coin"]
    assert json.loads(await page.ends.get())["status"] == 200
    picture = page.picture()
    assert picture["study"]["study"]["state"] == "The study is done after 30 runs."
    assert len(picture["panels"]["heads"]["marks"]) == 3


@pytest.mark.parametrize(
    ("wrong", "told"),
    [
        ("raise KeyboardInterrupt", "Stopped in your code (attack.py, line 9)."),
        ("raise SystemExit(3)", "SystemExit: 3 (attack.py, line 9)"),
        ("point.count('x')", "KeyError: 'x' (attack.py, line 9)"),
        ("raise ValueError('\\ud800')", "ValueError: ? (attack.py, line 9)"),
    ],
)
async def test_whatever_the_code_raises_is_told_with_its_line(page, wrong, told):
    await page.start("study=selfish", "attack.py", COIN.replace("return Run", f"{wrong}; Run"))
    assert json.loads(await page.ends.get())["text"].endswith(told)
    assert page.picture()["study"]["study"]["state"] == "The study has stopped before its end."


async def test_an_attack_is_warned_of_a_typo_and_drawn_beside_honest_mining(page, caplog):
    code = (
        "from nonsuch.study import Strategy\nclass Mine(Strategy):\n  def herd(self, block): pass"
    )
    await page.start("study=selfish&attacker=0.1,0.2&gamma=0", "attack.py", code)
    assert caplog.messages == ["Mine has no method heard: is herd meant?"]
    await page.start("study=selfish&attacker=0.3,0.45")
    for _ in range(100):
        if page.picture()["panels"]:
            break
        await asyncio.sleep(0)
    panels = page.picture()["panels"]
    (mark, *_), (low, *_) = panels["revenue"]["marks"], panels["revenue"]["honest"]
    assert low[0] == mark["x"]
    assert low[1] / mark["y"] == pytest.approx(0.3 / 0.327, rel=0.1)
    assert not panels["stale"]["honest"]
