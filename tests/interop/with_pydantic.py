"""Rewrites a program that uses data classes into one that uses Pydantic: with_pydantic.py SOURCE RESULT

Each data class becomes a model. In an aggregate that has a state, the state becomes one model, and so do the
parameters of each command. The conformance suite and the benchmark thus need no second copy of their applications.
"""
import ast
import sys
from pathlib import Path


def _decorated(node: ast.AST, name: str) -> bool:
    return name in map(ast.unparse, getattr(node, "decorator_list", []))


def _model(name: str, fields: list[str]) -> ast.stmt:
    return ast.parse(f"class {name}(BaseModel): {'; '.join(fields) or 'pass'}").body[0]


def _fields(cls: ast.stmt) -> list[str]:
    return [ast.unparse(one.target) for one in cls.body if isinstance(one, ast.AnnAssign)]


class Rewrite(ast.NodeTransformer):
    def __init__(self) -> None:
        self.fields: dict[str, list[str]] = {}  # by model
        self.payloads: dict[str, str] = {}  # the model of each command, by Class.method
        self.state: list[str] = []

    def visit_ClassDef(self, cls: ast.ClassDef) -> list[ast.stmt]:
        if _decorated(cls, "dataclass"):
            cls.decorator_list = [one for one in cls.decorator_list if ast.unparse(one) != "dataclass"]
            cls.bases = cls.bases or [ast.Name("BaseModel")]
            self.fields[cls.name] = self.fields.get(ast.unparse(cls.bases[0]), []) + _fields(cls)
            return [cls]
        self.state, models = _fields(cls), []
        if self.state:
            models.append(_model("State", [ast.unparse(one) for one in cls.body if isinstance(one, ast.AnnAssign)]))
            cls.body = [one for one in cls.body if not isinstance(one, ast.AnnAssign)]
            models += [self._payload(cls.name, one) for one in cls.body if _decorated(one, "command")]
            cls.body.insert(0, ast.parse("state: State = State()").body[0])
        self.generic_visit(cls)
        self.state = []
        return [*models, cls]

    def _payload(self, owner: str, method: ast.FunctionDef) -> ast.stmt:
        name, parameters = method.name.title().replace("_", ""), method.args.args[1:]
        defaults = [""] * len(parameters) + [" = " + ast.unparse(one) for one in method.args.defaults]
        model = _model(name, [ast.unparse(one) + default
                              for one, default in zip(parameters, defaults[len(method.args.defaults):])])
        self.fields[name], self.payloads[f"{owner}.{method.name}"] = _fields(model), name
        method.args = ast.parse(f"def f(self, body: {name}): pass").body[0].args
        method.body[:0] = ast.parse("\n".join(f"{one} = body.{one}" for one in self.fields[name])).body
        return model

    def visit_Attribute(self, node: ast.Attribute) -> ast.AST:
        if ast.unparse(node.value) == "self" and node.attr in self.state:
            return ast.Attribute(ast.Attribute(node.value, "state"), node.attr)
        return self.generic_visit(node)

    def visit_Call(self, call: ast.Call) -> ast.AST:
        self.generic_visit(call)
        called = ast.unparse(call.func)
        model = self.payloads.get(called, called)
        if model not in self.fields:
            return call
        made = ast.Call(ast.Name(model), [], [*map(ast.keyword, self.fields[model], call.args), *call.keywords])
        return ast.Call(call.func, [made], []) if called in self.payloads else made


if __name__ == "__main__":
    tree = Rewrite().visit(ast.parse(Path(sys.argv[1]).read_text()))
    Path(sys.argv[2]).write_text(f"from pydantic import BaseModel\n{ast.unparse(tree)}\n")
