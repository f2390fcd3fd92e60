#!/usr/bin/env python3
"""archives.py WORKER CYCLADES: an archive on a mock of S3 that is old, slow or answers wrongly."""

import sys
import time
import unittest

from chores import URL, Chores
from harness import Processes, wait_for

DAY = 86_400_000
PREFIX = URL.removeprefix("s3://bucket/")
worker, cyclades = sys.argv[1:3]


class ArchiveTest(unittest.TestCase):
    def start(self, **options):
        app = Chores(self.enterContext(Processes()), worker, cyclades, **options)
        for node in (1, 2, 3):
            app.boot(node)
        app.save(range(50), 1, 100)
        app.follow()
        app.await_marks()
        app.archiver.terminate()
        self.assertEqual(app.archiver.wait(), 0)
        return app

    def add_chain(self, app, age, segments, files=("base", "complete")):
        start = int(time.time() * 1000) - age
        names = [*files, "shard-00000", *(f"log-{number:09}-{start + number:013}" for number in range(segments))]
        with app.bucket.lock:
            app.bucket.objects |= {f"{PREFIX}/chain-{start:013}/{name}": b"?" for name in names}
        return f"chain-{start:013}"

    def test_requests_do_not_grow_with_the_age(self):
        app, counts = self.start(), []
        for days in (range(1, 2), range(2, 30)):
            for day in days:
                self.add_chain(app, day * DAY, 3000)
            app.bucket.requests.clear()
            app.follow()
            app.await_marks()
            app.archiver.terminate()
            app.archiver.wait()
            counts.append(len(app.bucket.requests))
        print(f"an archiver starts with {counts[0]} requests after a day, and {counts[1]} after 30 days")
        self.assertLessEqual(counts[1], 2 * counts[0])
        self.assertEqual(len(app.bucket.chains()), 30)

    def test_a_killed_archiver_continues_its_chain_and_reports_the_gap(self):
        app = self.start()
        app.follow()
        app.await_marks()
        app.archiver.kill()
        app.save(range(25, 75), 2, 100)
        time.sleep(16)
        app.follow()
        app.await_marks()
        self.assertEqual(len(app.bucket.chains()), 1)
        self.assertIn("no mark was made from", app.events("gap")[0]["cause"])
        app.check_archive()

    def test_expiry_holds_up_no_mark_on_google_storage(self):
        app = self.start(like_google=True)
        (own,) = app.bucket.chains()
        self.add_chain(app, 3 * DAY, 800)
        kept = [self.add_chain(app, 2 * DAY, 1), self.add_chain(app, DAY // 2, 1, files=["complete"]), own]
        self.add_chain(app, 0, 1, files=[])
        app.bucket.distort = lambda method, _key, _query, reply: time.sleep(0.01 * (method == "DELETE")) or reply
        app.follow("--keep-days=1")
        wait_for(lambda: app.bucket.chains() == kept, "the expiry")
        app.await_marks()
        self.assertEqual(app.events("gap") + app.events("warning"), [])

    def test_a_listing_that_is_cut_off_removes_nothing(self):
        app = self.start()
        self.add_chain(app, DAY, 1)
        before = set(app.bucket.objects)
        app.environment["AWS_MAX_ATTEMPTS"] = "2"

        def cut(_method, _key, query, reply):
            return (200, reply[1][:60]) if "/chain-" in query.get("prefix", "") else reply

        app.bucket.distort = cut
        app.follow()
        wait_for(lambda: app.events("warning"), "a warning")
        app.await_marks()
        self.assertIn("cut off", app.events("warning")[0]["cause"])
        self.assertLessEqual(before, set(app.bucket.objects))

    def test_a_page_in_place_of_s3_is_no_archive(self):
        app = self.start()
        app.environment["AWS_MAX_ATTEMPTS"] = "2"
        app.follow()
        app.await_marks()
        app.bucket.distort = lambda *_: (200, "<html>Please log in</html>")
        app.save(range(50), 2, 100)
        self.assertEqual(app.archiver.wait(60), 1)
        self.assertIn("not one of S3", app.archiver.log.read_text())

    def test_a_damaged_end_restores_the_time_before_it(self):
        app = self.start()
        app.bucket.objects[max(key for key in app.bucket.objects if "/log-" in key)] = b"damaged"
        app.check_archive()
        self.assertIn("can still be restored", app.command("restore", "--check", "--input", URL).stderr)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
