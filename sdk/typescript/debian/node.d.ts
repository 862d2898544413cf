// What the package, its tests and the shop use of Node.js. Debian has @types/node only inside its own
// nodejs package, which cannot stand beside a newer one. `make interop` checks against the real ones.

interface Buffer extends Uint8Array {
  equals(other: Uint8Array): boolean;
  readBigUInt64LE(at: number): bigint;
  readUInt32BE(at: number): number;
  subarray(start?: number, end?: number): Buffer;
  swap16(): Buffer;
  toString(encoding?: "hex" | "base64" | "base64url" | "utf16le", start?: number, end?: number): string;
  write(text: string, at: number): number;
  writeUInt32BE(value: number, at: number): number;
}
declare const Buffer: {
  alloc(size: number): Buffer;
  allocUnsafe(size: number): Buffer;
  byteLength(text: string): number;
  compare(one: Uint8Array, other: Uint8Array): number;
  concat(parts: Uint8Array[]): Buffer;
  from(data: string | number[] | Uint8Array, encoding?: "hex" | "base64" | "utf16le"): Buffer;
};

interface AbortSignal {
  readonly aborted: boolean;
  readonly reason: unknown;
  addEventListener(event: "abort", listener: () => void): void;
  removeEventListener(event: "abort", listener: () => void): void;
  throwIfAborted(): void;
}
declare class AbortController {
  readonly signal: AbortSignal;
  abort(reason?: unknown): void;
}

declare class TextEncoder {
  encode(text: string): Uint8Array;
}
declare class TextDecoder {
  decode(bytes: Uint8Array, options: { stream: boolean }): string;
}

interface Timer {
  unref(): this;
}
declare function setTimeout(run: () => void, ms: number): Timer;
declare function setInterval(run: () => void, ms: number): Timer;
declare function setImmediate(run: (value: void) => void): Timer;
declare function clearTimeout(timer: Timer): void;
declare function clearInterval(timer: Timer): void;

interface ErrorConstructor {
  stackTraceLimit: number;
}
declare function structuredClone<T>(value: T): T;
declare const performance: { now(): number; timeOrigin: number };
declare const process: {
  argv: string[];
  execPath: string;
  env: Record<string, string | undefined>;
  pid: number;
  stderr: { write(text: string): boolean };
  kill(pid: number, signal: string): true;
  getActiveResourcesInfo(): string[];
  listenerCount(signal: string): number;
  listeners(signal: string): unknown[];
  off(signal: string, listener: (signal: string) => void): typeof process;
  prependListener(signal: string, listener: (signal: string) => void): typeof process;
  on(event: string, listener: (value: never, promise: object) => void): typeof process;
  once(signal: string, listener: () => void): typeof process;
};

