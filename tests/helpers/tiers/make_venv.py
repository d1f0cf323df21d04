"""Creates a virtual environment with a current pip: `python3 -m tests.helpers.tiers.make_venv FOLDER [ARGUMENT…]`.

`python3 -m venv` would first install and compile the pip that came with Python. On Debian 12, that pip is too old for
mesosctl, and is much slower at reading an index. So it is only run from its wheel, to fetch its successor.
"""

import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path


def find_pip_wheel() -> Path | None:
    """Return the wheel of pip that came with Python. Distributions keep it outside the standard library."""
    folders = [sysconfig.get_config_var("WHEEL_PKG_DIR"), Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled")]
    return next((wheel for folder in folders if folder for wheel in Path(folder).glob("pip-*.whl")), None)


def make_venv(folder: Path, install_arguments: list[str]) -> int:
    """Create the environment, with further arguments for `pip install`, and return pip's exit code."""
    # `venv` would keep the links to another Python. The folder may also hold other environments, and Python itself.
    if (folder / "bin/python").resolve() != Path(sys.executable).resolve():
        for name in ("bin", "lib"):
            shutil.rmtree(folder / name, ignore_errors=True)

    wheel = find_pip_wheel()
    venv.create(folder, symlinks=True, with_pip=wheel is None)

    pip = [wheel / "pip"] if wheel else ["-m", "pip"]
    install = ["install", "--quiet", "--no-compile", "pip>=25.2", *install_arguments]
    return subprocess.call([folder / "bin/python", *pip, *install])


if __name__ == "__main__":
    sys.exit(make_venv(Path(sys.argv[1]), sys.argv[2:]))
