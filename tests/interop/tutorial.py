"""Types the tutorial of an SDK as printed, with two stand-ins: the download, and the ports of `troupe dev`."""
import os
import re
import shutil
from pathlib import Path
from shlex import quote

from manual import Page, Reader, Staying, commands
from node import ROOT, troupe, trouped


def supply_download(reader: Reader, sdk: str, name: str) -> None:
    """Copies the package of `make sdk` to the place of the download, which would take many minutes to build.
    Its launcher then runs the programs of this tree. `make test-dist` tests the real downloads."""
    directory = Path(reader.home, "troupe/build/dist")
    directory.mkdir(parents=True)
    package, = Path(ROOT, "build/sdk").glob(sdk)
    version = re.findall(r"\d+\.\d+\.\d+", package.name)[0]
    shutil.copy(package, directory / name.format(version=version, machine=os.uname().machine))
    programs = ":".join(os.path.dirname(os.path.abspath(path)) for path in (troupe(), trouped()))
    reader.type(f"export PATH=$PATH:{quote(programs)} TROUPED={quote(os.path.abspath(trouped()))}")


def type_page(reader: Reader, path: str) -> None:
    """Saves the page's files, and types its commands. `troupe dev` keeps running until the reader finishes."""
    http = "http://127.0.0.1:7480"
    for language, content, name in Page(path).blocks:
        if name:
            Path(reader.type("pwd")[1][0], name).write_text(content)
        for command in commands(content) if language in ("sh", "console") else []:
            if command.text.startswith("troupe dev "):
                command.text = command.text.removesuffix("&") + "-- --rpc tcp://127.0.0.1:0 --http 127.0.0.1:0"
                reader.begin(command)
                reader.wait(Staying.has_shown)
                url, http = re.findall(r"is at (\w+://[\d.:]+)", "\n".join(reader.staying[-1].output()))
                reader.type("export TROUPE_URL=" + url)
            else:
                command.text = command.text.replace("http://127.0.0.1:7480", http)
                reader.do(command)
