#!/usr/bin/env python3
"""The programs of the manual of 0.24.0 keep working. Each asserts what the manual says, or has tests beside it.

programs.tar.gz is `git archive fea6bdd0` of those programs, of the templates of `troupe init`, and of the tests that
drive the recipes.
"""
import json
import shutil
import sys
import tarfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402

TEMPLATES = "cmd/troupe/dev/templates"
# One JVM runs all programs, because starting one costs more than most of them.
LAUNCHER = """class Launcher {
    public static void main(String[] names) throws Exception {
        for (String name : names) {
            System.err.println("running " + name);
            Class.forName(name).getMethod("main", String[].class).invoke(null, (Object) new String[0]);
        }
        System.exit(0);
    }
}"""


class Programs(kit.Case):
    def setUp(self) -> None:
        super().setUp()
        with tarfile.open(self.here / "programs.tar.gz") as tar:
            tar.extractall()

    def found(self, pattern: str) -> list[Path]:
        paths = sorted(Path().glob(pattern))
        self.assertTrue(paths, pattern)
        return paths

    def run_each(self, *command: str, pattern: str) -> None:
        for path in self.found(pattern):
            with self.subTest(str(path)):
                self.run_program(*command, path.resolve(), cwd=str(path.parent), TROUPE_STRICT="1")

    def check_shop(self) -> None:
        """The shop's saga confirms an order and cancels another, in a real node."""
        self.send("stock/tea", "Add", quantity=3)
        for id_, last in ("o1", "Confirmed"), ("o2", "Cancelled"):
            self.send("order/" + id_, "Place", customer="ann", lines=[{"sku": "tea", "quantity": 2, "price": 4}])
            self.becomes(lambda: self.stories("order"), {id_: ["Placed", last]})

    def test_python(self) -> None:
        self.run_each(sys.executable, pattern="docs/code/python/*.py")
        self.assertEqual(self.run_program(sys.executable, "docs/together/example.py").splitlines(), [
            "course/math: the course is full", "wallet/ann: only 30 left; bob has 70", "the username is taken",
            "Anna ANN"])
        self.run_program(sys.executable, "-m", "pytest", "-q", "-p", "troupe_pytest", "docs/shop/python",
                         TEMPLATES + "/python", "sdk/python/tests", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1",
                         PYTHONPATH=f"{kit.ROOT}/sdk/python:tests/integration")

    def test_typescript(self) -> None:
        self.link_typescript()
        for name in ("code", "recipes", "shop"):
            shutil.copytree(f"docs/{name}/typescript", "src/" + name)
        shutil.copytree(TEMPLATES + "/typescript", "src/template")
        shutil.copytree("sdk/typescript/test", "src/test")
        options = json.loads(Path("src/shop/tsconfig.json").read_text())["compilerOptions"]
        Path("tsconfig.json").write_text(json.dumps({
            "compilerOptions": options | {"rootDir": "src", "outDir": "src", "skipLibCheck": True},
            "files": list(map(str, self.found("src/*/*.ts")))}))
        self.run_program("node_modules/.bin/tsc")
        self.run_each("node", pattern="src/code/*.js")
        self.run_each("node", pattern="src/*/*.test.js")

    def test_java(self) -> None:
        programs = self.found("docs/code/java/*.java")
        for path in programs:  # This is the upgrade step to Jackson 3.
            path.write_text(path.read_text().replace("import com.fasterxml.jackson.databind",
                                                     "import tools.jackson.databind"))
        Path("Launcher.java").write_text(LAUNCHER)
        java = self.compile_java("Launcher.java", *programs, "docs/code/java/tutorial/Main.java",
                                 TEMPLATES + "/java/App.java", TEMPLATES + "/java/Counter.java")
        self.run_program(*java, "Launcher", *(f"{path.stem.lower()}.{path.stem}" for path in programs),
                         TROUPE_STRICT="1")

    def test_c(self) -> None:
        self.run_program("make", "-C", "docs/shop/c", "test", "shop.so")
        self.run_program("sh", "-ec", """
            protoc-c --c_out=. todo.proto
            cc -o test_todo test_todo.c todo.c todo.pb-c.c $(pkg-config --cflags --libs troupe-given)
            ./test_todo
            cc -std=c11 -Wall -shared -fPIC -o todo.so todo.c todo.pb-c.c $(pkg-config --cflags troupe)
            """, cwd="docs/tutorial")
        self.start("data", *kit.WRITE_AND_VIEW, "--shards", "4", "--module", "docs/shop/c/shop.so",
                   "--module", "docs/tutorial/todo.so")
        self.send("todo/home", "Add", text="milk")
        self.check_shop()
        self.becomes(lambda: self.ask("view orders all"), [{"status": "confirmed"}, {"status": "cancelled"}])


if __name__ == "__main__":
    kit.main()
