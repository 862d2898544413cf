// A table with the leading bid of each auction, which a projection writes through Drizzle.
import { eq } from "drizzle-orm";
import { drizzle } from "drizzle-orm/better-sqlite3";
import { getTableConfig, integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
import { projection } from "troupe";
import { auction } from "./auction.ts";

export const leaders = sqliteTable("leaders", {
  id: text().primaryKey(),
  title: text().notNull(),
  euros: integer(),
  bidder: text(),
});

// A larger application lets drizzle-kit create its tables, and names them in the option `tables` instead.
const { name, columns } = getTableConfig(leaders);
const definitions = columns.map((one) => `${one.name} ${one.getSQLType()}${one.primary ? " PRIMARY KEY" : ""}`);

// `client` is the connection of the projection's transaction, so each event is applied exactly once.
export const leading = projection("leaders", {
  create: `CREATE TABLE ${name} (${definitions.join()})`,
  drop: `DROP TABLE ${name}`,
}).on(auction, {
  Opened: ({ title }, { id, client }) => drizzle({ client }).insert(leaders).values({ id, title }),
  Raised: ({ euros }, { id, client, metadata }) =>
    drizzle({ client }).update(leaders).set({ euros, bidder: metadata.user }).where(eq(leaders.id, id)),
});
