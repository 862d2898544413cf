#!/usr/bin/env python3
"""Sequences of everything.py that once failed, and a short one from a new seed."""
import random
import re
import unittest

from everything import draw, play
from everything_steps import Steps


class Once(Steps):
    def test_a_deploy_that_no_digest_sees_ends_in_right_states(self):
        self.begin(1)
        for _ in range(6):
            self.open()
        self.change_rate()
        self.finish()
        self.assertIn("field worth of wallet/bank", self.nodes[0].log())

    def test_a_continuous_backup_restores_through_an_erasure_and_a_sweep(self):
        steps = "open, follow, note 0, pay 0 0, open, erase 0, delete 1, sweep, kill_node 0, copy, restore 5"
        self.assertIsNone(play(steps.split(", "), 1)[0])

    def test_a_moment_right_after_a_leap_of_the_clocks_is_restored(self):
        self.assertIsNone(play(["mail 11 8", "days 8", "rename 4", "pay 1 4", "restore 1"], 3)[0])

    def test_a_recovery_refunds_no_transfer_to_an_account_that_was_swept(self):
        self.begin(3)
        self.open()
        self.delete(0)
        self.recover(0)

    def test_no_consumer_gets_an_erased_value_that_was_read_ahead(self):
        self.begin(1)
        self.open()
        self.finish()
        self.pause_outlet()
        self.note(0)
        self.wait("the outlet had read ahead", lambda: self.listed("hook").get("lag_events"))
        self.wait("the saga had saved its position",
                  lambda: self.erase(0) or "process manager payments has not handled" not in self.erasure.err)
        self.assertEqual(len(self.erased), 1, self.erasure.err)
        self.finish()

    def test_a_second_erasure_tells_the_projection_of_values_that_have_expired_since_the_first(self):
        self.begin(1)
        self.note(0)
        self.wait("the first erasure was complete", lambda: self.erase(0) or self.erased)
        self.note(0)
        self.keep()
        self.wait("the note had expired", lambda: self.days(0) or self.sweep() or not any(
            event.name == "Noted" for event in self.owe()))
        self.wait("the second erasure was complete", lambda: self.erase(0) or len(self.erased) == 2)

    def test_a_sweep_waits_for_a_subscription_and_says_so(self):
        self.begin(1)
        self.call("outlet", "remove", "hook")
        self.call("projection", "pause", "reader")
        self.note(0)
        self.close(0)
        self.owe()
        said = "(?s)subscription reader has not handled.*is not complete"  # At first a saga may be behind too.
        self.wait("a sweep had named the subscription", lambda: re.search(said, self.attempt("sweep", "--now").err))
        self.call("projection", "resume", "reader")
        self.wait("the sweep was complete", lambda: self.sweep() or self.swept)
        self.assertNotIn("the subscription", self.missing())

    def test_a_restore_keeps_the_rules_and_leaves_swept_records_out(self):
        self.begin(1)
        self.note(0)
        self.backup()
        self.close(0)
        self.wait("the sweep was complete", lambda: self.sweep() or self.swept)
        self.keep()
        self.backup()
        self.restore(0)


class New(unittest.TestCase):
    def test_a_new_seed(self):
        seed = random.SystemRandom().randrange(1 << 32)
        violation, played = play(draw(seed, 15), 1)
        self.assertIsNone(violation, f"seed {seed}: everything.py --nodes 1 --steps '{'; '.join(played)}'")


if __name__ == "__main__":
    unittest.main()
