import { work } from "troupe";
import { label, stock } from "./shop.js";

await work([stock, label]);
