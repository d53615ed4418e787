"""What all targets share: hash functions traced into a graph, and where a nonce's digits go."""
