"""Machines join a pool with the one line that it prints."""

import re

from tests.processes.conftest import answer_of, exact


def start_pool(machine, *options):
    pool = machine.start("pool", "--invite", "--json", "--verbose", *options)
    pool.wait_for_complaint("On each other machine:")
    return pool, re.search("On each other machine: +(.*)", pool.errors)[1]


def test_two_miners_join_and_a_job_outlasts_a_killed_pool(lab, hash_count):
    owner, anna, ben, cem = map(lab.machine, ("owner", "anna", "ben", "cem"))
    pool, line = start_pool(owner)
    for machine in (anna, ben):
        machine.type(line)
        assert pool.wait_for("miner joined")["address"].startswith(f"{machine.address}:")
    upto = hash_count(2)  # A busy machine needs five times as long.
    client = cem.start("submit", line.split()[-1], "invited", "--upto", str(upto), "--json")
    pool.wait_for("best improved")
    pool.kill()
    assert not pool.has_seen("job finished")

    pool, again = start_pool(owner)
    assert again == line
    back = {pool.wait_for("miner joined")["address"].partition(":")[0] for _ in range(2)}
    assert back == {anna.address, ben.address}
    assert answer_of(client).nonce == exact("invited", upto).nonce
    pool.first("job finished")
    plain = owner.start("submit", "my job", "--upto", "999", "--json")
    assert answer_of(plain).nonce == exact("my job", 999).nonce


def test_a_pool_on_one_new_address_keeps_its_guests_and_its_owner(lab):
    owner, anna = lab.machine("owner"), lab.machine("anna")
    pool, line = start_pool(owner)
    pool.kill()
    edited = line.split()[-1].replace(owner.address, "10.0.0.77")
    owner.move("10.0.0.77")
    start_pool(owner, "--host", owner.address)
    assert anna.start("status", edited).wait() == 0
    assert anna.start("status", owner.address).wait() == 2
    assert owner.start("status").wait() == owner.start("status", owner.address).wait() == 0
