"""A peer for other programs of this network: their wires, and a core that follows their rule."""
