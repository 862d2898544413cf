// Writes a CommonJS copy (.cjs, .d.cts) beside each ES module that tsc has built: node commonjs.cjs DIRECTORY
//
// `require` loads this copy where it cannot load ES modules, as in Jest. A process that loads both
// copies still agrees on `instanceof`: see src/brand.ts.
const { readFileSync, readdirSync, writeFileSync } = require("node:fs");
const { join } = require("node:path");
const { API, ModuleKind } = require("typescript/sync");

const directory = process.argv[2];
const compilerOptions = { module: ModuleKind.CommonJS };
const api = new API();

for (const name of readdirSync(directory).filter((file) => /\.(?:js|d\.ts)$/.test(file))) {
  let text = readFileSync(join(directory, name), "utf8").replace(/("\.\/[\w-]+)\.js"/g, '$1.cjs"');
  if (name.endsWith(".js")) {
    text = text.replaceAll("import.meta.url", 'require("node:url").pathToFileURL(__filename).href');
    text = api.transpileModule(text, { compilerOptions }).outputText;
  }
  writeFileSync(join(directory, name.replace(/[jt]s$/, "c$&")), text);
}
api.close();
