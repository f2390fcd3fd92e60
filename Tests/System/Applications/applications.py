#!/usr/bin/env python3
"""Has well-known Python packages that live on Redis do their work on a cluster, as they come.

usage: applications.py CYCLADES [NAME...]       the built executable; all of them, or those named
       applications.py --on PORT NAME           one of them, on a server that runs already

Each does what it is for: a queue gets jobs, has its own worker do them, also later and again after a failure,
and is asked for the results. All must succeed, on one shard and on 16.
"""

import asyncio
import importlib.metadata
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).parents[3] / "Benchmarks"))
from servers import CycladesThree, note

PORT = int(sys.argv[2]) if sys.argv[1:2] == ["--on"] else 0
URL = f"redis://127.0.0.1:{PORT}"


class CycladesSixteen(CycladesThree):
    shards = 16


def expect(found, expected, what):
    if found != expected:
        raise SystemExit(f"{what}: found {found!r}, expected {expected!r}")


def wait_until(is_so, what, seconds=30):
    deadline = time.monotonic() + seconds
    while not is_so():
        if time.monotonic() > deadline:
            raise SystemExit(f"{what}: not within {seconds} s")
        time.sleep(0.05)


def bullmq():
    """jobs that wait, hurry and fail; a parent with children"""
    from bullmq import FlowProducer, Queue, Worker

    async def run():
        done, failures = {}, []

        async def process(job, token):
            if job.name == "flaky" and job.attemptsMade < 1:
                failures.append(job.id)
                raise ValueError("not yet")
            done.setdefault(job.name, []).append(job.data)
            return job.data.get("number", 0) * 2

        options = {"connection": URL}
        queue = Queue("islands", options)
        worker = Worker("islands", process, options | {"concurrency": 4})
        try:
            jobs = [await queue.add("double", {"number": n}) for n in range(50)]
            await queue.add("late", {"number": 1}, {"delay": 300})
            await queue.add("urgent", {"number": 2}, {"priority": 1})
            await queue.add("flaky", {"number": 3}, {"attempts": 3, "backoff": 100})
            flow = FlowProducer(options)
            await flow.add({
                "name": "parent", "queueName": "islands", "data": {"number": 4},
                "children": [{"name": "child", "queueName": "islands", "data": {"number": n}}
                             for n in range(3)]})
            deadline = time.monotonic() + 30
            while sum(map(len, done.values())) < 57 and time.monotonic() < deadline:
                await asyncio.sleep(0.05)
            expect({name: len(found) for name, found in done.items()},
                   {"double": 50, "late": 1, "urgent": 1, "flaky": 1, "child": 3, "parent": 1},
                   "jobs done")
            expect(len(failures), 1, "failures")
            await asyncio.sleep(0.2)
            counts = await queue.getJobCounts("completed", "failed", "wait", "active", "delayed")
            expect(counts, {"completed": 57, "failed": 0, "wait": 0, "active": 0, "delayed": 0}, "counts")
            state = await queue.getJobState(jobs[7].id)
            expect(state, "completed", "state")
            await queue.obliterate(force=True)
            await flow.close()
        finally:
            await worker.close(force=True)
            await queue.close()

    asyncio.run(run())


CELERY = """
from celery import Celery
app = Celery("islands", broker="{url}/1", backend="{url}/2")
app.conf.broker_connection_retry_on_startup = True

@app.task
def add(a, b):
    return a + b

@app.task(bind=True, max_retries=3)
def flaky(self):
    if self.request.retries < 1:
        raise self.retry(countdown=0.2)
    return self.request.retries

@app.task
def total(numbers):
    return sum(numbers)
"""


