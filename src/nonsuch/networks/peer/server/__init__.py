"""The parts of the peer's core (`peer.py`): its connections, downloads, mining and health."""
