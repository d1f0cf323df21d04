"""The releases of mesosctl. Tests upgrade from their code, and open the data that they stored."""

COMMITS = {
    "0.1.0": "09bdab1",
    "0.2.0": "af0853b",
    "0.3.0": "35ab6e87",
    "0.4.0": "6d2a280a",
    "0.5.0": "96eb6c48",
    "0.6.0": "3bb6fc76",
    "0.7.0": "ae6eb365",
    "0.8.0": "c6df0233",
    "0.9.0": "547a391e",
    "0.10.0": "2f9fec5e",
    "0.11.0": "0faae6993",
    "0.12.0": "506f8c269",
}
"""The commit of each version, oldest first. It is also the name of the release's folder in `tests/data/formats`."""

LAST_RELEASE = list(COMMITS)[-1]


def resolve_revision(name):
    """Return the commit of a released version. Any other name is a Git revision already."""
    return COMMITS.get(name, name)
