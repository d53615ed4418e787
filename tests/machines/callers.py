"""Checks of programs that keep many connections open: python -m tests.machines.callers COUNT…

It prints the verdict and the text of each. Each program is right.
"""

import asyncio
import sys

from nonsuch.checking import Role, step
from nonsuch.checking.shared_resources import shared_resources
from nonsuch.extras.homework.runner import CheckOrder, check

PROGRAM = """
import socket, sys
address = "127.0.0.1", int(sys.argv[2])
calls = [socket.create_connection(address) for _ in range(int(sys.argv[1]))]
input()
"""


def order(count: int, *, is_crowded: bool) -> CheckOrder:
    class Caller(Role):
        arguments = ("{port}",)

        @step("It makes all calls")
        async def calls(self, trial):
            links = []
            await trial.called("server", links.append)
            await trial.expect(lambda: len(links) == count, "A call is missing.", seconds=600)
            if is_crowded:  # It keeps its files until another check has lacked them.
                await trial.wait(lambda: shared_resources().shortages, 600)

    return CheckOrder("caller", Caller, (sys.executable, "-S", "-c", PROGRAM, str(count)))


async def main(counts: list[int]) -> None:
    checks = (check(order(count, is_crowded=len(counts) > 1)) for count in counts)
    for report in await asyncio.gather(*checks):
        sys.stdout.write(f"{report.verdict} {report.steps[0].text}".strip() + "\n")


if __name__ == "__main__":
    asyncio.run(main([int(each) for each in sys.argv[1:]]))
