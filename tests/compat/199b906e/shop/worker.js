import { work } from "troupe";
import { delivered, fulfilment, order, stock } from "./shop.js";
const runs = process.env.SHOP_RUNS ?? "fulfilment delivered";
await work([order, stock, ...(runs.includes("fulfilment") ? [fulfilment] : []),
    ...(runs.includes("delivered") ? [delivered] : [])]);
