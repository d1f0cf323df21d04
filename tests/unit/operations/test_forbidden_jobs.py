"""Commands on groups, behind a proxy that forbids the routes of jobs."""

from unittest.mock import Mock

import pytest

from mesosctl.apps.operations.job_groups import GroupJobs, find_group_jobs
from mesosctl.clients.errors import Forbidden
from mesosctl.clients.jobs import JobClient


def test_forbidden_jobs_stop_only_a_command_that_would_destroy_them(monkeypatch):
    monkeypatch.setattr(JobClient, "jobs", Mock(side_effect=Forbidden("only apps")))

    assert find_group_jobs(Mock(), ["/shop"], destroys=False) == GroupJobs()
    with pytest.raises(Forbidden):
        find_group_jobs(Mock(), ["/shop"], destroys=True)
