import { test } from "node:test";
import { given } from "troupe/testing";
import { seat } from "./seats.ts";

test("a seat is booked once", () => {
  given(seat).when("Book", { guest: "ann" }).emits({ Booked: { guest: "ann" } });
  given(seat, { Booked: { guest: "ann" } }).when("Book", { guest: "bob" }).refuses("the seat is taken");
});
