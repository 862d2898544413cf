// Heuristics that infer from the source text of an aggregate's handler how the handler works. `Rules` compares the
// result with what the handler does at run time; no handler is rejected for its text alone.
import { ASSIGNMENT, closing, tokensOf } from "./source.js";

const MUTATORS = /^(?:push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin|assign|add|delete|clear|set\w*)$/;
const PURE_METHODS = /^(?:filter|concat|map|slice|toSorted|toSpliced|toReversed|with|trim|replace)$/;

export interface EvolveAnalysis {
  /** It assigns to a member of something, or calls a method such as `push`. */
  writes: boolean;
  /** It does so with the state itself, as in `state.lines.pop()`. */
  writesState: boolean;
  /** It gives the whole state to a function. */
  passesOn: boolean;
  /** Its body is one expression with an assignment, whose value it returns in passing. */
  assignsInPassing: boolean;
  /** It returns an object or a list that is written in its text. */
  returnsLiteral: boolean;
  /** The parameter for the state, or the variable destructured from it, that it assigns to. */
  rebinds: string | undefined;
  /** It has a statement such as `state.lines.filter(...)` whose value is lost. */
  discards: boolean;
  /** It reads the state and calls nothing but `Math`, so that its result is all that it does. */
  onlyComputes: boolean;
}

/** The tokens of each parameter, and those of the body. */
function split(handler: object): { parameters: string[][]; body: string[] } {
  const tokens = tokensOf(Function.prototype.toString.call(handler));
  const open = tokens.findIndex((token) => token === "(" || token === "=>");
  if (tokens[open] === "=>") return { parameters: [[tokens[open - 1]]], body: tokens.slice(open + 1) };
  const end = closing(tokens, open);
  const parameters: string[][] = [];
  for (let from = open + 1, at = from; at <= end && end > open + 1; at++) {
    if (at === end || tokens[at] === ",") {
      parameters.push(tokens.slice(from, at));
      from = at + 1;
    } else at = closing(tokens, at);
  }
  return { parameters, body: tokens.slice(end + (tokens[end + 1] === "=>" ? 2 : 1)) };
}

const isMember = (body: string[], at: number): boolean => body[at - 1] === "." || body[at - 1] === "?.";

function isWritten(body: string[], from: number): boolean {
  let at = from + 1;
  while (/^(?:\??\.|\[)$/.test(body[at])) at = body[at] === "[" ? closing(body, at) + 1 : at + 2;
  return at > from + 1 && (ASSIGNMENT.test(body[at]) || (body[at] === "(" && MUTATORS.test(body[at - 1])));
}

function isDiscarded(body: string[], at: number): boolean {
  if (!/^[{;]$/.test(body[at - 1]) || body[at + 1] !== ".") return false;
  while (body[at + 1] === ".") at += 2;
  if (body[at + 1] !== "(") return /^(?:[-+*]|===?)$/.test(body[at + 1]);
  return PURE_METHODS.test(body[at]) && /^[;}]$/.test(body[closing(body, at + 1) + 1]);
}

export function analyzeEvolve(handler: object): EvolveAnalysis {
  const { parameters, body } = split(handler);
  const [first = []] = parameters;
  const names = first.filter((token, at) => /^[\w$]/.test(token) && first[at + 1] !== ":");
  const uses = body.flatMap((token, at) => (names.includes(token) && !isMember(body, at) ? [at] : []));
  const writesMember = body.some(
    (token, at) =>
      token === "delete" ||
      (ASSIGNMENT.test(token) && (body[at - 1] === "]" || body[at - 1] === "}" || isMember(body, at - 1))) ||
      (/^(?:\+\+|--)$/.test(token) && /^[.[]$/.test(body[at + 2])) ||
      (MUTATORS.test(token) && isMember(body, at) && body[at + 1] === "("),
  );
  const passesOn = first.length === 1 && uses.some((at) => /^[(,]$/.test(body[at - 1]) && /^[),]$/.test(body[at + 1]));
  const rebinding = uses.find((at) => ASSIGNMENT.test(body[at + 1]) || /^(?:\+\+|--)$/.test(body[at - 1]));
  const calls = body.some(
    (token, at) =>
      body[at + 1] === "(" &&
      /[\w$)\]]$|^\?\.$/.test(token) &&
      !/^(?:if|return)$/.test(token) &&
      body[at - 2] !== "Math",
  );
  const head = body.findIndex((token) => token !== "(");
  const operator = body.slice(head).find((token) => ASSIGNMENT.test(token) || /^[({,]$/.test(token)) ?? "";
  return {
    writes: writesMember,
    writesState: uses.some((at) => isWritten(body, at)),
    passesOn,
    assignsInPassing: writesMember && ASSIGNMENT.test(operator),
    returnsLiteral: body.some(
      (token, at) => /^[[{]$/.test(token) && (body[at - 1] === "return" || (at === head && (at > 0 || token === "["))),
    ),
    rebinds: rebinding === undefined ? undefined : body[rebinding],
    discards: uses.some((at) => isDiscarded(body, at)),
    onlyComputes: uses.length > 0 && !calls && !writesMember,
  };
}

const READERS_MAX = 1000;
/** By the text of the function. */
const readers = new Map<string, boolean>();

/** Whether a function certainly changes nothing and keeps nothing: it has no assignment and no call. */
export function onlyReads(callback: unknown): boolean {
  if (typeof callback !== "function") return false;
  const text = Function.prototype.toString.call(callback);
  let reads = readers.get(text);
  if (reads === undefined) {
    const { parameters, body } = split(callback);
    const acts = (token: string, at: number): boolean =>
      ASSIGNMENT.test(token) ||
      /^(?:delete|new|throw|for|native|`[^]*)$/.test(token) ||
      (token === "(" && /[\w$)\]}]$|^\?\.$/.test(body[at - 1] ?? "") && !/^(?:if|return)$/.test(body[at - 1]));
    reads = !body.some(acts) && !parameters.flat().includes("=");
    if (readers.size < READERS_MAX) readers.set(text, reads);
  }
  return reads;
}

/** Why a command that was accepted without any result has probably forgotten something; else undefined. */
export function omissionOf(handler: object, unemitted: readonly string[]): string | undefined {
  const { parameters, body } = split(handler);
  const context = parameters.at(2) ?? [];
  const at = context.indexOf("emit");
  if (at >= 0 && !body.includes(context[at + 1] === ":" ? context[at + 2] : "emit"))
    return "it takes emit, but never calls it";
  const hasContext = parameters.length > 2 || parameters.flat().includes("...") || body.includes("arguments");
  if (hasContext || parameters.length === 0 || body.length < 3 || unemitted.length === 0) return undefined;
  return `it does not take emit, and no command emits ${unemitted.join(", ")}`;
}

/** Whether it has the statement `new Refused(...)`, without `throw`. */
export function dropsRefusal(handler: object): boolean {
  const { body } = split(handler);
  return body.some((token, at) => token === "new" && body[at + 1] === "Refused" && /^[{;)]$/.test(body[at - 1]));
}
