"""A headless Chromium for tests, driven over WebDriver with the standard library alone.

    with Browser() as browser:
        browser.open("http://127.0.0.1:7480/")
        browser.until("return document.querySelector('h1')")
        browser.type("#subject", "milk")
        browser.click("button.first")
        browser.errors()                   # what the console has complained about since the last call

chromium and chromedriver are found in PATH. Everything it writes goes into a folder that is removed.
"""
import base64
import json
import os
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync"]


def _find(name):
    path = shutil.which(name)
    if path is None:
        raise FileNotFoundError("no %s in PATH: make deps installs it" % name)
    return path


class Browser:
    def __init__(self, width=1280, height=800, scale=1, dark=False, key=None):
        """key: SHA-256 of a public key, in base64, whose certificates are trusted."""
        self.key = key
        self.folder = tempfile.mkdtemp(prefix="troupe-browser-")
        self.session = None
        # With --port=0 the driver takes a port that is free in IPv6, and exits if it is in use in IPv4.
        holder = socket.socket()
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.driver = subprocess.Popen([_find("chromedriver"), "--port=%d" % holder.getsockname()[1]],
                                       stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
                                       env=dict(os.environ, HOME=self.folder, TMPDIR=self.folder))
        try:
            self.url = "http://127.0.0.1:%d" % self._port()
            self.session = self._begin(width, height, scale, dark)
        except BaseException:
            self.close()
            raise
        finally:
            holder.close()

    def _port(self):
        line = ""
        for line in self.driver.stdout:
            if "started successfully on port" in line:
                return int(line.rsplit(" ", 1)[1].strip(" .\n"))
        raise RuntimeError("chromedriver does not start: " + line)

    def _begin(self, width, height, scale, dark):
        flags = FLAGS + ["--user-data-dir=" + os.path.join(self.folder, "profile"),
                         "--window-size=%d,%d" % (width, height),
                         "--force-device-scale-factor=%g" % scale]
        flags += ["--no-sandbox"] if os.geteuid() == 0 else []
        flags += ["--blink-settings=preferredColorScheme=0"] if dark else []
        flags += ["--ignore-certificate-errors-spki-list=" + self.key] if self.key else []
        options = {"binary": _find("chromium"), "args": flags}
        if width < 600:
            options["mobileEmulation"] = {
                "deviceMetrics": {"width": width, "height": height, "pixelRatio": scale}}
        capabilities = {"browserName": "chrome", "goog:chromeOptions": options,
                        "goog:loggingPrefs": {"browser": "ALL"}}
        answer = self._ask("POST", "/session", {"capabilities": {"alwaysMatch": capabilities}})
        return answer["sessionId"]

    def _ask(self, method, path, body=None):
        path = path if self.session is None else "/session/%s%s" % (self.session, path)
        data = None if method != "POST" else json.dumps(body or {}).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"},
                                         method=method)
        # The driver is on this machine, whatever proxy the environment names.
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(request, timeout=90) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise RuntimeError(json.load(error)["value"]["message"].split("\n")[0]) from None

    def open(self, url):
        self._ask("POST", "/url", {"url": url})

    def run(self, script, *args):
        """The value that the script, the body of a function, returns; a promise is waited for."""
        return self._ask("POST", "/execute/sync", {"script": script, "args": list(args)})

    def until(self, script, *args, seconds=30):
        """Runs the script until it returns something true; that is returned."""
        end, pause = time.monotonic() + seconds, .02
        while time.monotonic() < end:
            value = self.run(script, *args)
            if value:
                return value
            time.sleep(pause)
            pause = min(pause * 1.5, .25)
        raise AssertionError("not within %g s: %s %s\n%s" % (seconds, script, args, self.text()))

    def text(self, selector="body"):
        return self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def until_text(self, selector, part, seconds=30):
        return self.until("return document.querySelector(arguments[0])?.innerText.includes(arguments[1])",
                          selector, part, seconds=seconds)

    def _element(self, selector):
        return self._ask("POST", "/element", {"using": "css selector", "value": selector})[ELEMENT]

    def click(self, selector):
        self._ask("POST", "/element/%s/click" % self._element(selector))

    def type(self, selector, text):
        """Replaces what is in a field."""
        element = self._element(selector)
        self._ask("POST", "/element/%s/clear" % element)
        self._ask("POST", "/element/%s/value" % element, {"text": text})

    def press(self, selector, keys):
        self._ask("POST", "/element/%s/value" % self._element(selector), {"text": keys})

    def keys(self, keys: str) -> None:
        """To whatever has the focus."""
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self._ask("POST", "/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def emulate(self, width: int, height: int, dark: bool = False) -> None:
        """Another screen for the same browser; a narrow one is a phone's."""
        for name, parameters in (
                ("setDeviceMetricsOverride",
                 {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}),
                ("setEmulatedMedia",
                 {"features": [{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}]})):
            self._ask("POST", "/goog/cdp/execute", {"cmd": "Emulation." + name, "params": parameters})

    def errors(self):
        return [entry["message"] for entry in self._ask("POST", "/se/log", {"type": "browser"})
                if entry["level"] in ("SEVERE", "WARNING")]

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self._ask("GET", "/screenshot")))

    def close(self):
        if self.session is not None:
            try:
                self._ask("DELETE", "")
            except (OSError, RuntimeError):
                pass
            self.session = None
        self.driver.terminate()
        self.driver.wait()
        self.driver.stdout.close()
        shutil.rmtree(self.folder, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
