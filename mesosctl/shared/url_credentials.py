"""Hides the parts of URLs that may be secret, before they are shown or logged."""

from __future__ import annotations

import re

HIDDEN = "****"
_LOGIN = re.compile(r"(?<=://)[^/\s]*@")
_QUERY = re.compile(r"""(://[^\s?'"]{0,2000}\?)[^\s'"]+""")


def without_url_credentials(text: str) -> str:
    """Replace `user:password` and the query string of every URL in a text by asterisks.

    The query is hidden because a presigned URL carries its signature there.
    """
    return _QUERY.sub(rf"\1{HIDDEN}", _LOGIN.sub(f"{HIDDEN}@", text))
