"""What differs between Linux, macOS and Windows.

Only this package asks which system runs, or calls what one of them lacks;
`tests/project/test_systems.py` checks that. Each file has one subject, with the way of each system
beside the others.
"""
