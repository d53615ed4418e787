"""`wine_psutil.py` answers as Windows does."""

import socket
import subprocess
import sys

import psutil
import pytest

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

COMPUTES = "import time\nwhile time.process_time() < 0.5: pass\nprint(time.process_time()); input()"


def test_a_process_has_the_processor_time_that_it_measures_itself():
    command = sys._base_executable, "-Suc", COMPUTES
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        seconds, process = float(child.stdout.readline()), psutil.Process(child.pid)
        assert sum(process.cpu_times()) == pytest.approx(seconds, abs=0.1)
        child.communicate(b"\n")


def test_the_sockets_of_the_machine_include_those_of_this_process():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
        socket.socket(type=socket.SOCK_DGRAM) as datagrams,
    ):
        datagrams.bind(("127.0.0.1", 0))
        assert {(each.laddr, each.raddr, each.status) for each in psutil.net_connections()} >= {
            (server.getsockname(), (), psutil.CONN_LISTEN),
            (client.getsockname(), server.getsockname(), psutil.CONN_ESTABLISHED),
            (datagrams.getsockname(), (), psutil.CONN_NONE),
        }
