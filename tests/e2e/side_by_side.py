"""Runs the independent parts of a test at the same time, because they mostly wait."""
import multiprocessing

from isolate import enter_own_network


def side_by_side(checks, *stories):
    """Calls each function in its own process and network, so that its nodes can have the usual addresses. Their cases count
    for `checks`. The caller must have no running threads."""
    forking = multiprocessing.get_context("fork")
    results = forking.SimpleQueue()

    def tell(story):
        enter_own_network()
        checks.passed, checks.failed = 0, []
        story()
        results.put((checks.passed, checks.failed))

    processes = [forking.Process(target=tell, args=(story,)) for story in stories]
    for process in processes:
        process.start()
    for number, process in enumerate(processes, 1):
        process.join()
        if process.exitcode != 0:
            checks.failed.append(f"part {number} of the test ended with code {process.exitcode}")
            print(f"FAIL  {checks.failed[-1]}", flush=True)
    while not results.empty():
        passed, failed = results.get()
        checks.passed += passed
        checks.failed += failed
