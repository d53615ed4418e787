"""The files of a Mac, and the requests for open ones."""

import errno
import fcntl
import os
import resource
import sys

OPEN_FILES = 256
LIMITED = "MACOS_MODEL_LIMITED"
"""The first process sets this variable. Its children inherit its limit, also a raised one."""

F_FULLFSYNC = 51
SIOCGIFADDR, SIOCGIFADDR_OF_LINUX = 0xC0206921, 0x8915


def change():
    few_open_files()
    full_sync()
    address_request()
    sys.addaudithook(only_utf8_names)


def error(number):
    return OSError(number, os.strerror(number))


def few_open_files():
    """A program may open 256 files until it asks for more (NOFILE in XNU's `bsd/sys/param.h`)."""
    if LIMITED not in os.environ:
        os.environ[LIMITED] = "1"
        _now, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(OPEN_FILES, most), most))


def full_sync():
    """F_FULLFSYNC waits for the drive, and does not call `os.fsync` (Apple's fcntl(2))."""
    real, fsync = fcntl.fcntl, os.fsync

    def control(file, request, *more):
        return fsync(file) if request == F_FULLFSYNC else real(file, request, *more)

    fcntl.F_FULLFSYNC, fcntl.fcntl = F_FULLFSYNC, control


def address_request():
    """The request for an interface's address has another number (XNU's `bsd/sys/sockio.h`)."""
    real = fcntl.ioctl

    def control(file, request, *more):
        return real(file, SIOCGIFADDR_OF_LINUX if request == SIOCGIFADDR else request, *more)

    fcntl.ioctl = control


def only_utf8_names(event, arguments):
    """APFS makes no file whose name is not UTF-8 (Apple File System Guide, the FAQ)."""
    is_made = event == "os.mkdir" or (event == "open" and arguments[2] & os.O_CREAT)
    if is_made and not isinstance(arguments[0], int):
        try:
            os.fsencode(arguments[0]).decode()
        except UnicodeDecodeError:
            raise error(errno.EILSEQ) from None
