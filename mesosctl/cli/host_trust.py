"""Lets the operator confirm unknown SSH host keys, and stores them."""

from mesosctl.cli import questions
from mesosctl.cli.screen import echo
lazy from mesosctl.cli.output import fingerprints
lazy from mesosctl.cli.session import Session
lazy from mesosctl.operations.access.host_trust import TrustPlan, find_hosts_without_keys, trust_hosts


def trust_new_hosts(session: Session) -> None:
    """Show the fingerprints of unknown hosts and bastions, and store their keys if the operator agrees.

    If nobody can be asked, nothing is stored, and the logins to those hosts will fail. A changed key is never replaced,
    because that needs `hosts trust --replace`.
    """
    if not questions.can_confirm():
        return

    if hosts := find_hosts_without_keys(session.cluster, session.limit.hosts):
        trust_hosts(session.cluster, hosts, confirm=_confirm_new_keys)
        session.reload()


def _confirm_new_keys(plan: TrustPlan) -> None:
    if plan.unconfirmed:
        fingerprints.show_keys(plan)
        fingerprints.confirm_keys(plan)
        echo()
