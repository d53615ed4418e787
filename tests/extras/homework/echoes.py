"""Roles for `programs/echo.py`, and a plug-in that has them."""

from nonsuch.checking import Role, Wrong, step
from nonsuch.registry import Network


class Echo(Role):
    arguments = ("{port}",)

    @step("A line is answered", weight=2)
    async def answers(self, trial):
        await trial.start(port := trial.port())
        link = await trial.connect("client", port)
        link.send(b"hello\n")
        await trial.expect(
            lambda: link.is_closed, "No answer comes.", idle=0.5, seconds=5, searches=True
        )
        self.answer = bytes(link.received)

    @step("The answer has capitals", answers)
    async def capitals(self, trial):
        if self.answer != b"HELLO\n":
            raise Wrong("The letters are small.")

    @step("The answer is short", capitals, advice=True)
    async def is_short(self, trial):
        assert len(self.answer) < 10


class Fixed(Echo):
    arguments = ()
    usual_port = 1


NETWORK = Network(__name__, roles={"echo": f"{__name__}:Echo", "fixed": f"{__name__}:Fixed"})
