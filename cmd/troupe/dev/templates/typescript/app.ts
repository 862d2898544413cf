import { work } from "troupe";
import { counter } from "./counter.js";

void work([counter]);