def celery():
    """tasks, retries, a countdown, a chord"""
    with tempfile.TemporaryDirectory() as folder:
        with open(os.path.join(folder, "islands.py"), "w") as file:
            file.write(CELERY.format(url=URL))
        with open(os.path.join(folder, "log"), "w+") as log:
            worker = subprocess.Popen(
                [sys.executable, "-m", "celery", "-A", "islands", "worker", "--pool", "threads",
                 "--concurrency", "4", "--loglevel", "info"], cwd=folder, stdout=log, stderr=log)
            sys.path.insert(0, folder)
            try:
                import islands
                from celery import chord

                expect([islands.add.delay(n, n).get(timeout=30) for n in range(20)],
                       [2 * n for n in range(20)], "results")
                expect(islands.add.apply_async((1, 2), countdown=0.5).get(timeout=30), 3, "countdown")
                expect(islands.flaky.delay().get(timeout=30), 1, "retry")
                numbers = chord((islands.add.s(n, 1) for n in range(10)), islands.total.s())
                expect(numbers().get(timeout=30), 55, "chord")
                expect(len(islands.app.control.ping(timeout=2)), 1, "workers that answer")
            except BaseException:
                log.seek(0)
                sys.stderr.write(log.read()[-2000:])
                raise
            finally:
                worker.terminate()
                worker.wait()


def rq():
    """jobs, one that waits for another, a failure, a schedule"""
    import redis
    from datetime import timedelta
    from rq import Queue, SimpleWorker
    from rq.job import JobStatus

    connection = redis.Redis(port=PORT)
    queue = Queue("islands", connection=connection)
    jobs = [queue.enqueue(pow, n, 2) for n in range(20)]
    last = queue.enqueue(max, 1, 2, depends_on=jobs)
    wrong = queue.enqueue(chr, "island")
    later = queue.enqueue_in(timedelta(seconds=1), min, 1, 2)
    SimpleWorker([queue], connection=connection).work(burst=True, with_scheduler=False, logging_level="ERROR")
    expect([job.return_value() for job in jobs], [n * n for n in range(20)], "results")
    expect(last.return_value(), 2, "the one that waits")
    expect(wrong.get_status(), JobStatus.FAILED, "the failure")
    expect(later.get_status(), JobStatus.SCHEDULED, "the schedule")
    expect(later.id in queue.scheduled_job_registry, True, "the registry")
    queue.delete(delete_jobs=True)


def huey():
    """tasks, a delay, a retry, a lock"""
    from huey import RedisHuey

    queue = RedisHuey("islands", port=PORT)
    tries = []

    @queue.task()
    def double(number):
        return 2 * number

    @queue.task(retries=2, retry_delay=0)
    def flaky():
        tries.append(1)
        if len(tries) < 2:
            raise ValueError("not yet")
        return len(tries)

    consumer = queue.create_consumer(workers=2, periodic=False, scheduler_interval=0.1)
    consumer.start()
    try:
        results = [double(n) for n in range(20)]
        expect([r.get(blocking=True, timeout=20) for r in results], [2 * n for n in range(20)], "results")
        expect(double.schedule((4,), delay=1).get(blocking=True, timeout=20), 8, "delay")
        flaky()
        wait_until(lambda: len(tries) == 2, "the second try")
        with queue.lock_task("island"):
            expect(queue.is_locked("island"), True, "lock")
        expect(queue.is_locked("island"), False, "lock given back")
    finally:
        consumer.stop(graceful=True)
    queue.flush()


def dramatiq():
    """actors, a delay, a retry, results, a limit"""
    import dramatiq
    from dramatiq.brokers.redis import RedisBroker
    from dramatiq.rate_limits import ConcurrentRateLimiter
    from dramatiq.rate_limits.backends import RedisBackend as Limits
    from dramatiq.results import Results
    from dramatiq.results.backends import RedisBackend

    broker = RedisBroker(url=URL)
    broker.add_middleware(Results(backend=RedisBackend(url=URL)))
    dramatiq.set_broker(broker)
    tries = []

    @dramatiq.actor(store_results=True)
    def double(number):
        return 2 * number

    @dramatiq.actor(store_results=True, min_backoff=100, max_backoff=200)
    def flaky():
        tries.append(1)
        if len(tries) < 2:
            raise ValueError("not yet")
        return len(tries)

    worker = dramatiq.Worker(broker, worker_threads=4, worker_timeout=100)
    worker.start()
    try:
        messages = [double.send(n) for n in range(20)]
        expect([m.get_result(block=True, timeout=20_000) for m in messages],
               [2 * n for n in range(20)], "results")
        message = double.send_with_options(args=(4,), delay=300)
        expect(message.get_result(block=True, timeout=20_000), 8, "delay")
        flaky.send()
        wait_until(lambda: len(tries) == 2, "the second try")
        limiter = ConcurrentRateLimiter(Limits(url=URL), "island", limit=1)
        with limiter.acquire():
            with limiter.acquire(raise_on_failure=False) as second:
                expect(second, False, "a second one at the same time")
    finally:
        worker.stop()
        broker.close()


