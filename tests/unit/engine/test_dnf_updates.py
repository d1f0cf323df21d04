"""Which packages are read from the output of `dnf check-update`."""

import subprocess
from importlib.resources import files

PRINTED = """\
Updating Subscription Management repositories.
example.repo has no name

bash.x86_64_v2          5.2.26-6.el10        baseos
glibc.i686              2.39-46.el10_0       baseos
glibc.x86_64            2.39-46.el10_0       baseos
python3.12.ppc64le      3.12.9-2.el10_0.1    baseos
java-21-openjdk-headless.s390x
                        1:21.0.8.0.9-1.el10  appstream
tzdata.noarch           2025b-1.el10
                                             baseos
Security: kernel-core-6.12.0-55.el10.x86_64 is an installed security update
Obsoleting Packages
grub2-tools.x86_64      1:2.12-15.el10       baseos
"""


def test_updates_of_any_architecture_are_listed_and_messages_are_not() -> None:
    functions = files("mesosctl.resources").joinpath("updates.sh").read_text()
    script = f'{functions}\ntimeout() {{ cat; return 100; }}\nlist_updates dnf ""; echo "$_updates"'
    listed = subprocess.check_output(["sh", "-c", script], input=PRINTED, text=True)
    assert listed.split() == ["bash", "glibc", "python3.12", "java-21-openjdk-headless", "tzdata"]
