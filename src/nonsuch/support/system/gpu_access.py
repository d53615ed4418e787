"""What a program lacks if Vulkan, Metal and Direct3D show it no GPU."""

from __future__ import annotations

import ctypes
import os
import sys
from pathlib import Path

DEVICES = Path("/dev")
VULKAN_LIBRARY = "libvulkan.so.1"


def missing_gpu_advice() -> str:
    """The first thing that is missing, and what to do about it."""
    usual = "if there is one, install its maker's or Mesa's driver for Vulkan, Metal or Direct3D 12"
    return (_missing_on_linux() if sys.platform == "linux" else None) or usual


def _missing_on_linux() -> str | None:
    capabilities = os.environ.get("NVIDIA_DRIVER_CAPABILITIES", "")
    is_container = capabilities or "NVIDIA_VISIBLE_DEVICES" in os.environ
    if is_container and {"graphics", "all"}.isdisjoint(capabilities.split(",")):
        return (
            "this container lacks NVIDIA's driver for Vulkan; start it with"
            " NVIDIA_DRIVER_CAPABILITIES=compute,graphics"
        )
    files = [*DEVICES.glob("dri/renderD*"), *DEVICES.glob("nvidiactl")]
    if not files:
        return f"{DEVICES}/dri has no card; if there is one, give the container or service access"
    if not any(os.access(file, os.R_OK | os.W_OK) for file in files):
        return f"this user may not open {files[0]}; join the group of that file"
    try:
        ctypes.CDLL(VULKAN_LIBRARY)
    except OSError:
        return f"{VULKAN_LIBRARY} is missing; install Vulkan's loader, on Debian libvulkan1"
    return None
