"""Hides the parts of URLs that may be secret, before they are shown or logged."""

from __future__ import annotations

import re

HIDDEN = "****"
_LOGIN = re.compile(r"(?<=://)[^/\s]*@")
_QUERY = re.compile(r"""(://[^\s?'"]{0,2000}\?)[^\s'"]+""")


def without_url_credentials(text: str) -> str:
    """Hide the logins of all URLs in a text, and their queries, which hold the signature of a presigned one."""
    return _QUERY.sub(rf"\1{HIDDEN}", _LOGIN.sub(f"{HIDDEN}@", text))
