"""cart_page.py PROGRAM: the page of Examples/CartServer in headless Chromium, while each node dies in turn."""

import os
import shutil
import sys
import urllib.request
from urllib.parse import quote

from harness import Processes, free_port, wait_for
from replicated_examples import expect, fetch
from selenium import webdriver

USER, ITEM = "<b>Zoë</b> & co", "<img src=x onerror='document.title=1'>&amp;\n"


def check_stream():
    """A proxy must neither buffer the events nor find the stream idle."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open("http://127.0.0.1:17411/events/nobody", timeout=30) as stream:
        expect(stream.headers["X-Accel-Buffering"], "no")
        expect([stream.readline() for _ in range(4)], [b"retry: 1000\n", b"data: {}\n", b"\n", b":\n"])


def run(processes, program):
    def start(node):
        nodes[node] = processes.start(program, node, cwd=processes.folder)

    def await_ready(node):
        wait_for(lambda: fetch(17410 + node, "GET", "carts/nobody") == {}, f"node {node}")

    def texts(selector):
        return browser.execute_script("return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector)

    def add(node, count):
        expect(fetch(17410 + node, "POST", f"carts/{quote(USER, safe='')}/{quote(ITEM, safe='')}"), {ITEM: count})

    def await_count(count):
        wait_for(lambda: texts("li") == [f"{count} \N{MULTIPLICATION SIGN} {ITEM}"], f"the page to show {count}", seconds=30)

    nodes = {}
    for node in (1, 2, 3):
        start(node)
    for node in nodes:
        await_ready(node)
    check_stream()
    options = webdriver.ChromeOptions()
    for flag in ("headless", "no-sandbox", "no-proxy-server", "disable-dev-shm-usage", "disable-gpu"):
        options.add_argument(f"--{flag}")
    options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
    service = webdriver.ChromeService(shutil.which("chromedriver"), port=free_port())
    browser = processes.enter_context(webdriver.Chrome(options, service))
    browser.get(f"http://127.0.0.1:17413/page?user={quote(USER, safe='')}")
    wait_for(lambda: texts("p") == ["Up to date"], "the first event")

    # One of them leads the cart's shard, and the last serves the page.
    for node in (1, 2, 3):
        nodes[node].kill()
        nodes[node].wait()
        add(node % 3 + 1, node)
        if node == 3:
            wait_for(lambda: texts("p") == ["Reconnecting"], "the page to notice")
        else:
            await_count(node)
        start(node)
        await_ready(node)
    await_count(3)
    expect((browser.title, texts("h1"), texts("img, b")), ("Cart", [f"The cart of {USER}"], []))
    expect([entry for entry in browser.get_log("browser") if entry["source"] != "network"], [])
    # An open stream does not hold up a deploy.
    nodes[3].terminate()
    expect(nodes[3].wait(30), 0)
    print("The page followed its cart through the death of each node.")


if __name__ == "__main__":
    with Processes() as all_processes:
        run(all_processes, os.path.abspath(sys.argv[1]))
