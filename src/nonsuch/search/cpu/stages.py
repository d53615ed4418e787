"""A software pipeline: one pass of the loop works on several batches, each at another depth.

A round must wait for the round before it, so one batch can leave most of the processor idle. A
second vector fills these gaps, but doubles the code, which then may not fit into the processor's
cache of instructions. Here the graph is cut into *stages* of equal depth. The code stays as long as
that of one batch, and its instructions belong to the stages in turn:

    pass          n          n + 1               n + 2

    batch n       stage 0    stage 1, compare
    batch n + 1              stage 0             stage 1, compare

A word that a later stage needs waits on the stack, in the *frame* of its batch. Each row, and each
call, fills and empties the pipeline (`lag` in `scan_loop.py`), so no batch outlasts a call.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from nonsuch.search.llvm.vector_ir import Names, Vectors
from nonsuch.search.trace.graph import Graph, Rotation


def schedule(graph: Graph, sources: Mapping[int, Sequence[int]], stages: int) -> dict[int, int]:
    """The stage of each node, as late as possible. The keys have the order of the instructions.

    `sources` has the varying operands of each varying node, in the order of the graph.
    """
    height = dict.fromkeys(sources, 0)  # The instructions on the longest way to the result.
    for index in reversed([*sources]):
        operation = graph.nodes[index].operation
        height[index] += 2 if isinstance(operation, Rotation) and len(operation.counts) > 1 else 1
        for source in sources[index]:
            height[source] = max(height[source], height[index])
    depth = -(-max(height.values()) // stages)
    positions = {index: divmod(stages * depth - height[index], depth) for index in sources}
    # A position is a stage and a depth in it. To sort by the depth first interleaves the stages.
    order = sorted(positions, key=lambda index: positions[index][::-1])
    return {index: positions[index][0] for index in order}


class Frames:
    """The memory of all batches under way. Each has room for the nodes `kept` of all `versions`."""

    def __init__(self, code: Vectors, stages: int, kept: Sequence[int], versions: int) -> None:
        self._code = code
        self._slots = {index: slot for slot, index in enumerate(kept)}
        self._width = len(kept) * code.ways
        size = versions * self._width
        memory = code.local(code.vector, stages * size)
        batch = code.set(f"udiv i64 %lane, {code.lanes * code.ways}")
        # A batch keeps its frame while it moves through the stages, so no word is copied.
        begun = (code.set(f"add i64 {batch}, {stages - stage}") for stage in range(stages))
        numbers = (code.set(f"urem i64 {number}, {stages}") for number in begun)
        self._frames = [code.cell(code.vector, memory, size, number, 0) for number in numbers]

    def store(self, index: int, stage: int, version: str, names: Names) -> None:
        """Write a node of the batch that is in this stage, if a later stage needs it."""
        if index in self._slots:
            self._code.store_all(self._address(index, stage, version), names)

    def load(self, index: int, stage: int, version: str) -> Names:
        """A node that an earlier pass has written for the batch that is now in this stage."""
        code, first = self._code, self._address(index, stage, version)
        addresses = (code.element(code.vector, first, way) for way in range(code.ways))
        return [code.load(code.vector, address, code.size) for address in addresses]

    def _address(self, index: int, stage: int, version: str) -> str:
        code, column = self._code, self._slots[index] * self._code.ways
        return code.cell(code.vector, self._frames[stage], self._width, version, column)
