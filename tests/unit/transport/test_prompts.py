"""Who is asked what, and how many hosts see a wrong password."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from mesosctl.transport.logins.prompts import MAX_ATTEMPTS, Prompts, Purpose, Question, Reply

HOSTS = [f"h{number}" for number in range(20)]


class Site:
    """Hosts with the password `right`, and an operator who types these answers. `odd…` has its name as password."""

    def __init__(self, *answers):
        self.left = list(answers)
        self.failures = []
        self.sent = []
        self.prompts = Prompts(lambda prompt, is_interrupted: self.left.pop(0))

    def log_in(self, host):
        def works(password):
            self.sent.append(password)
            is_right = password == (host if host.startswith("odd") else "right")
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


@pytest.mark.parametrize("answers", ["abc", "aabc", ("a", "a", "", "a", "")])
def test_the_attempts_are_counted_over_all_hosts(answers):
    site = Site(*answers)
    assert site.log_in_everywhere() == {Reply.REJECTED, Reply.WITHHELD}
    assert len(site.failures) == MAX_ATTEMPTS


def test_an_empty_answer_ends_the_question_for_all_hosts():
    site = Site("")
    assert (site.log_in_everywhere(), site.failures) == ({Reply.MISSING}, [])


@pytest.mark.parametrize(("third_answer", "reply"), [("", Reply.REJECTED), ("odd", Reply.ACCEPTED)])
def test_a_first_host_with_another_password_does_not_shut_out_the_others(third_answer, reply):
    site = Site("right", "right", third_answer)
    assert site.log_in("odd") is reply
    assert (site.log_in_everywhere(), site.failures) == ({Reply.ACCEPTED}, ["odd"])


def test_a_hosts_own_password_is_asked_for_once_and_reaches_no_other_host():
    site = Site("right", "odd1", "odd2")
    assert {site.log_in(host) for host in ("h1", "odd1", "odd2", "h2", "odd1")} == {Reply.ACCEPTED}
    assert site.sent == ["right", "right", "odd1", "right", "odd2", "right", "odd1"]


def test_a_password_that_was_typed_for_two_hosts_is_shared():
    site = Site("odd", "right", "right")
    site.log_in("odd")
    assert site.log_in_everywhere() == {site.log_in("odd")} == {Reply.ACCEPTED}
    assert len(site.failures) == len(set(site.failures))


@pytest.mark.parametrize(("answers", "failures"), [([""], 1), (["right", ""], 1), (["a", "b"], MAX_ATTEMPTS)])
def test_giving_up_on_one_host_is_final_and_spares_the_others(answers, failures):
    site = Site("right", *answers, "odd2")
    replies = [site.log_in(host) for host in ("h1", "odd1", "odd1", "odd2")]
    assert replies == [Reply.ACCEPTED, Reply.REJECTED, Reply.REJECTED, Reply.ACCEPTED]
    assert site.failures.count("odd1") == failures


def test_a_login_that_cannot_ask_leaves_the_question_to_a_later_one():
    site = Site("right", "odd")
    site.log_in("h1")
    asking, site.prompts = site.prompts, site.prompts.without_questions()
    assert site.log_in("odd") is Reply.REJECTED
    site.prompts = asking
    assert (site.log_in("odd"), site.failures) == (Reply.ACCEPTED, ["odd"])


def test_a_bastions_password_serves_only_the_same_account_on_the_same_host():
    site = Site("right")
    site.prompts.record_success(Question(Purpose.BASTION, "odd"), "odd", "odd")
    assert site.log_in("odd") is site.log_in("h1") is Reply.ACCEPTED
    assert site.sent == ["odd", "right"]
