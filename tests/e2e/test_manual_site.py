"""Builds the manual with MkDocs in strict mode, and uses the site in a real browser.

Packages: mkdocs mkdocs-material chromium-headless-shell
"""
import argparse
import functools
import http.server
import pathlib
import re
import subprocess
import sys
import tempfile
import threading

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from browser import Browser  # noqa: E402
from checks import Checks, equal  # noqa: E402

SEARCHES = {"backup": "/operations/backup/", "bandwidth": "/operations/bandwidth/", "consistency": "/guarantees/"}
FOUND = "[...document.querySelectorAll('.md-search-result__item > a:first-child')].map(link => link.pathname)"

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--pictures", type=pathlib.Path, metavar="DIR", help="save screenshots in this directory")
options, checks = parser.parse_args(), Checks()


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def build(site):
    with checks.case("the site builds without warnings: all links and anchors exist, and the navigation lists every page"):
        done = subprocess.run(["mkdocs", "build", "--strict", "--config-file", TOP / "tools/manual/mkdocs.yml", "--site-dir", site],
                              capture_output=True, text=True)
        equal(done.returncode, 0, done.stdout + done.stderr)
    with checks.case("no list, table or code block is rendered as plain text, as happens without a blank line before it"):
        equal([(str(path.relative_to(site)), line) for path in pathlib.Path(site).rglob("*.html")
               for paragraph in re.findall(r"<p>(.*?)</p>", path.read_text(), re.S)
               for line in re.findall(r"^ *(?:- |1\. |\| |```).*", paragraph, re.M)], [])


def check_and_close(page, url, name):
    if options.pictures:
        page.wait("!document.getAnimations().some(animation => animation.playState === 'running')")
        page.picture(options.pictures / f"{name}.png")
    equal([request for request in page.requests if not request.startswith((url, "data:"))], [], "requests to other hosts")
    equal(page.errors, [], "errors in the browser")
    page.close()


def search(browser, url):
    for word, path in SEARCHES.items():
        with checks.case(f"a search for '{word}' lists {path} among the first three pages"):
            page = browser.open(url)
            page.call("Emulation.setFocusEmulationEnabled", {"enabled": True})
            page.evaluate("document.querySelector('.md-search__input').focus()")
            page.call("Input.insertText", {"text": word})
            page.press("End")  # The theme searches when a key is released.
            page.wait(f"{FOUND}.length", 60, "search results")
            found = page.evaluate(FOUND)
            check_and_close(page, url, f"search-{word}")
            assert path in found[:3], found


def layout(browser, url):
    for width, scheme in ((1440, "light"), (375, "dark")):
        with checks.case(f"code, wide tables and plots fit a window of {width} pixels"):
            for path in ("tutorial", "reference/settings", "operations/bandwidth"):
                page = browser.open(f"{url}{path}/", width=width, scheme=scheme)
                page.wait("document.documentElement.scrollWidth <= innerWidth", what=f"{path} to fit")
                check_and_close(page, url, f"{path.split('/')[-1]}-{width}")


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Browser() as chromium:
    build(folder)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(QuietHandler, directory=folder))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    home = f"http://127.0.0.1:{server.server_port}/"
    search(chromium, home)
    layout(chromium, home)
checks.end()
