#!/bin/sh
# Gradescope runs this once, to build the image of an autograder.
# The zip file also needs run_autograder, constraints.txt, and the folder dist with Nonsuch's wheel.
set -eu
cd /autograder/source

set -- dist/nonsuch-*.whl
if [ $# -ne 1 ] || [ ! -f "$1" ] || [ ! -f constraints.txt ]; then
    echo "setup.sh: the zip file needs constraints.txt, and exactly one dist/nonsuch-*.whl" >&2
    echo "setup.sh: run 'python3 dev.py wheel' in Nonsuch's checkout, and pack both" >&2
    exit 1
fi

# Ubuntu 22.04 has Python 3.10, so uv downloads a Python.
# The system's python3 must stay as it is, because Gradescope's own programs use it.
python3 -m pip --version || { apt-get update && apt-get install -y python3-pip; }
python3 -m pip install --target /opt/uv "uv>=0.9"
export PATH="/opt/uv/bin:$PATH" UV_PYTHON_INSTALL_DIR=/opt/python UV_NO_CACHE=1
uv venv --python 3.15 /opt/nonsuch
uv pip install --python /opt/nonsuch --compile-bytecode --constraints constraints.txt "$1"
/opt/nonsuch/bin/nonsuch --version

# The students' programs get the same version of Python, without Nonsuch and its packages.
uv venv --python /opt/nonsuch/bin/python /opt/students

# Add what these programs need, for example:
# uv pip install --python /opt/students msgpack
# apt-get update && apt-get install -y default-jdk-headless
