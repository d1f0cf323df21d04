"""The facts query the legacy iptables only if its table `filter` is loaded.

Under SELinux, an earlier query keeps Docker from starting. tests/machines/test_reboot.py covers that on real hosts.
"""

import subprocess
from importlib.resources import files

import pytest

FAKES = """locate() { :; }; note() { :; }; nft() { :; }; timeout() { shift; "$@"; }
iptables() { if [ "$1" = -V ]; then echo "iptables v1.8.9 ($variant)"; else touch asked; fi; }
"""
CALLS = {"docker_start.sh": "docker_declared=1; note_forwarding", "forward_chains.sh": "list_forward_chains"}


@pytest.mark.parametrize("name", CALLS)
@pytest.mark.parametrize(
    ("variant", "loaded", "is_asked"),
    [("legacy", "", False), ("legacy", "nat\n", False), ("legacy", "nat\nfilter\n", True), ("nf_tables", "", True)],
)
def test_the_legacy_iptables_is_asked_only_for_a_loaded_table(tmp_path, name, variant, loaded, is_asked):
    (tmp_path / "tables").write_text(loaded)
    script = files("mesosctl.facts").joinpath(name).read_text().replace("/proc/net/ip_tables_names", "tables")
    subprocess.run(["sh", "-c", f"variant={variant}\n{FAKES}{script}\n{CALLS[name]}"], cwd=tmp_path, check=True)
    assert (tmp_path / "asked").exists() == is_asked
