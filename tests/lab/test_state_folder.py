"""A pool's state folder: shared by machines, copied to another machine, and on a full disk."""

import json
import re
import shutil
import subprocess
from contextlib import ExitStack

import pytest

from tests.processes.conftest import Process, exact

pytest.importorskip("cryptography")


@pytest.fixture
def start(lab, tmp_path):
    """Start a command on a machine that has its name, its /etc/hosts, and the folder `home`."""
    if subprocess.run(["unshare", "--uts", "--mount", "true"], check=False).returncode:
        pytest.skip("this user cannot give a process another host name and other mounts")
    with ExitStack() as ends:

        def start_command(machine, home, *arguments, first="true"):
            hosts = machine.folder / "hosts"
            hosts.touch()
            script = (
                f"echo {machine.name} > /proc/sys/kernel/hostname"
                f' && mount --bind {hosts} /etc/hosts && {first} && exec "$@"'
            )
            before = (*machine._own.entry, "unshare", "--uts", "--mount", "sh", "-c", script, "sh")
            process = Process(*arguments, before=before, XDG_STATE_HOME=str(tmp_path / home))
            ends.callback(process.close)
            return process

        yield start_command


def invitation_of(pool):
    pool.wait_for_complaint("On each other machine:")
    return re.search(r"nonsuch://\S+", pool.errors)[0]


def output_of(command):
    assert command.wait() == 0, command.errors
    return command.output.strip()


def test_two_machines_with_one_home_keep_their_own_jobs_and_invitations(lab, start):
    anna, ben = machines = lab.machine("anna"), lab.machine("ben")
    pools, invitations, jobs = {}, {}, {}
    for machine in machines:
        pools[machine] = start(machine, "home", "pool", "--invite")
        invitations[machine] = invitation_of(pools[machine])
        detached = start(machine, "home", "submit", "a job", "--zeros", "30", "--detach")
        jobs[machine] = output_of(detached)
    assert "a pool on another machine uses" in pools[ben].errors
    assert invitations[anna][-8:] != invitations[ben][-8:]
    for machine in machines:
        second = start(machine, "home", "pool", "--invite")
        assert (second.wait(), "is already running" in second.errors) == (2, True)
    for pool in pools.values():
        pool.kill()
        pool.wait()
    for machine in (ben, anna):
        assert invitation_of(start(machine, "home", "pool", "--invite")) == invitations[machine]
        status = output_of(start(machine, "home", "status", "--json"))
        assert [job for job in jobs.values() if job in status] == [jobs[machine]]


@pytest.mark.parametrize("first", [(), ("--invite",)])
@pytest.mark.parametrize("second", [(), ("--journal", "off")])
def test_a_pool_without_an_invitation_shares_a_home_too(lab, start, first, second):
    machines = lab.machine("anna"), lab.machine("ben")
    for machine, options in zip(machines, (first, second), strict=True):
        start(machine, "home", "pool", "--json", *options).wait_for("listening")
    for machine in machines:
        output_of(start(machine, "home", "status"))


def test_a_machine_with_a_new_name_keeps_its_pool(lab, start):
    laptop = lab.machine("laptop")
    pool = start(laptop, "home", "pool", "--invite")
    invitation = invitation_of(pool)
    laptop.name = "dhcp-17"
    output_of(start(laptop, "home", "status"))
    pool.kill()
    pool.wait()
    assert invitation_of(start(laptop, "home", "pool", "--invite")) == invitation


def test_a_pool_moves_with_its_folder_and_its_host_name(lab, start, tmp_path):
    """The steps of docs/howto/backup.md."""
    old, new, guest = machines = [*map(lab.machine, ("old", "new", "guest"))]

    def point_name_at(address):
        for machine in machines:
            (machine.folder / "hosts").write_text(f"{address} pool.example\n")

    point_name_at(old.address)
    command = ("pool", "--invite", "--host", "pool.example", "--json")
    pool = start(old, "old-home", *command)
    invitation = invitation_of(pool)
    miner = start(guest, "guest-home", "miner", invitation, "-t", "1")
    pool.first("miner joined")
    miner.freeze()
    job = output_of(start(old, "old-home", "submit", "my job", "--upto", "99999", "--detach"))
    pool.kill()
    miner.thaw()

    shutil.copytree(tmp_path / "old-home", tmp_path / "new-home")
    point_name_at(new.address)
    pool = start(new, "new-home", *command)
    assert (invitation_of(pool), "warning" in pool.errors) == (invitation, False)
    pool.first("job finished")
    assert job in output_of(start(new, "new-home", "status"))  # Only its user sees an answer.
    waiting = start(new, "new-home", "status", job, "--wait", "--json")
    assert json.loads(output_of(waiting))["nonce"] == exact("my job", 99999).nonce


def test_others_reach_the_name_that_debian_gives_a_loopback_address(lab, start):
    owner, guest = lab.machine("owner"), lab.machine("guest")
    (owner.folder / "hosts").write_text("127.0.1.1 owner\n")
    (guest.folder / "hosts").write_text(f"{owner.address} owner\n")
    invitation = invitation_of(start(owner, "home", "pool", "--invite", "--host", "owner"))
    assert invitation.startswith("nonsuch://owner:7270/")
    output_of(start(guest, "guest-home", "status", invitation))


def on_full_disk(home):
    """A shell's commands that move a folder to a file system without a free byte."""
    return (
        f"cp -a {home} {home}.copy && mount -t tmpfs -o size=256k tmpfs {home}"
        f" && cp -a {home}.copy/. {home} && ! cat /dev/zero 2> /dev/null > {home}/filler"
    )


def test_a_pool_restarts_on_a_full_disk(lab, start, tmp_path):
    owner = lab.machine("owner")
    pool = start(owner, "home", "pool", "--invite")
    invitation = invitation_of(pool)
    pool.kill()
    pool = start(owner, "home", "pool", "--invite", "--json", first=on_full_disk(tmp_path / "home"))
    assert invitation_of(pool) == invitation
    (tmp_path / "guest-home").mkdir()
    full = on_full_disk(tmp_path / "guest-home")
    start(owner, "guest-home", "miner", invitation, "-t", "1", first=full)
    pool.first("miner joined")
