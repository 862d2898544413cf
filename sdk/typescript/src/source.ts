// Tokenizes a function's source text and finds the outer variables that the function may use. This is not a full
// parser: if the tokens do not show whether a name is an outer variable, the name is reported.

/** One use of a name, with the members that follow it: `rates.vat.full` is ["rates", "vat", "full"]. */
export interface Use {
  path: string[];
  /** The function may declare that name itself. */
  shadowed: boolean;
  /** "assign": to the end of the path. "index": to something below it, as in `path[key] = 1`. */
  action: "read" | "look up" | "call" | "assign" | "index";
  /** The use is a statement of its own, so that nothing depends on its value. */
  statement: boolean;
}

const TOKEN = new RegExp(
  [
    /\s+|\/\/.*|\/\*[^]*?\*\//.source,
    /"(?:\\[^]|[^"\\])*"|'(?:\\[^]|[^'\\])*'/.source,
    /\.?\d(?:[eE][-+]|[\w.])*|#?[\w$\u0080-\uffff]+/.source,
    /\.\.\.|=>|\?\.(?!\d)|\+\+|--|[=!]==?|(?:\*\*|<<|>>>?|&&|\|\||\?\?|[-+*/%&|^<>])=?|[^]/.source,
  ].join("|"),
  "y",
);
const REGEX = /\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n])+\/\w*/y;
const TEMPLATE = /[`}](?:\\[^]|\$(?!\{)|[^`\\$])*(?:`|\$\{)/y;
const NAME = /^[A-Za-z_$\u0080-\uffff]/;
export const ASSIGNMENT = /^(?:\+\+|--|(?:\*\*|<<|>>>?|&&|\|\||\?\?|[-+*/%&|^])?=)$/;
const KEYWORDS = new Set(
  (
    "await break case catch class const continue debugger default delete do else extends false finally for function " +
    "if in instanceof let new null of return super switch this throw true try typeof var void while yield"
  ).split(" "),
);

function matchAt(pattern: RegExp, text: string, at: number): string | undefined {
  pattern.lastIndex = at;
  return pattern.exec(text)?.[0];
}

const endsValue = (token = ""): boolean =>
  /[\w$\u0080-\uffff)\]"'`]$|^\+\+$|^--$/.test(token) && (!KEYWORDS.has(token) || token === "this");

/** Without comments, whitespace and trailing commas, and with one kind of quotes. */
export function tokensOf(text: string): string[] {
  const tokens: string[] = [];
  const open: string[] = [];
  let newLine = false;
  for (let at = 0; at < text.length;) {
    const last = tokens.at(-1);
    const inTemplate = text[at] === "`" || (text[at] === "}" && open.at(-1) === "${");
    let token = (inTemplate && matchAt(TEMPLATE, text, at)) || matchAt(TOKEN, text, at) || text[at];
    if (/^\/=?$/.test(token) && !endsValue(last)) token = matchAt(REGEX, text, at) ?? token;
    at += token.length;
    if (/^(?:\s|\/[/*])/.test(token)) {
      newLine ||= token.includes("\n");
      continue;
    }
    // These are the places at which the end of a line changes the meaning.
    const restricted = /^(?:return|break|continue|yield)$/.test(last ?? "") && token !== ";" && token !== "}";
    if (newLine && (restricted || (/^(?:\+\+|--)$/.test(token) && endsValue(last)))) tokens.push(";");
    newLine = false;
    if (token.startsWith("}")) open.pop();
    if (token === "{" || (inTemplate && token.endsWith("${"))) open.push(token.slice(-2));
    if (last === "," && /^[)\]}]$/.test(token)) tokens.pop();
    tokens.push(/^'[^"\\]*'$/.test(token) ? `"${token.slice(1, -1)}"` : token);
  }
  return tokens;
}

/** The index of the bracket that closes the one at `at`; `at` if there is none. */
export function closing(tokens: string[], at: number): number {
  if (!/^[([{]$/.test(tokens[at])) return at;
  for (let depth = 0; at < tokens.length; at++) {
    if (/^[([{]$/.test(tokens[at])) depth++;
    else if (/^[)\]}]$/.test(tokens[at]) && --depth === 0) break;
  }
  return at;
}

function isVariable(tokens: string[], at: number): boolean {
  const [before, token, after] = [tokens[at - 1], tokens[at], tokens[at + 1]];
  if (!NAME.test(token) || KEYWORDS.has(token) || before === "." || before === "?.") return false;
  return after !== ":" || (before !== "{" && before !== ",");
}

function variablesIn(tokens: string[], from: number, to: number): string[] {
  return tokens.slice(from, to + 1).filter((_, i) => isVariable(tokens, from + i));
}

/** The names that may be declared anywhere in the function. */
function declaredIn(tokens: string[]): Set<string> {
  const names: string[] = [];
  tokens.forEach((token, at) => {
    const before = tokens[at - 1] ?? "";
    const declares = /^(?:const|let|var|function|class)$/.test(before);
    if (tokens[at + 1] === "=>" || declares || (before === "," && /^[=;]$/.test(tokens[at + 1]))) names.push(token);
    if (!/^[([{]$/.test(token)) return;
    const end = closing(tokens, at);
    const isPattern = declares || (before === "," && tokens[end + 1] === "=");
    const isParameters =
      token === "(" && /^(?:=>|\{)$/.test(tokens[end + 1]) && !/^(?:if|for|while|switch)$/.test(before);
    if (isPattern || isParameters) names.push(...variablesIn(tokens, at, end));
  });
  return new Set(names);
}

/** The function's own parameters, which hide outer variables for certain, and the index at which its body begins. */
function headOf(tokens: string[]): { parameters: string[]; body: number } {
  const at = tokens.findIndex((token) => token === "(" || token === "=>");
  if (tokens[0] === "class" || at < 0) return { parameters: [], body: 0 };
  if (tokens[at] === "=>") return { parameters: [tokens[at - 1]], body: at };
  const end = closing(tokens, at);
  const hasExpressions = /=|\]:/.test(tokens.slice(at, end).join(""));
  return hasExpressions ? { parameters: [], body: at } : { parameters: variablesIn(tokens, at, end), body: end };
}

export function usesOf(tokens: string[]): Use[] {
  const { parameters, body } = headOf(tokens);
  const declared = declaredIn(tokens);
  const uses: Use[] = [];
  for (let at = body; at < tokens.length; at++) {
    if (!isVariable(tokens, at) || parameters.includes(tokens[at])) continue;
    const path = [tokens[at]];
    let next = at + 1;
    for (; /^\??\.$/.test(tokens[next]) && NAME.test(tokens[next + 1] ?? ""); next += 2) path.push(tokens[next + 1]);
    let end = next;
    while (tokens[end] === "[" || tokens[end] === ".") end = tokens[end] === "[" ? closing(tokens, end) + 1 : end + 2;
    const prefixed = /^(?:\+\+|--|delete)$/.test(tokens[at - 1]);
    const assigns = prefixed || ASSIGNMENT.test(tokens[end]);
    const action = assigns
      ? end === next
        ? "assign"
        : "index"
      : tokens[next] === "("
        ? "call"
        : end > next
          ? "look up"
          : "read";
    const statement = /^(?:[;{})]|else|void)$/.test(tokens[at - (prefixed ? 2 : 1)]);
    uses.push({ path, shadowed: declared.has(path[0]), action, statement });
  }
  return uses;
}
