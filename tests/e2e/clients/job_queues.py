"""Job libraries, with their own workers: each job runs once.

Celery, Huey, Sidekiq and Laravel get jobs from two shops, through a partition, kills and a link of 1 Mbit/s. The others run on one host.

    job_queues.py [LIBRARY...]      tools/dev test clients installs the packages, also those of requirements.txt

Packages: ruby-sidekiq php-cli php-redis php-illuminate-queue php-illuminate-redis
"""
import collections
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tests/e2e")]
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import Namespaces  # noqa: E402

# `file` holds `source`. `worker` and `producer` are commands. The producer enqueues a job for each further argument,
# which appends that number to the file "ran".
Library = collections.namedtuple("Library", "file worker producer source")


def python(worker, source):
    """`source` defines give(number), which enqueues record(number). `worker`: the arguments of python -m."""
    producer = [sys.executable, "-c", "import sys, tasks\nfor number in sys.argv[1:]: tasks.give(int(number))"]
    return Library("tasks.py", [sys.executable, "-m", *worker.split()], producer, """
URL = "redis://127.0.0.1:7379/0"
def record(number):
    with open("ran", "a") as file:
        print(number, file=file)
""" + source)


ACROSS_HOSTS = {
    "celery": python("celery -A tasks worker -P solo", """
import celery
app = celery.Celery(broker=URL)
task = app.task(record)
def give(number):
    task.apply_async([number], countdown=None if number % 10 else 1)
"""),
    "huey": python("huey.bin.huey_consumer tasks.app", """
import huey
app = huey.RedisHuey(url=URL)
task = app.task()(record)
def give(number):
    task(number) if number % 10 else task.schedule((number,), delay=1)
"""),
    "sidekiq": Library("tasks.rb", ["sidekiq", "--require", "./tasks.rb"], ["ruby", "tasks.rb"], """
ENV["REDIS_URL"] = "redis://127.0.0.1:7379/0"
require "sidekiq"
class Record
  include Sidekiq::Job
  def perform(number)
    File.open("ran", "a") { |file| file.puts number }
  end
end
ARGV.each { |number| Record.perform_in(number.end_with?("0") ? 1 : 0, number) } unless Sidekiq.server?
"""),
    "laravel": Library("tasks.php", ["php", "tasks.php"], ["php", "tasks.php"], r"""<?php
foreach (["Queue", "Redis"] as $part) require "Illuminate/$part/autoload.php";
class Record {
  function fire($job, $number) {
    file_put_contents("ran", "$number\n", FILE_APPEND);
    $job->delete();
  }
}
$container = new Illuminate\Container\Container;
$store = new Illuminate\Redis\RedisManager($container, "phpredis", ["default" => ["url" => "tcp://127.0.0.1:7379"]]);
$queue = new Illuminate\Queue\RedisQueue($store, blockFor: 1);
$queue->setContainer($container);
foreach (array_slice($argv, 1) as $number) $number % 10 ? $queue->push("Record", $number) : $queue->later(1, "Record", $number);
while ($argc == 1) $queue->pop()?->fire();
""")}
ON_ONE_HOST = {
    "rq": python("rq.cli worker -w rq.worker.SimpleWorker -u redis://127.0.0.1:7379", """
import redis, rq
def give(number):
    rq.Queue(connection=redis.from_url(URL)).enqueue(record, number)
"""),
    "dramatiq": python("dramatiq tasks -p 1 -t 2", """
import dramatiq.brokers.redis
dramatiq.set_broker(dramatiq.brokers.redis.RedisBroker(url=URL))
give = dramatiq.actor(record).send
"""),
    "arq": python("arq tasks.Worker", """
import arq, asyncio
async def task(_, number):
    record(number)
class Worker:
    functions, redis_settings = [task], arq.connections.RedisSettings.from_dsn(URL)
async def enqueue(number):
    async with await arq.create_pool(Worker.redis_settings) as pool:
        await pool.enqueue_job("task", number)
def give(number):
    asyncio.run(enqueue(number))
""")}


class Application:
    def __init__(self, library, folder):
        self.library, self.folder, self.given = library, folder, 0

    def give(self, host, count):
        numbers = map(str, range(self.given, self.given + count))
        subprocess.run([*host.enter, *self.library.producer, *numbers], cwd=self.folder, check=True)
        self.given += count

    def ran(self):
        return sorted(map(int, (self.folder / "ran").read_text().split()))

    def await_jobs(self, count):
        wait_until(lambda: len(set(self.ran())) >= count, 180, f"{count} jobs", 0.2)


@contextlib.contextmanager
def application(library, office):
    """Runs a worker. At the end, each job must have run once."""
    with tempfile.TemporaryDirectory(prefix="starling-") as name, open(pathlib.Path(name, "log"), "w") as log:
        folder = pathlib.Path(name)
        (folder / library.file).write_text(library.source)
        (folder / "ran").touch()
        worker = subprocess.Popen([*office.enter, *library.worker], cwd=folder, stdout=log, stderr=log, start_new_session=True)
        try:
            yield (app := Application(library, folder))
            app.await_jobs(app.given)
            office.cli("check", "--all", "--within", "100s", check=True)
            app.give(office, 1)  # Runs after any job that a repair has brought back.
            app.await_jobs(app.given)
            equal(len(app.ran()), app.given, "runs")
        except Exception:
            print((folder / "log").read_text()[-2000:])
            raise
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
            worker.wait()


def outages(app, shops):
    for cut_off, linked in (shops, shops[::-1]):
        cut_off.iptables("-A INPUT -i eth0 -j DROP", "-A OUTPUT -o eth0 -j DROP")
        app.give(cut_off, 500)
        app.give(linked, 500)
        app.await_jobs(app.given - 500)
        cut_off.kill()
        cut_off.start().wait_healthy()
        cut_off.iptables("-F")


def main():
    checks = Checks()
    libraries = ACROSS_HOSTS | ON_ONE_HOST
    with Cluster(count=0, backend=Namespaces()) as site:
        checks.nodes = office, *shops = [site.add(name, number) for number, name in enumerate(("office", "shop-1", "shop-2"), 11)]
        office.settings["queues.allow_pops"] = [""]
        for host in checks.nodes:
            host.start().wait_healthy()
        for shop in shops:
            shop.join(office)
            shop.run(*"tc qdisc add dev eth0 root tbf rate 1mbit burst 16kb latency 200ms".split())
        office.cli("check", "--all", "--within", "60s", check=True)
        for name in sys.argv[1:] or libraries:
            with checks.case(f"{name}: each job runs once"), application(libraries[name], office) as app:
                outages(app, shops) if name in ACROSS_HOSTS else app.give(office, 50)
    checks.end()


main()
