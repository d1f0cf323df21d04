"""OS packages and signing keys that several components need. A component's own software is in its folder."""