def saq():
    """jobs and a retry"""
    from saq import Queue, Worker

    async def double(context, *, number):
        return 2 * number

    async def flaky(context):
        if context["job"].attempts < 2:
            raise ValueError("not yet")
        return context["job"].attempts

    async def run():
        queue = Queue.from_url(URL, name="islands")
        await queue.connect()
        # A worker sweeps as it starts, and aborts a job that is dequeued but not yet marked active.
        # This sweep takes the lock first, for a minute.
        expect(await queue.sweep(), [], "sweep")
        worker = Worker(queue, functions=[("double", double), ("flaky", flaky)], concurrency=4)
        task = asyncio.create_task(worker.start())
        expect(await queue.map("double", [{"number": n} for n in range(20)], timeout=20),
               [2 * n for n in range(20)], "results")
        expect(await queue.apply("flaky", retries=3, timeout=20), 2, "retry")
        await worker.stop()
        await asyncio.gather(task, return_exceptions=True)
        await queue.disconnect()

    asyncio.run(run())


def taskiq():
    """tasks by a list, and by a stream"""
    from taskiq.api import run_receiver_task
    from taskiq_redis import ListQueueBroker, RedisAsyncResultBackend, RedisStreamBroker

    async def run():
        for kind in ListQueueBroker, RedisStreamBroker:
            broker = kind(URL, queue_name=f"islands-{kind.__name__}").with_result_backend(
                RedisAsyncResultBackend(URL))

            @broker.task
            async def double(number: int) -> int:
                return 2 * number

            await broker.startup()
            receiver = asyncio.create_task(run_receiver_task(broker))
            await asyncio.sleep(0.2)
            tasks = [await double.kiq(n) for n in range(20)]
            found = [(await task.wait_result(timeout=20)).return_value for task in tasks]
            expect(found, [2 * n for n in range(20)], kind.__name__)
            receiver.cancel()
            await asyncio.gather(receiver, return_exceptions=True)
            await broker.shutdown()

    asyncio.run(run())


def limits():
    """three ways to count"""
    import limits
    from limits.storage import storage_from_string
    from limits.strategies import (
        FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter)

    storage = storage_from_string(URL)
    rate = limits.parse("5/minute")
    for strategy in (FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter):
        limiter = strategy(storage)
        limiter.clear(rate, strategy.__name__)
        expect([limiter.hit(rate, strategy.__name__) for _ in range(7)], [True] * 5 + [False] * 2,
               strategy.__name__)
        expect(limiter.get_window_stats(rate, strategy.__name__).remaining, 0, "what remains")
        limiter.clear(rate, strategy.__name__)


def python_redis_lock():
    """a lock that is waited for, and one that is kept up"""
    import redis
    import redis_lock

    connection = redis.Redis(port=PORT)
    lock = redis_lock.Lock(connection, "island", expire=2, auto_renewal=True)
    other = redis_lock.Lock(connection, "island")
    expect(lock.acquire(), True, "acquire")
    time.sleep(2.5)
    expect(other.acquire(blocking=False), False, "while it is taken")
    lock.release()
    expect(other.acquire(timeout=5), True, "when it is free")
    other.release()


def django_redis():
    """Django's cache, by this package and by Django's own"""
    import django
    from django.conf import settings

    settings.configure(CACHES={
        "default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL + "/1"},
        "own": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL + "/2"}})
    django.setup()
    from django.core.cache import caches

    for name in "default", "own":
        cache = caches[name]
        cache.clear()
        cache.set_many({f"island-{n}": {"number": n} for n in range(20)}, timeout=60)
        expect(cache.get("island-7"), {"number": 7}, "get")
        expect(len(cache.get_many([f"island-{n}" for n in range(30)])), 20, "get_many")
        expect(cache.add("island-7", 1), False, "add")
        expect(cache.get_or_set("counter", 1), 1, "get_or_set")
        expect(cache.incr("counter", 41), 42, "incr")
        expect(cache.touch("counter", 30), True, "touch")
        cache.delete_many([f"island-{n}" for n in range(10)])
        expect("island-7" in cache, False, "delete_many")
    expect(len(caches["default"].keys("island-*")), 10, "keys")
    expect(caches["default"].delete_pattern("island-*"), 10, "delete_pattern")
    expect(25 < caches["default"].ttl("counter") <= 30, True, "ttl")


