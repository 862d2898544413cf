"""Types the quickstart and the tutorial as printed, with two stand-ins: the download, and the node's ports."""
import os
import re
import shutil
import socket
from collections.abc import Callable
from pathlib import Path
from shlex import quote

from manual import Command, Page, Reader, commands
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


def reserve_address(reader: Reader) -> str:
    """Keeps a port until the test ends, also while no node listens there. Node.reserve_port explains how."""
    holder = reader.test.enterContext(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{holder.getsockname()[1]}"


def type_pages(reader: Reader, language: str, adapt: Callable[[str], str] = lambda line: line) -> None:
    """Saves the files of both pages in ~/app, and types their commands. `adapt` returns what to type for a line."""
    rpc, http = reserve_address(reader), reserve_address(reader)
    ports = f"--rpc tcp://{rpc} --http {http}"
    reader.do(Command(None, f"mkdir ~/app && cd ~/app && export TROUPE_URL=tcp://{rpc}"))

    def type_page(path: str) -> None:
        for kind, content, name in Page(path, language=language).blocks:
            if name:
                file = Path(reader.home, "app", name)
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(content)
            for command in commands(content) if kind in ("sh", "console") else []:
                text = adapt(command.text).replace("127.0.0.1:7480", http)
                # The default of --cluster is the port after `rpc`, which an outgoing connection may have.
                command.text = re.sub(r"^trouped ", f"trouped {ports} --cluster tcp://127.0.0.1:0 ", text)
                is_dev = text.startswith("troupe dev ")
                if is_dev:
                    command.text = text.removesuffix("&") + f"-- {ports} > ~/dev.log 2>&1 &"
                reader.do(command)
                if is_dev:  # The reader waits until the worker has connected.
                    reader.do(Command(None, "until troupe types --json | grep -q counter; do sleep .05; done"))

    try:
        type_page("docs/quickstart.md")
        reader.type("kill $!; wait $!")
        type_page("docs/tutorial.md")
    except AssertionError as error:  # The pages send the output of the node and the worker to files.
        for log in [*Path(reader.home).glob("dev.log"), *Path(reader.home).glob("app/*.log")]:
            error.add_note(f"{log.name}:\n{log.read_text(errors='replace')[-2000:]}")
        raise
