// Manages the generations of a projection's tables, where each rebuild produces a new generation: creates the first
// tables, rebuilds them beside the live tables or in place, and swaps them in.
import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Database, Statements } from "./database.js";
import { BadRequest } from "./errors.js";
import { type Claim, type Generation, Layout, type State, TORN, hashOf } from "./layout.js";
import type { Logger } from "./log.js";
import { offsetsOf } from "./position.js";
import type { Projection } from "./projection.js";
import { CannotShadow, type Shadow } from "./shadow.js";
import { PostgresShadow } from "./shadow-postgres.js";
import { SqliteShadow } from "./shadow-sqlite.js";

/** Rolls back a swap whose new tables are still behind the live ones. */
class Behind extends Error {}

const both = ({ live, next }: State): Generation[] => (next ? [live, next] : [live]);
const show = ({ source, types = [], tag, tables = [] }: Partial<Claim>): string =>
  `${source || "a projection"}, which follows ${types.join(", ")}${tag ? ` with the tag ${tag}` : ""}` +
  (tables.length > 0 ? ` and writes ${tables.join(", ")}` : "");

/** @internal */
export class Generations {
  readonly layout: Layout;
  readonly name: string;

  constructor(
    readonly projection: Projection,
    database: Database,
    public log: Logger,
  ) {
    this.name = projection.name;
    this.layout = new Layout(database, this.name);
  }

  get claim(): Claim {
    return this.projection.claim;
  }

  /** A projection is known by its tables, or if it names none, by where it is defined. */
  writes({ version, types, tag, tables = [], source }: Generation): boolean {
    const mine = this.claim;
    if (!isDeepStrictEqual([version, types, tag], [mine.version, mine.types, mine.tag])) return false;
    if (tables.length > 0 && mine.tables.length > 0) return tables.some((table) => mine.tables.includes(table));
    return !source || !mine.source || source === mine.source;
  }

  builds(next: Generation): boolean {
    return this.writes(next) && next.shape === this.claim.shape;
  }

  /** The state and the live position, which is undefined if there are no tables yet. It writes nothing. */
  async read() {
    await this.layout.inspect();
    return this.layout.run("read", (db) => this.layout.load(db, this.claim));
  }

  /** A transaction that changes the state, while no worker writes the live tables. */
  #change(change: (state: State, db: Statements) => unknown, shadow?: Shadow): Promise<State> {
    const body = async (db: Statements): Promise<State> => {
      await this.layout.lock(db);
      const { state, position } = await this.layout.load(db, this.claim, true);
      if (position === undefined) await this.layout.addRow(db).then(() => this.#startOver(db));
      await change(state, db);
      await this.layout.save(db, state);
      return state;
    };
    return shadow ? shadow.swapping(body) : this.layout.run("write", body);
  }

