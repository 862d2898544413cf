// Prints, as JSON, the declarations that each entry point of the TypeScript package exports, with their comments.
const path = require("node:path");
const ts = require("typescript");

const files = process.argv.slice(2);
const program = ts.createProgram(files, { module: ts.ModuleKind.Node16, noLib: true, types: [] });
const checker = program.getTypeChecker();

function textOf(declaration) {
  const statement = ts.isVariableDeclaration(declaration) ? declaration.parent.parent : declaration;
  return statement
    .getFullText()
    .replace(/^(export )?(declare )?/gm, "")
    .replace(/^ +#private;\n/gm, "")
    .trim();
}

function exportsOf(file) {
  return checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))).map((symbol) => {
    const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    return [symbol.name, target.declarations.map(textOf).join("\n")];
  });
}

console.log(JSON.stringify(files.map((file) => [path.basename(file, ".d.ts"), exportsOf(file)])));