def python_socketio():
    """a message from one server to the clients of another"""
    import socketio

    async def run():
        managers = [socketio.AsyncRedisManager(URL) for _ in range(2)]
        servers = [socketio.AsyncServer(client_manager=manager, async_mode="asgi") for manager in managers]
        heard = []

        async def emit(self, event, data, namespace=None, room=None, **options):
            heard.append((event, data))

        original = socketio.AsyncManager.emit
        socketio.AsyncManager.emit = emit
        for server, manager in zip(servers, managers):
            manager.initialize()
        await asyncio.sleep(0.5)
        await servers[0].emit("island", {"name": "Paxos"})
        for _ in range(100):
            if len(heard) == 2:
                break
            await asyncio.sleep(0.05)
        socketio.AsyncManager.emit = original
        expect(heard, [("island", {"name": "Paxos"})] * 2, "heard")

    asyncio.run(run())


def channels_redis():
    """messages to a member and to a group of Django's Channels, both ways they can take"""
    from channels_redis.core import RedisChannelLayer
    from channels_redis.pubsub import RedisPubSubChannelLayer

    async def run():
        for kind in RedisChannelLayer, RedisPubSubChannelLayer:
            here, there = kind(hosts=[URL]), kind(hosts=[URL])
            member = await here.new_channel()
            await here.group_add("islanders", member)
            await there.group_send("islanders", {"type": "greeting"})
            await there.send(member, {"type": "letter"})
            heard = [await asyncio.wait_for(here.receive(member), 10) for _ in range(2)]
            expect([message["type"] for message in heard], ["greeting", "letter"], "heard")
            await here.group_discard("islanders", member)

    asyncio.run(run())


APPLICATIONS = [
    bullmq, celery, rq, huey, dramatiq, saq, taskiq, limits, python_redis_lock, django_redis,
    python_socketio, channels_redis]


def run_on(kind, names):
    """What each printed, or `None` where it failed."""
    found = {}
    with tempfile.TemporaryDirectory() as folder:
        server = kind(folder)
        server.start()
        try:
            for name in names:
                note(f"{server.shards} shards: {name} ...")
                # In a process of its own: they leave threads, signal handlers and loops behind. They log a
                # lot, also of what was to fail: only wanted when something is wrong.
                done = subprocess.run(
                    ["timeout", "60", sys.executable, __file__, "--on", str(server.plain), name],
                    capture_output=True, text=True)
                found[name] = done.stdout.splitlines()[-1] if done.returncode == 0 else None
                if done.returncode != 0:
                    note(done.stderr[-3000:])
        finally:
            server.stop()
    return found


def main():
    if PORT:
        run = next(run for run in APPLICATIONS if run.__name__ == sys.argv[3])
        name = run.__name__.replace("_", "-")
        code = 1
        try:
            run()
            print(f"{name} | {importlib.metadata.version(name)} | {run.__doc__}", flush=True)
            code = 0
        except BaseException:
            traceback.print_exc()
        # Without waiting for threads that they leave behind.
        sys.stderr.flush()
        os._exit(code)
    CycladesThree.program = os.path.abspath(sys.argv[1])
    names = [run.__name__ for run in APPLICATIONS if run.__name__ in sys.argv[2:] or not sys.argv[2:]]
    one, many = run_on(CycladesThree, names), run_on(CycladesSixteen, names)
    print("| application | version | what it did | with 16 shards |")
    print("| --- | --- | --- | --- |")
    for name in names:
        if one[name]:
            print(f"| {one[name]} | {'yes' if many[name] else 'no'} |")
    failed = [name for name in names if not one[name] or not many[name]]
    if failed:
        raise SystemExit(f"error: failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
