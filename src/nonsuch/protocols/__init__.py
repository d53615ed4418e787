"""What the protocols of several networks share: frames, tokens, and signs of each service."""
