// One process that loads the package by `require` and by `import`.
import { Refused, refuse } from "troupe";

void import("troupe").then((imported) => {
  try {
    refuse("no");
  } catch (error) {
    console.log(error instanceof Refused, error instanceof imported.Refused);
  }
});
