import { work } from "troupe";
import { counter } from "./counter.ts";

await work([counter]);
