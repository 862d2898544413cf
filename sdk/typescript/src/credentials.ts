// Loads the auth token and the trusted CA certificates from options, environment variables or files. Parsing tolerates
// what pasting and editors add, such as quotes, white space and byte order marks.
import { X509Certificate, createHash } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { isIP } from "node:net";
import { type SecureContext, type TLSSocket, createSecureContext } from "node:tls";
import { textOf, unlessThrows } from "./log.js";
import { type Address, addressOf, bare } from "./options.js";
import { Writer } from "./protobuf.js";

/** The authentication and TLS options of a client or worker. */
export interface CredentialOptions {
  /** The auth token, or "" for none. Default: `TROUPE_TOKEN`, else the file that `TROUPE_TOKEN_FILE` names. */
  token?: string | undefined;
  /**
   * The CA certificate of tls+tcp:// nodes: the path of a PEM file, PEM text, or a fingerprint "sha256:HEX". Default:
   * `TROUPE_CA`, else the CAs that Node.js trusts. "none" allows sending a token unencrypted over tcp:// to other
   * machines.
   */
  ca?: string | undefined;
}

const JWT = /^e[yw][\w-]+\.[\w-]+\.[\w-]{16,}$/;
const PEM = /-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g;

function load(path: string, place: string): string {
  let data: Buffer;
  try {
    data = readFileSync(path);
  } catch (error) {
    const misplaced = "expected the name of a file, found a token; put the token itself in TROUPE_TOKEN";
    throw new TypeError(`${place}: ${/troupe_[0-9a-f]{16}/i.test(path) || JWT.test(path) ? misplaced : textOf(error)}`);
  }
  const even = data.subarray(0, data.length & ~1);
  const wide = data[0] === 0xff && data[1] === 0xfe ? even : data[0] === 0xfe && data[1] === 0xff && even.swap16();
  return bare((wide ? wide.toString("utf16le") : data.toString()).replaceAll("\x1a", ""));
}

/** `path` is the file that it was read from, if any. */
function findToken(given: unknown): { token: string; path: string } {
  if (given !== undefined && typeof given !== "string")
    throw new TypeError(`token: expected text, found ${typeof given}`);
  const text = bare(given ?? process.env.TROUPE_TOKEN ?? "");
  if (text) return { token: tokenOf(text, given === undefined ? "TROUPE_TOKEN" : "token"), path: "" };
  const path = given === undefined ? bare(process.env.TROUPE_TOKEN_FILE ?? "") : "";
  return { token: path && readToken(path), path };
}

const readToken = (path: string): string => tokenOf(load(path, "TROUPE_TOKEN_FILE"), "TROUPE_TOKEN_FILE");
const fieldOf = (token: string): Buffer => Buffer.from(new Writer().bytes(2, token).done());

function tokenOf(text: string, place: string): string {
  text = bare(text.replace(/^bearer\s/i, ""));
  if (/^(troupe_[0-9a-f]{48}|as:[a-z0-9._@-]{1,64})$/i.test(text)) return text.toLowerCase();
  if (JWT.test(text)) return text;
  const found = `${text.length} characters${/^troupe_/i.test(text) ? "" : " that do not start with troupe_"}`;
  throw new TypeError(`${place}: a token must be troupe_ and 48 hexadecimal digits; found ${found}`);
}

/** Returns the hexadecimal digits of a SHA-256 fingerprint, or "" if the text is not meant as a fingerprint. */
function fingerprintOf(text: string, place: string): string {
  const rest = text.replace(/^sha-?256(:| fingerprint=)/i, "");
  const digits = rest.replace(/[: ]/g, "").toLowerCase();
  if (/^[0-9a-f]{64}$/.test(digits)) return digits;
  if (rest === text) return "";
  throw new TypeError(
    `${place}: a fingerprint must be sha256: and 64 hexadecimal digits, found ${digits.length} characters`,
  );
}

function contextOf(authorities: Buffer[]): SecureContext {
  const ca = authorities.map((der) => new X509Certificate(der).toString());
  const options = { ca, minVersion: "TLSv1.2" as const, allowPartialTrustChain: true };
  return createSecureContext(options);
}

export const isTls = ({ url }: Address): boolean => url.startsWith("tls+");

function isLocal({ socket }: Address): boolean {
  if ("path" in socket) return true;
  return /^(localhost|::1)$/i.test(socket.host) || (isIP(socket.host) === 4 && socket.host.startsWith("127."));
}

