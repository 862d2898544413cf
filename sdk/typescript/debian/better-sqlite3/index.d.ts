export default class Database {
  constructor(path: string);
  exec(text: string): this;
  prepare(text: string): { all(...values: unknown[]): unknown[]; run(...values: unknown[]): unknown };
}
