"""Opens pages in a headless Chromium, for tests of what people see.

    with Browser() as browser:
        page = browser.open("http://127.0.0.1:7380/", width=375, scheme="dark")
        page.wait("document.querySelector('h1').textContent.includes('edge-d')")
        page.picture("phone.png")
        assert not page.errors, page.errors

Speaks the DevTools protocol through a pair of pipes: JSON messages, each ended by a zero byte. A page of a test must
not load anything from other hosts: names other than localhost are not resolved.
"""
import base64
import fcntl
import json
import os
import pathlib
import select
import shutil
import signal
import tempfile
import time

from support import HarnessError
from timing import stretched

PROGRAMS = ("chromium-headless-shell", "chromium")  # Names of the program in Debian.


def find():
    """The path of the program, or None if it is not installed."""
    return next(filter(None, map(shutil.which, PROGRAMS)), None)


class Browser:
    def __init__(self, zone="UTC"):
        self._program, self._zone = find(), zone
        if not self._program:
            raise HarnessError(f"no Chromium: apt-get install {PROGRAMS[0]}")
        self._folder = tempfile.TemporaryDirectory(prefix="starling-browser-", ignore_cleanup_errors=True)
        self._log = pathlib.Path(self._folder.name, "log")
        self._last_id, self._rest, self._pages = 0, b"", {}
        words = [self._program, "--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-dev-shm-usage",
                 "--no-first-run", "--hide-scrollbars", "--disable-background-networking",
                 "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",
                 f"--user-data-dir={self._folder.name}/profile"]
        if os.geteuid() == 0:
            words.append("--no-sandbox")  # Chromium refuses to start as root with its sandbox.
        # The browser reads from descriptor 3 and writes to 4. Ours are larger, so that neither replaces the other.
        reads, self._out = map(above_ten, os.pipe())
        self._in, writes = map(above_ten, os.pipe())
        log = above_ten(os.open(self._log, os.O_WRONLY | os.O_CREAT))
        try:
            self._process = os.posix_spawn(self._program, words, os.environ, setpgroup=0, file_actions=[
                (os.POSIX_SPAWN_DUP2, reads, 3), (os.POSIX_SPAWN_DUP2, writes, 4),
                (os.POSIX_SPAWN_DUP2, log, 1), (os.POSIX_SPAWN_DUP2, log, 2)])
        finally:
            for end in (reads, writes, log):
                os.close(end)
        try:
            self.call("Browser.getVersion", timeout=60)  # The first start reads 200 MB from the disk.
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self._process:
            os.killpg(self._process, signal.SIGKILL)  # With its helpers.
            os.waitpid(self._process, 0)
            self._process = None
            os.close(self._in)
            os.close(self._out)
            self._folder.cleanup()

    def open(self, url, width=1440, height=900, scheme="light", density=1, touch=False):
        """Returns the page when its document and scripts are loaded."""
        target = self.call("Target.createTarget", {"url": "about:blank"})["targetId"]
        session = self.call("Target.attachToTarget", {"targetId": target, "flatten": True})["sessionId"]
        page = self._pages[session] = Page(self, session, target)
        for domain in ("Page", "Runtime", "Log", "Network"):
            page.call(f"{domain}.enable")
        page.call("Emulation.setTimezoneOverride", {"timezoneId": self._zone})
        page.call("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})
        page.call("Emulation.setTouchEmulationEnabled", {"enabled": touch})
        page.resize(width, height, density, touch)
        page.go(url)
        return page

    def call(self, method, parameters=None, session=None, timeout=30):
        """Sends one command and returns its result. Events that arrive meanwhile go to their pages."""
        self._last_id += 1
        message = {"id": self._last_id, "method": method, "params": parameters or {}}
        if session:
            message["sessionId"] = session
        deadline = time.monotonic() + stretched(timeout)
        data = json.dumps(message).encode() + b"\0"
        try:
            while data:
                data = data[os.write(self._out, data):]
            while True:
                answer = self._receive(deadline, method)
                if answer.get("id") == message["id"]:
                    break
                if page := self._pages.get(answer.get("sessionId")):
                    page.on_event(answer.get("method"), answer.get("params", {}))
        except BrokenPipeError:
            raise HarnessError(self._ended(method)) from None
        if "error" in answer:
            raise HarnessError(f"{method}: {answer['error'].get('message')}")
        return answer["result"]

    def _receive(self, deadline, method):
        while b"\0" not in self._rest:
            if not select.select([self._in], [], [], max(0, deadline - time.monotonic()))[0]:
                raise HarnessError(f"Chromium did not answer {method} in time; its log ends with:\n{self._log_tail()}")
            received = os.read(self._in, 1 << 20)
            if not received:
                raise HarnessError(self._ended(method))
            self._rest += received
        message, self._rest = self._rest.split(b"\0", 1)
        return json.loads(message)

    def _ended(self, method):
        return f"Chromium ended before it answered {method}; its log ends with:\n{self._log_tail()}"

    def _log_tail(self):
        return self._log.read_text(errors="replace")[-2000:]


class Page:
    def __init__(self, browser, session, target):
        self._browser, self._session, self._target = browser, session, target
        self.errors = []  # Errors of scripts, violations of the content policy, and files that did not load.
        self.requests = []  # URLs, in order.

    def call(self, method, parameters=None, timeout=30):
        return self._browser.call(method, parameters, self._session, timeout)

    def on_event(self, method, event):
        if method == "Runtime.exceptionThrown":
            details = event["exceptionDetails"]
            self.errors.append(details.get("exception", {}).get("description") or details["text"])
        elif method == "Runtime.consoleAPICalled" and event["type"] in ("error", "warning", "assert"):
            self.errors.append(" ".join(str(each.get("value", each.get("description"))) for each in event["args"]))
        elif method == "Log.entryAdded" and event["entry"]["level"] in ("error", "warning"):
            entry = event["entry"]
            self.errors.append(f"{entry['source']}: {entry['text']} {entry.get('url', '')}".rstrip())
        elif method == "Network.requestWillBeSent":
            self.requests.append(event["request"]["url"])

    def resize(self, width, height=900, density=1, touch=False):
        self.call("Emulation.setDeviceMetricsOverride",
                  {"width": width, "height": height, "deviceScaleFactor": density, "mobile": touch})

    def go(self, url):
        if error := self.call("Page.navigate", {"url": url}).get("errorText"):
            raise HarnessError(f"{url} did not open: {error}")
        self.wait("location.href !== 'about:blank' && document.readyState === 'complete'", what=f"{url} to load")

    def evaluate(self, expression, timeout=30):
        """The value of a JavaScript expression, which must have a form in JSON. Waits for a promise."""
        done = self.call("Runtime.evaluate", {"expression": expression, "returnByValue": True, "awaitPromise": True,
                                              "userGesture": True}, timeout)
        if failed := done.get("exceptionDetails"):
            text = failed.get("exception", {}).get("description") or failed["text"]
            raise HarnessError(f"{text}\nin: {expression}")
        return done["result"].get("value")

    def wait(self, condition, timeout=20, what=None):
        """Until a JavaScript expression is true. An expression that throws is not true yet."""
        deadline, last = time.monotonic() + stretched(timeout), None
        while True:
            try:
                if self.evaluate(f"Boolean({condition})"):
                    return
                last = "it was false"
            except HarnessError as error:  # For example, an element that does not exist yet.
                last = str(error)
            if time.monotonic() > deadline:
                raise HarnessError(f"not within {timeout} s: {what or condition}\n{last}\n"
                                   f"complaints: {self.errors}\nthe page says: {self.text()[:1500]}")
            time.sleep(0.02)

    def text(self):
        """What a person can read on the page."""
        return self.evaluate("document.body ? document.body.innerText : ''")

    def press(self, key, code=None):
        """Presses a key such as "Tab" or "Enter"."""
        event = {"key": key, "code": code or key, "windowsVirtualKeyCode": {"Tab": 9, "Enter": 13}.get(key, 0)}
        if key == "Enter":
            event["text"] = "\r"
        self.call("Input.dispatchKeyEvent", {"type": "keyDown", **event})
        self.call("Input.dispatchKeyEvent", {"type": "keyUp", **event})

    def picture(self, path, whole=False):
        """Writes a PNG file of what is visible, or of the whole page."""
        data = self.call("Page.captureScreenshot", {"format": "png", "captureBeyondViewport": whole,
                                                    **({"clip": self._whole()} if whole else {})}, 60)["data"]
        pathlib.Path(path).write_bytes(base64.b64decode(data))

    def _whole(self):
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        return {"x": 0, "y": 0, "width": size["width"], "height": size["height"], "scale": 1}

    def close(self):
        self._browser.call("Target.closeTarget", {"targetId": self._target})


def above_ten(descriptor):
    """Moves a descriptor to a number of at least 10. It closes when another program starts."""
    moved = fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, 10)
    os.close(descriptor)
    return moved
