// A minimal protobuf reader and writer, sufficient for Troupe's protocol. Numbers must be below 2^53.

type Field = number | boolean | string | Buffer | Reader[] | number[];

function malformed(at: number): never {
  throw new RangeError(`a message from the node is malformed or truncated at byte ${at}`);
}

/** Goes through the fields of one message. */
export class Reader {
  field = 0;
  /** The value of a varint. */
  number = 0;
  /** Where the bytes of any other field begin. */
  start = 0;
  private wire = 0;

  constructor(
    readonly buffer: Buffer,
    public at = 0,
    private readonly end = buffer.length,
  ) {}

  /** False at the end. */
  next(): boolean {
    if (this.at >= this.end) return false;
    const tag = this.varint();
    const wire = (this.wire = tag & 7);
    let size = 0;
    this.field = tag >>> 3;
    if (wire === 0) this.number = this.varint();
    else if (wire === 2) size = this.varint();
    else size = wire === 1 ? 8 : wire === 5 ? 4 : malformed(this.at);
    this.start = this.at;
    this.at += size;
    return this.at <= this.end || malformed(this.start);
  }

  private varint(): number {
    let value = 0;
    for (let scale = 1, left = 10; left > 0 && this.at < this.end; scale *= 128, left--) {
      const byte = this.buffer[this.at++];
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    return malformed(this.at);
  }

  text(): string {
    return this.buffer.toString(undefined, this.start, this.at);
  }

  /** Like `text`, and several times faster if that is `likely`, which then needs no new string and no new hash. */
  textLike(likely: string): string {
    const { buffer, start } = this;
    if (likely.length !== this.at - start) return this.text();
    for (let i = 0; i < likely.length; i++) {
      if (buffer[start + i] > 127 || buffer[start + i] !== likely.charCodeAt(i)) return this.text();
    }
    return likely;
  }

  bytes(): Buffer {
    return this.buffer.subarray(this.start, this.at);
  }

  message(): Reader {
    return new Reader(this.buffer, this.start, this.at);
  }

  /**
   * Reads the fields 1, 2..., or those of `numbers`, into the properties of `defaults`, in the order in which those
   * are written, and returns that object. Each default gives its field's type; a list collects nested messages or
   * numbers. Hot paths use `next` instead.
   */
  into<T extends Record<string, Field>>(defaults: T, numbers?: readonly number[]): T {
    const fields: Record<string, unknown> = defaults;
    const names = Object.keys(defaults);
    while (this.next()) {
      const name = names[numbers ? numbers.indexOf(this.field) : this.field - 1];
      const value = fields[name];
      if (typeof value === "number") fields[name] = this.number;
      else if (typeof value === "boolean") fields[name] = this.number !== 0;
      else if (typeof value === "string") fields[name] = this.text();
      else if (Array.isArray(value)) value.push(this.wire === 0 ? this.number : this.message());
      else if (value) fields[name] = this.bytes();
    }
    return defaults;
  }
}

/** Writes a message. Fields that are 0 or empty are left out. */
export class Writer {
  size = 0;
  private buffer: Buffer;

  constructor(capacity = 256) {
    this.buffer = Buffer.allocUnsafe(capacity);
  }

  /** Makes space for this many bytes, plus a tag and a length. */
  private reserve(bytes: number): void {
    const needed = this.size + bytes + 16;
    if (needed <= this.buffer.length) return;
    const larger = Buffer.allocUnsafe(Math.max(needed, 2 * this.buffer.length));
    larger.set(this.done());
    this.buffer = larger;
  }

  private varint(value: number): void {
    for (; value > 127; value = Math.floor(value / 128)) this.buffer[this.size++] = (value & 127) | 128;
    this.buffer[this.size++] = value;
  }

  number(field: number, value: number | boolean | undefined): this {
    if (!value) return this;
    this.reserve(0);
    this.varint(field << 3);
    this.varint(Number(value));
    return this;
  }

  packed(field: number, values: readonly number[]): this {
    if (values.length === 0) return this;
    const start = this.begin(field, 8 * values.length);
    for (const value of values) this.varint(value);
    return this.end(start);
  }

  bytes(field: number, value: string | Uint8Array | undefined): this {
    if (!value?.length) return this;
    if (typeof value !== "string") {
      this.reserve(0);
      this.varint((field << 3) | 2);
      this.varint(value.length);
      return this.raw(value);
    }
    const start = this.begin(field, 3 * value.length);
    this.size += this.ascii(value) || this.buffer.write(value, start);
    return this.end(start);
  }

  /** A loop is faster than the native call for short text. 0: it is long, or not ASCII. */
  private ascii(text: string): number {
    if (text.length > 16) return 0;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code > 127) return 0;
      this.buffer[this.size + i] = code;
    }
    return text.length;
  }

  raw(bytes: Uint8Array): this {
    this.reserve(bytes.length);
    this.buffer.set(bytes, this.size);
    this.size += bytes.length;
    return this;
  }

  /** Opens a nested message, with one byte for its length; `end` takes the result. */
  begin(field: number, capacity = 0): number {
    this.reserve(capacity);
    this.varint((field << 3) | 2);
    return ++this.size;
  }

  end(start: number): this {
    const length = this.size - start;
    if (length > 127) {
      this.reserve(0);
      this.buffer.copyWithin(start + Math.floor((31 - Math.clz32(length)) / 7), start, this.size);
    }
    this.size = start - 1;
    this.varint(length);
    this.size += length;
    return this;
  }

  done(): Buffer {
    return this.buffer.subarray(0, this.size);
  }
}
