"""Bitcoin nodes: real ones over JSON-RPC, and a regtest chain inside this process."""
