"""Clients that measure how long a node makes them wait, each in a process of its own: so the load of a test does not
delay them."""
import multiprocessing
import time

from resp import Connection


def ask_for_one_key(client, is_over):
    """Returns the time that each request took, in seconds; at least one."""
    times = []
    client.command("SET", "probe", "v")
    while not (times and is_over.is_set()):
        began = time.perf_counter()
        client.command("GET", "probe")
        times.append(time.perf_counter() - began)
        time.sleep(0.0005)
    return times


def measure(work, port, is_over, answer):
    with Connection(port) as client:
        times = sorted(work(client, is_over))
    answer.put((times[len(times) * 99 // 100] * 1000, times[-1] * 1000))


class OtherClient:
    """`work`: what it does until it is stopped, such as ask_for_one_key."""

    def __init__(self, port, work=ask_for_one_key):
        self.is_over = multiprocessing.Event()
        self.answer = multiprocessing.Queue()
        self.process = multiprocessing.Process(target=measure, args=(work, port, self.is_over, self.answer), daemon=True)
        self.process.start()

    def stop(self):
        """(99th percentile, longest wait) in milliseconds."""
        self.is_over.set()
        self.process.join()
        assert self.process.exitcode == 0, "the other client has failed: see its error above"
        return self.answer.get()