  async #startOver(db: Statements): Promise<void> {
    await this.layout.storePosition(db, "", this.claim.version);
    await db.rows("DELETE FROM troupe_parked WHERE name = ?", this.name);
    await db.script(this.projection.options.create);
  }

  /**
   * Makes the tables, and starts the rebuild that this version needs. `isFirst`: the program is starting, and gets
   * BadRequest if the name belongs to another projection. Tables of another cluster than `cluster` are not rebuilt.
   */
  async prepare(isFirst: boolean, cluster?: string): Promise<State> {
    await this.layout.create();
    const mustRebuild = (state: State, db: Statements) =>
      (!state.cluster || state.cluster === cluster) && this.#mustRebuild(state, db, isFirst);
    const settled = await this.layout.run("read", async (db) => {
      const { state, isStored } = await this.layout.load(db, this.claim);
      return isStored && !(await mustRebuild(state, db)) ? state : undefined;
    });
    const state = settled ?? (await this.#rebuild(mustRebuild));
    if (!isFirst) return state;
    this.#checkClaim(state);
    if (state.last > 1) await this.sweep(state);
    return state;
  }

  #checkClaim(state: State): void {
    const rivals = both(state).filter(({ version }) => version === this.claim.version);
    if (rivals.length > 0 && !rivals.some((one) => this.writes(one))) {
      throw new BadRequest(
        `projection ${this.name}: in this database the name belongs to ${show(rivals[0])}; this is ` +
          `${show(this.claim)}. Give it another name, or if it is to replace that projection, ` +
          `version: ${this.claim.version + 1}`,
      );
    }
  }

  /** Within a version the source stays, by which the cluster knows the projection even if it has moved. */
  #claimAfter({ live }: State): Claim {
    return this.writes(live) ? { ...this.claim, source: live.source ?? "" } : this.claim;
  }

  get #canRebuild(): boolean {
    const { drop, tables = [] } = this.projection.options;
    return !!drop || tables.length > 0;
  }

  async #mustRebuild(state: State, db: Statements, isFirst: boolean): Promise<boolean> {
    const { next, aborted } = state;
    if (!this.#canRebuild) return false;
    if (next && this.writes(next)) return this.builds(next) ? !(await this.shadowAt(next.place).exists(db)) : isFirst;
    return this.claim.version !== aborted && both(state).every(({ version }) => version < this.claim.version);
  }

  shadowAt(place: string): Shadow {
    const { database, isSqlite, home } = this.layout;
    return isSqlite
      ? new SqliteShadow(database, this.projection.options, this.name, place, home)
      : new PostgresShadow(database, this.projection.options, this.name, place);
  }

  #newShadow(generation: number): Shadow {
    const owner = hashOf(this.layout.isSqlite ? this.name : `${this.layout.home}/${this.name}`);
    return this.shadowAt(`troupe_rebuild_${owner}_${generation}_${randomBytes(4).toString("hex")}`);
  }

  /** Removes the shadows that the state does not name. One that is in use is left to the worker that uses it. */
  sweep({ next, last }: State): Promise<void> {
    return this.layout
      .run("read", (db) => this.#newShadow(next?.generation ?? last + 1).remove(db))
      .catch(() => undefined);
  }

  /** `isOrdered`: by an operator, who may go back to a lower version. Otherwise by the program. */
  async rebuild(isOrdered: boolean): Promise<void> {
    if (!this.#canRebuild) throw new TypeError(`to rebuild ${this.name}, give it the option "drop" or "tables"`);
    await this.layout.create();
    await this.#rebuild((state) => {
      const [newest, next] = [state.live.version, state.next];
      this.#checkClaim(state);
      if (next && (isOrdered || next.version > this.claim.version)) {
        const advice = `to cancel, run: troupe projection abort ${this.name}`;
        throw new Error(`${this.name} is already being rebuilt, to version ${next.version}; ${advice}`);
      }
      // The program does not know its cluster here. The one that fills the new tables says so.
      if (!isOrdered) state.cluster = null;
      if (isOrdered || newest <= this.claim.version) return true;
      throw new Error(
        `its tables are at version ${newest}, and this program has ${this.claim.version}; to go back, run: ` +
          `troupe projection rebuild ${this.name}`,
      );
    }, !isOrdered);
  }

  async #rebuild(isWanted: (state: State, db: Statements) => unknown, awaited = false): Promise<State> {
    let begun = false as boolean;
    const state = await this.#change(async (state, db) => {
      if (!(await isWanted(state, db))) return;
      const shadow = this.#newShadow(++state.last);
      state.next = { ...this.#claimAfter(state), generation: state.last, place: shadow.place, awaited };
      [state.aborted, begun] = [0, true];
      try {
        await db.savepoint(() => shadow.create(db));
      } catch (error) {
        if (this.layout.isSqlite) await shadow.remove(db); // No rollback removes a file.
        if (!(error instanceof CannotShadow)) throw error;
        await this.#rebuildInPlace(db, state, shadow, error);
      }
    });
    if (!begun) return state;
    if (state.next)
      this.log.info(`projection ${this.name}: generation ${state.last} is being built beside the live tables`);
    await this.sweep(state);
    return state;
  }

  async #rebuildInPlace(db: Statements, state: State, shadow: Shadow, { message }: CannotShadow): Promise<void> {
    const other = this.projection.options.drop ? undefined : (await shadow.referrers(db)).at(0);
    if (other) {
      throw new Error(
        `the projection cannot be rebuilt beside the live tables, because ${message}; nor in place, ` +
          `because ${other} has a foreign key to them. Give it "drop"`,
      );
    }
    await shadow.reset(db);
    await this.#startOver(db);
    Object.assign(state, { live: { ...this.#claimAfter(state), generation: ++state.last }, next: null, gone: null });
    this.log.warn(
      `projection ${this.name} is rebuilt in place, so readers see incomplete tables meanwhile, because ${message}`,
    );
  }

  /** Gives up a shadow and rebuilds in place. Without "drop" that could write an unnamed table twice. */
  async fallBack({ generation }: Generation, why: CannotShadow): Promise<void> {
    if (!this.projection.options.drop && why.message.includes('"tables"'))
      throw new Error(`${why.message}; add it to "tables"`);
    const state = await this.#change(async (state, db) => {
      if (state.next?.generation === generation)
        await this.#rebuildInPlace(db, state, this.shadowAt(state.next.place), why);
    });
    await this.sweep(state);
  }

  async abort(): Promise<void> {
    const state = await this.#change((state) => {
      if (!state.next) throw new Error(`${this.name} is not being rebuilt`);
      [state.aborted, state.next] = [state.next.version, null];
    });
    await this.sweep(state);
  }

  /** Puts a shadow in the place of the live tables; if `isPatient`, only when it is as far as they are. */
  async swap(next: Generation, isPatient: boolean): Promise<void> {
    const { place = "", generation, version } = next;
    const shadow = this.shadowAt(place);
    let swapped = false as boolean;
    try {
      const state = await this.#change(async (state, db) => {
        if (state.next?.place !== place) return;
        await this.layout.lock(db, place);
        const before = (await this.layout.row(db))?.position ?? "";
        await shadow.swap(db);
        const position = (await this.layout.row(db, `${place}.`))?.position ?? "";
        const at = offsetsOf(position);
        if (isPatient && before !== TORN && [...offsetsOf(before)].some(([shard, to]) => (at.get(shard) ?? 0) < to))
          throw new Behind();
        await this.layout.storePosition(db, position, version);
        await db.rows("DELETE FROM troupe_parked WHERE name = ?", this.name);
        await db.script(`INSERT INTO troupe_parked SELECT * FROM ${place}.troupe_parked`);
        Object.assign(state, { live: { ...next, place: undefined, awaited: undefined }, next: null, gone: null });
        swapped = true;
      }, shadow);
      if (!swapped) return;
      this.log.info(`projection ${this.name}: generation ${generation}, of version ${version}, is live`);
      await this.sweep(state);
    } catch (error) {
      if (error instanceof CannotShadow) await this.fallBack(next, error);
      else if (!(error instanceof Behind)) throw error;
    }
  }

  /** Starts a rebuild over, because the cluster no longer has the event history that filled its shadow. */
  async restart({ place, awaited }: Generation): Promise<void> {
    await this.#rebuild((state) => state.next?.place === place, awaited);
  }

  /** Notes the cluster that fills the tables; without `takes`, only if none is noted. */
  async belongTo(cluster: string, takes = false): Promise<void> {
    await this.#change((state) => {
      if (takes || !state.cluster) state.cluster = cluster || null;
    });
  }

  /** Records why the cluster no longer has the tables' history, so that `reached` in any process throws Gone. */
  async noteGone(why: string): Promise<void> {
    await this.#change(async (state, db) => {
      state.gone = why ? { position: (await this.layout.row(db))?.position ?? "", why } : null;
    });
  }
}
