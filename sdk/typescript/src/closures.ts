// Reads the hidden parts of functions and objects, such as closure variables, through this process's inspector. It
// opens no port.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";
import { runInThisContext } from "node:vm";
import { unlessThrows } from "./log.js";

interface Remote {
  objectId?: string;
  value?: { scriptId?: string };
}
interface Property {
  name: string;
  value?: Remote;
}
interface Reply {
  result: Remote;
  internalProperties?: Property[];
  privateProperties?: Property[];
  scriptSource: string;
}
interface Session {
  connect(): void;
  disconnect(): void;
  on(event: string, listener: (message: { params: { scriptId: string; url: string } }) => void): void;
  post(method: string, parameters: object, done: (error: unknown, reply?: Reply) => void): void;
}

/** What the language does not show of a function or an object. */
export interface Hidden {
  /** The URL of the file that defines a function; undefined if it is native or bound. */
  url: string | undefined;
  /** The outer variables of a function, the innermost first, without the global ones. */
  scopes: Record<string, unknown>[];
  /** Private fields, and the target and arguments of a bound function or a proxy. */
  values: unknown[];
}

const SLOT = "__troupeInspected";
const TARGETS = ["[[TargetFunction]]", "[[BoundThis]]", "[[BoundArgs]]", "[[Target]]", "[[Handler]]"];

export class Closures {
  /** By the id of the script. */
  readonly #urls = new Map<string, string>();
  /** Values pass through this object, which both sides can name. */
  readonly #slot: { value?: unknown } = {};
  readonly #slotId: string | undefined;

  private constructor(private readonly session: Session) {
    // Test runners such as Jest give the program another global object than the one that the inspector sees.
    const global = runInThisContext("globalThis") as Record<string, unknown>;
    global[SLOT] = this.#slot;
    try {
      this.#slotId = this.#post("Runtime.evaluate", { expression: SLOT }).result.objectId;
    } finally {
      Reflect.deleteProperty(global, SLOT);
    }
  }

  /** The outer variables of a function, if the runtime shows them. It is much quicker than `open`. */
  static scopesOf(value: object): Hidden["scopes"] | undefined {
    const closures = Closures.open(false);
    try {
      return closures?.hidden(value).scopes;
    } finally {
      closures?.close();
    }
  }

  /** Returns undefined where the runtime has no inspector that shows closures. */
  static open(needsUrls = true): Closures | undefined {
    let session: Session | undefined;
    try {
      const inspector = createRequire(process.execPath)("node:inspector") as { Session: new () => Session };
      session = new inspector.Session();
      session.connect();
      const closures = new Closures(session);
      if (needsUrls) {
        session.on("Debugger.scriptParsed", ({ params }) => closures.#urls.set(params.scriptId, params.url));
        closures.#post("Debugger.enable", {});
      }
      const { url, scopes } = closures.hidden(() => closures);
      if ((url !== undefined || !needsUrls) && Object.values(scopes[0]).includes(closures)) return closures;
    } catch {
      // The caller does without.
    }
    session?.disconnect();
    return undefined;
  }

  close(): void {
    this.session.disconnect();
  }

  hidden(value: object): Hidden {
    this.#slot.value = value;
    const { objectId } = this.#call("function () { return this.value; }");
    const reply = this.#post("Runtime.getProperties", { objectId, ownProperties: true });
    const internal = (name: string) => reply.internalProperties?.find((one) => one.name === name)?.value;
    const scopes = (this.#fetch(internal("[[Scopes]]")) ?? []) as { description: string; object: never }[];
    const values = [...TARGETS.map(internal), ...(reply.privateProperties ?? []).map((one) => one.value)];
    return {
      url: this.#urls.get(internal("[[FunctionLocation]]")?.value?.scriptId ?? ""),
      scopes: Array.from(scopes)
        .filter(({ description }) => description !== "Global")
        .map(({ object }) => object),
      values: values.filter(Boolean).map((remote) => this.#fetch(remote)),
    };
  }

  /** The loaded files whose URLs pass the test. The inspector forgets a CommonJS module once it is collected. */
  sources(test: (url: string) => boolean): [url: string, text: string][] {
    const texts = new Map<string, string | undefined>();
    for (const path of Object.keys(createRequire(process.execPath).cache ?? {})) {
      const url = pathToFileURL(path).href;
      const read = (): string => readFileSync(path, "utf8");
      if (/\.[cm]?[jt]sx?$/.test(path) && test(url)) texts.set(url, unlessThrows(read));
    }
    for (const [scriptId, url] of this.#urls)
      if (url && test(url) && !texts.get(url))
        texts.set(url, this.#post("Debugger.getScriptSource", { scriptId }).scriptSource);
    return Array.from(texts, ([url, text = ""]) => [url, text]);
  }

  #fetch(remote: Remote | undefined): unknown {
    if (!remote) return undefined;
    this.#call("function (value) { this.value = value; }", remote);
    return this.#slot.value;
  }

  #call(functionDeclaration: string, ...values: Remote[]): Remote {
    return this.#post("Runtime.callFunctionOn", { objectId: this.#slotId, functionDeclaration, arguments: values })
      .result;
  }

  /** A session on the same thread answers before `post` returns. */
  #post(method: string, parameters: object): Reply {
    const outcome: { error?: unknown; reply?: Reply | undefined } = {};
    this.session.post(method, parameters, (error, reply) => Object.assign(outcome, { error, reply }));
    if (!outcome.reply) throw new Error(`the inspector did not respond to ${method}`, { cause: outcome.error });
    return outcome.reply;
  }
}
