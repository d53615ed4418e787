"""A server that answers each line in capitals: echo.py [HABIT] PORT."""

import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

*habit, port = sys.argv[1:]
if Path("habit").exists() and not habit:  # All submissions of a class get the same command.
    habit = Path("habit").read_text().split()
SLEEP = [sys.executable, "-S", "-c", "import time; time.sleep(100)"]

if "leaves" in habit:
    Path("left").write_text(str(subprocess.Popen(SLEEP, start_new_session=True).pid))
    sys.exit()
if "children" in habit:
    # One has a session of its own and outlives its parent; the other has no variables.
    subprocess.run([sys.executable, "-S", Path(__file__), "leaves", port], check=True)
    bare = {"env": {}, "process_group": 0} if os.name == "posix" else {}
    Path("bare").write_text(str(subprocess.Popen(SLEEP, **bare).pid))
if habit == ["daemon"]:
    subprocess.Popen([sys.executable, "-S", __file__, port])
    sys.exit()
if habit == ["locks"] and os.name == "posix":
    __import__("fcntl").flock(os.open("lock", os.O_CREAT), 6)  # Exclusive, without waiting.
if habit == ["locks"] and os.name == "nt":
    __import__("msvcrt").locking(os.open("lock", os.O_CREAT), 2, 1)
if habit == ["right"]:
    print("\N{CHECK MARK}")  # On Windows a pipe has no such character, unless the checker asks.
if habit == ["crashes"]:
    raise ValueError("no \x1b[1;31msuch\x1b[0m \x1b[2J<b>thing")

if habit == ["imports"]:
    __import__("numpy")  # The tests start Python without its packages.
if habit == ["ipv6"]:
    server = socket.create_server(("::", int(port)), family=socket.AF_INET6)
elif habit == ["reuses"]:
    server = socket.create_server(("127.0.0.1", int(port)))
else:
    server = socket.socket()  # Without SO_REUSEADDR, as in most homework.
    server.bind(("127.0.0.1", int(port)))
server.listen()
while True:
    client, _ = server.accept()
    line = client.recv(100)
    for _ in range(75 * ("dozes" in habit)):
        time.sleep(0.02)
    if habit == ["computes"]:
        while time.process_time() < 1:
            pass
    if "starves" in habit:
        Path("starved").write_text(str(os.getpid()))
        while os.name == "nt":  # There the checker cannot tell a stopped program from an idle one.
            pass
        os.kill(os.getpid(), signal.SIGSTOP)
    while habit == ["spins"]:
        pass
    while habit == ["floods"]:
        print("x" * 10_000)
    while habit == ["shouts"]:
        client.sendall(b"x" * 2**20)
    if habit == ["hangs"]:
        time.sleep(100)
    client.sendall(line if habit == ["lower"] else line.upper())
    client.close()
