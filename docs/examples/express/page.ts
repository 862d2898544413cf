// Follows the auction named after the # in the page's address. After a lost connection it resumes by itself.
import { Client } from "troupe/browser";
import { auction } from "./auction.ts";

function addLine(text: string): void {
  document.querySelector("ol")!.append(Object.assign(document.createElement("li"), { textContent: text }));
}

for await (const event of new Client().events(auction, location.hash.slice(1) || "lamp", { follow: true })) {
  if (event.name === "Opened") document.querySelector("h1")!.textContent = event.data.title;
  if (event.name === "Raised") addLine(`${event.metadata.user} bids €${event.data.euros}`);
  if (event.name === "Closed") addLine("The auction is over.");
}