/** Neither an inspection nor an error shows the token. */
export class Credentials {
  /** Grows whenever the token's file has another token. */
  tokenVersion = 0;
  /** The token as a field of Batch. */
  #field: Buffer;
  readonly #tokenPath: string;
  /** A JWT's file is read once a second, so that its successor is in use before it expires. */
  #rereadAt: number | undefined;
  readonly #inTheClear: boolean;
  /** True if a configured node uses TLS. */
  readonly #tls: boolean;
  readonly #authority: { text: string; source: string } | undefined;
  /** The text of the CA; undefined until a node with TLS is met. */
  #trusted: string | undefined;
  #fingerprint = "";
  #context: SecureContext | undefined;

  constructor(nodes: Address[], { token, ca }: CredentialOptions) {
    const text = bare(ca ?? process.env.TROUPE_CA ?? "");
    const found = findToken(token);
    this.#field = fieldOf(found.token);
    this.#tokenPath = found.path;
    if (found.path && JWT.test(found.token) && statSync(found.path).isFile()) this.#rereadAt = 0;
    this.#inTheClear = text.toLowerCase() === "none";
    this.#tls = nodes.some(isTls);
    if (text && !this.#inTheClear) this.#authority = { text, source: ca === undefined ? "TROUPE_CA" : "ca" };
    for (const node of nodes) this.#check(node);
  }

  /** Undefined while it has only a fingerprint, and no node has presented that CA. */
  get context(): SecureContext | undefined {
    if (!this.#fingerprint) this.#context ??= createSecureContext({ minVersion: "TLSv1.2" });
    return this.#context;
  }

  /**
   * Reads the files of the token and the CA again, and returns `tokenVersion`. A file that is missing or
   * damaged may be half written, so what it had before stays.
   */
  reload(): number {
    const authority = this.#authority;
    if (authority && this.#trusted !== undefined) unlessThrows(() => this.#trust(authority.text, authority.source));
    const field = this.#tokenPath ? unlessThrows(() => fieldOf(readToken(this.#tokenPath))) : undefined;
    if (field && !field.equals(this.#field)) this.tokenVersion++;
    this.#field = field ?? this.#field;
    return this.tokenVersion;
  }

  /** Returns a frame that has `head` free bytes, followed by the token and the batch. */
  frame(head: number, batch: Uint8Array): Buffer {
    if (this.#rereadAt !== undefined && performance.now() >= this.#rereadAt) {
      this.#rereadAt = performance.now() + 1000;
      this.reload();
    }
    const frame = Buffer.allocUnsafe(head + this.#field.length + batch.length);
    frame.set(this.#field, head);
    frame.set(batch, head + this.#field.length);
    return frame;
  }

  /** Checks a discovered address. A client with TLS adds it, since nodes accept TLS on their old ports too. */
  follow(url: string, place: string): Address {
    const node = addressOf(this.#tls ? url.replace(/^tcp:/, "tls+tcp:") : url, place);
    this.#check(node);
    return node;
  }

  /** Trusts the certificate with the fingerprint, which has to be in the chain of a handshake that verified nothing. */
  recognise(shown: TLSSocket): void {
    let one = shown.getPeerCertificate(true);
    // A root CA is its own issuer.
    for (let depth = 0; one?.raw && depth < 16; depth++) {
      if (createHash("sha256").update(one.raw).digest("hex") === this.#fingerprint) {
        this.#context = contextOf([one.raw]);
        return;
      }
      one = one.issuerCertificate;
    }
    throw new Error(`the node's CA does not have the fingerprint sha256:${this.#fingerprint}`);
  }

  #trust(given: string, source: string): void {
    const isFile = !given.includes("-----BEGIN") && !fingerprintOf(given, source);
    const text = isFile ? load(given, source) : given;
    const place = isFile ? `${source}: ${given}` : source;
    if (text === this.#trusted) return;
    const fingerprint = fingerprintOf(text, place);
    this.#context = fingerprint ? undefined : this.#contextOf(text, place);
    this.#fingerprint = fingerprint;
    this.#trusted = text;
  }

  #contextOf(text: string, place: string): SecureContext {
    const found = [...text.matchAll(PEM)].map(([, body]) => Buffer.from(body, "base64"));
    const expected = `${place}: expected certificates in PEM (-----BEGIN CERTIFICATE-----), found`;
    if (found.length === 0) throw new TypeError(`${expected} none`);
    const context = unlessThrows(() => contextOf(found));
    if (!context) throw new TypeError(`${expected} a damaged certificate`);
    return context;
  }

  #check(node: Address): void {
    if (isTls(node) && this.#authority && this.#trusted === undefined)
      this.#trust(this.#authority.text, this.#authority.source);
    if (this.#field.length === 0 || isTls(node) || isLocal(node) || this.#inTheClear) return;
    throw new TypeError(
      `${node.url}: the token would cross the network unencrypted; use tls+tcp://, or set TROUPE_CA=none to allow that`,
    );
  }
}
