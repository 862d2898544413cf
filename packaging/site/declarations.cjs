// Prints, as JSON, the declarations that each entry point of the TypeScript package exports, with their comments.
const path = require("node:path");
const { isVariableDeclaration } = require("typescript/ast");
const { API, ModuleKind, SymbolFlags } = require("typescript/sync");

const files = process.argv.slice(2);
const api = new API();
const program = api.createProgram(files, { module: ModuleKind.NodeNext, noLib: true, types: [] });
const { checker } = program.getProject();

function textOf(handle) {
  const declaration = handle.resolve();
  const statement = isVariableDeclaration(declaration) ? declaration.parent.parent : declaration;
  return statement
    .getFullText()
    .replace(/^(export )?(declare )?/gm, "")
    .replace(/^ +#private;\n/gm, "")
    .trim();
}

function exportsOf(file) {
  return checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))).map((symbol) => {
    const target = symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    return [symbol.name, target.declarations.map(textOf).join("\n")];
  });
}

console.log(JSON.stringify(files.map((file) => [path.basename(file, ".d.ts"), exportsOf(file)])));
api.close();
