"""The kernel of User-mode Linux that the machines boot: the first `linux.uml` on PATH."""

import re
import shutil
import subprocess
from dataclasses import dataclass
from functools import cache
from pathlib import Path

FIRST_WITH_SECCOMP = (6, 16)
PAD_REGISTERS = Path(__file__).with_name("pad_registers.c")


@dataclass(frozen=True)
class Kernel:
    """A kernel that is installed as Debian's package installs it, under any prefix."""

    program: Path
    version: str

    @property
    def modules(self) -> Path:
        return self.program.parent.parent / "lib/uml/modules"

    @property
    def is_recent(self) -> bool:
        """Whether it can catch system calls with seccomp, which is faster than ptrace.

        The same release removed the old network drivers.
        """
        major, minor = map(int, re.findall(r"\d+", self.version)[:2])
        return (major, minor) >= FIRST_WITH_SECCOMP

    def list_arguments(self, tap: str, mac_address: str) -> list[str]:
        """Return the arguments that depend on the version, for a machine whose network card is the device `tap`."""
        if self.is_recent:
            # Without `gro`, the driver truncates large packets, and transfers stall.
            return ["seccomp=on", f"vec0:transport=tap,ifname={tap},mac={mac_address},gro=1"]
        return [f"eth0=tuntap,{tap},{mac_address}"]

    def prepare_environment(self, library: Path) -> dict[str, str]:
        """Return the environment variables with which this kernel must start.

        For an old kernel, this first compiles pad_registers.c to the file `library`, which the variables preload.
        """
        if self.is_recent:
            return {}
        subprocess.run(["gcc", "-O2", "-Wall", "-shared", "-fPIC", "-o", library, PAD_REGISTERS], check=True)
        return {"LD_PRELOAD": str(library)}


@cache
def find_kernel() -> Kernel:
    program = shutil.which("linux.uml")
    assert program, "linux.uml is not on PATH: install Debian's package user-mode-linux"
    version = subprocess.run([program, "--version"], check=True, capture_output=True, text=True).stdout
    return Kernel(Path(program), version.strip())
