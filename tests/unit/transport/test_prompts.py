"""Who is asked what, and how many hosts see a wrong password."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from mesosctl.transport.prompts import MAX_ATTEMPTS, Prompts, Purpose, Question, Reply

HOSTS = [f"h{number}" for number in range(20)]


class Site:
    """Hosts with the password `right`, except the host `odd`, and an operator who types these answers."""

    def __init__(self, *answers):
        self.left = list(answers)
        self.failures = []
        self.prompts = Prompts(lambda prompt, is_interrupted: self.left.pop(0))

    def log_in(self, host):
        def works(password):
            is_right = password == "right" and host != "odd"
            if not is_right:
                self.failures.append(host)
            return is_right

        question = Question(Purpose.LOGIN, "ops")
        return self.prompts.find_answer(question, host, works, prompt="Password", is_interrupted=lambda: False)

    def log_in_everywhere(self):
        with ThreadPoolExecutor(len(HOSTS)) as pool:
            return set(pool.map(self.log_in, HOSTS))


@pytest.mark.parametrize("is_typed_ahead", [False, True])
def test_a_typo_reaches_one_host(is_typed_ahead):
    site = Site("typo", "right")
    if is_typed_ahead:
        site.prompts.typed_ahead[Purpose.LOGIN] = site.left.pop(0)
    assert site.log_in_everywhere() == {Reply.ACCEPTED}
    assert len(site.failures) == 1


@pytest.mark.parametrize("answers", ["abc", "aaa"])
def test_the_attempts_are_counted_over_all_hosts(answers):
    site = Site(*answers)
    assert site.log_in_everywhere() == {Reply.REJECTED, Reply.WITHHELD}
    assert len(site.failures) == MAX_ATTEMPTS


def test_an_empty_answer_ends_the_question_for_all_hosts():
    site = Site("")
    assert (site.log_in_everywhere(), site.failures) == ({Reply.MISSING}, [])


def test_a_first_host_with_another_password_does_not_shut_out_the_others():
    site = Site("right", "right")
    assert site.log_in("odd") is Reply.REJECTED
    assert (site.log_in_everywhere(), site.failures) == ({Reply.ACCEPTED}, ["odd"])


def test_a_host_gets_a_password_that_it_rejects_only_once():
    site = Site("right")
    assert [site.log_in(host) for host in ("h1", "odd", "odd")] == [Reply.ACCEPTED, Reply.REJECTED, Reply.REJECTED]
    assert site.failures == ["odd"]