declare module "node:assert/strict" {
  const assert: {
    AssertionError: new (options: { message: string }) => Error;
    deepEqual(found: unknown, expected: unknown, message?: string): void;
    equal(found: unknown, expected: unknown, message?: string): void;
    fail(message: string): never;
    match(found: string, expected: RegExp): void;
    ok(value: unknown, message?: string): asserts value;
    rejects(promise: Promise<unknown>, expected: object): Promise<void>;
    throws(run: () => unknown, expected: object, message?: string): void;
  };
  export default assert;
}
declare module "node:async_hooks" {
  export class AsyncLocalStorage<T> {
    disable(): void;
    getStore(): T | undefined;
    run<R>(store: T, run: () => R): R;
  }
}
declare module "node:child_process" {
  type Done = (error: Error | null, out: string, err: string) => void;
  export function execFile(program: string, words: string[], done: Done): unknown;
  export function execFileSync(program: string, words: string[], options?: object): Buffer;
  interface Output {
    setEncoding(encoding: "utf8"): { on(event: "data", listener: (text: string) => void): unknown };
  }
  export interface ChildProcessWithoutNullStreams {
    stdin: { on(event: "error", listener: () => void): unknown; write(text: string): boolean };
    stdout: Output;
    stderr: Output;
    kill(signal: string): boolean;
    on(event: "error" | "close", listener: (error: Error) => void): this;
  }
  export function spawn(program: string, words: string[], options: object): ChildProcessWithoutNullStreams;
}
interface ImportMeta {
  url: string;
}
declare module "node:url" {
  export function fileURLToPath(url: string): string;
  export function pathToFileURL(path: string): { href: string };
}
declare module "node:crypto" {
  export class X509Certificate {
    constructor(der: Buffer);
    toString(): string;
  }
  interface Hash {
    update(data: Uint8Array | string): Hash;
    digest(encoding: "hex"): string;
  }
  export function createHash(kind: "sha256"): Hash;
  export function createHmac(kind: "sha256", key: string | Uint8Array): Hash;
  export function randomBytes(size: number): Buffer;
}
declare module "node:events" {
  export function setMaxListeners(count: number, ...targets: AbortSignal[]): void;
}
declare module "node:dgram" {
  interface Socket {
    on(event: "error", listener: (error: Error) => void): this;
    connect(port: number, address: string, connected: () => void): void;
    send(message: string, sent: (error: Error | null) => void): void;
    close(): this;
  }
  export function createSocket(type: "udp4"): Socket;
}
declare module "node:fs" {
  export function existsSync(path: string): boolean;
  export function mkdirSync(path: string, options: { recursive: true }): unknown;
  export function rmSync(path: string, options: { force: boolean }): void;
  export function readdirSync(path: string): string[];
  export function statSync(path: string): { isFile(): boolean };
  export function statSync(path: string, options: { throwIfNoEntry: boolean }): { isDirectory(): boolean } | undefined;
  export function readFileSync(path: string): Buffer;
  export function readFileSync(path: string, encoding: "utf8"): string;
  export function writeFileSync(path: string, data: Uint8Array | string): void;
}
declare module "node:http" {
  interface Request extends AsyncIterable<Buffer> {
    method?: string;
    url?: string;
    headers: Record<string, string | undefined>;
  }
  interface Server {
    address(): unknown;
    listen(port: number, host: string, listening: () => void): this;
    close(): this;
    closeAllConnections(): void;
  }
  type Response = { writeHead(status: number): { end(body: string): unknown } };
  export function createServer(answer: (request: Request, response: Response) => void): Server;
}
declare module "node:module" {
  export function createRequire(path: string): { (name: string): unknown; cache: object };
}
declare module "node:net" {
  export interface Socket {
    destroy(): this;
    on(event: "data", listener: (chunk: Buffer) => void): this;
    on(event: "error", listener: (error: Error) => void): this;
    on(event: "close", listener: () => void): this;
    unref(): this;
    write(data: Uint8Array): boolean;
  }
  interface Server {
    listen(path: string): this;
    listen(port: number, host: string): this;
    unref(): this;
  }
  type Place = { host: string; port: number } | { path: string };
  type OnRead = { buffer: Uint8Array; callback: (size: number) => boolean };
  export function connect(options: Place & { noDelay?: boolean; autoSelectFamily?: boolean; onread?: OnRead }): Socket;
  export function createServer(accept: (socket: Socket) => void): Server;
  export function isIP(text: string): number;
}
declare module "node:os" {
  export function hostname(): string;
}
declare module "node:path" {
  export function basename(path: string): string;
  export function dirname(path: string): string;
  export function join(...parts: string[]): string;
  export function resolve(path: string): string;
}
declare module "node:test" {
  export function test(name: string, run: () => unknown): Promise<void>;
}
declare module "node:timers/promises" {
  export function setImmediate(): Promise<void>;
}
declare module "node:tls" {
  import type { Socket } from "node:net";
  export interface SecureContext {
    context: unknown;
  }
  interface Certificate {
    raw?: Buffer;
    issuerCertificate: Certificate | undefined;
  }
  export interface TLSSocket extends Socket {
    getPeerCertificate(detailed: true): Certificate | undefined;
    once(event: "secureConnect", listener: () => void): this;
    setNoDelay(on: boolean): this;
  }
  export function connect(options: { host: string; port: number; rejectUnauthorized: boolean }): TLSSocket;
  export function createSecureContext(options: { ca?: string[]; minVersion: "TLSv1.2" }): SecureContext;
}
declare module "node:v8" {
  interface Hooks {
    init(promise: Promise<unknown>, parent: Promise<unknown>): void;
    settled(promise: Promise<unknown>): void;
  }
  export const promiseHooks: { createHook(hooks: Hooks): unknown };
}
declare module "node:vm" {
  export function runInThisContext(code: string): unknown;
}
declare module "node:util" {
  export function inspect(value: unknown, options?: { depth: number }): string;
  export function isDeepStrictEqual(one: unknown, other: unknown): boolean;
  export function parseArgs<K extends string>(config: {
    options: Record<K, { type: "string" }>;
  }): { values: Partial<Record<K, string>> };
}
