// The bank example: accounts, their bookings, and transfers in progress.
import {ask, at, attempt, choice, count, el, follow, onSubmit, showList, soon, time} from "/common.js";
import {may} from "/session.js";

const LEDGER = 50; // entries shown, the newest
const KINDS = {
	deposit: "Deposit",
	check: "Check",
	atm: "Cash",
	"transfer-out": "Transfer to",
	"transfer-in": "Transfer from",
	"transfer-reverted": "Returned by",
};
const COMMANDS = {deposits: "Deposit", checks: "WriteCheck", withdrawals: "WithdrawAtm", transfers: "Transfer"};

let limit = 50;
const named = () => decodeURIComponent(location.hash.slice(1));
let chosen = named();

const view = (query, parameters = {}) =>
	ask("GET", `/v1/views/${query}?${new URLSearchParams(parameters)}`).then((page) => page.rows);

// Amounts are whole cents, as text where a number would be rounded: never a fraction on the way.
function money(cents) {
	const all = BigInt(cents);
	const size = all < 0n ? -all : all;
	return `${all < 0n ? "-" : ""}${(size / 100n).toLocaleString("en")}.${String(size % 100n).padStart(2, "0")}`;
}

function cents(text) {
	const [whole, part = ""] = text.split(".");
	return String(BigInt(whole + part.padEnd(2, "0")));
}

// ---- what is shown ----
async function read() {
	const [bank, accounts, transfers] = await Promise.all([ask("GET", "/bank"),
		view("account_list/accounts", {limit}), view("transfers/latest", {limit: 10})]);
	const flying = bank.inFlight > 0 ? `, ${money(bank.inFlight)} in transit` : "";
	at("sums").textContent = bank.accounts > 0
		? `${count(bank.accounts)} accounts hold ${money(bank.total)}${flying}.`
		: "Every booking is an event, and the balance follows from them.";
	at("none").hidden = accounts.length > 0;
	at("more").hidden = accounts.length < limit;
	showList(at("accounts"), accounts.map((one) => ({...one, chosen: one.id === chosen})),
		(one) => choice(el("span", null, one.id), money(one.balance), one.chosen, () => choose(one.id)));
	showList(at("others"), accounts.map((one) => one.id).filter((id) => id !== chosen),
		(id) => el("option", {value: id}));
	at("transferred").hidden = transfers.length === 0;
	showList(at("transfers"), transfers, transferRow);
	await showAccount();
}
const refresh = soon(() => attempt(at("problem"), read));

function transferRow(transfer) {
	const state = {done: "good", reverted: "bad"}[transfer.state] ?? "quiet";
	return el("tr", null, el("td", null, transfer.from), el("td", null, transfer.to),
		el("td", {class: "number"}, money(transfer.amount)),
		el("td", {class: state}, transfer.state, transfer.reason ? `: ${transfer.reason}` : ""),
		el("td", {class: "number quiet"}, time(transfer.beganMs)));
}

async function showAccount() {
	const [account] = chosen ? await view("account_list/account", {id: chosen}) : [];
	at("account").hidden = !account;
	if (!account) {
		return;
	}
	offerBookings();
	const from = Math.max(account.last_seq - LEDGER + 1, 0);
	const entries = await ask("GET",
		`/accounts/${encodeURIComponent(chosen)}/ledger?from=${from}&limit=${LEDGER}`);
	const others = await Promise.all(entries.map((entry) => otherOf(entry)));
	at("name").textContent = `${account.id}: ${money(account.balance)}`;
	at("ledger").replaceChildren(...entries.map((entry, i) => el("tr", null,
		el("td", null, [KINDS[entry.kind], entry.number, entry.ref, others[i]].filter(Boolean).join(" ")),
		el("td", {class: "number"}, money(entry.delta)),
		el("td", {class: "number"}, money(entry.balance)),
		el("td", {class: "number quiet"}, time(entry.timeMs)))).reverse());
}

// The account at the other end of a transfer never changes.
const ends = new Map();
async function otherOf({transferId, kind}) {
	if (transferId && !ends.has(transferId)) {
		ends.set(transferId, await ask("GET", `/transfers/${encodeURIComponent(transferId)}`));
	}
	const found = ends.get(transferId);
	return kind === "transfer-in" ? found?.from : found?.to;
}

function choose(id) {
	chosen = id;
	history.replaceState(null, "", `#${encodeURIComponent(id)}`);
	at("wrong").textContent = "";
	refresh();
}

// ---- what is done ----
async function open(form) {
	const id = form.elements.id.value.trim();
	const opened = id
		? await ask("POST", `/v1/account/${encodeURIComponent(id)}/Open`, {}).then(() => id)
		: await ask("POST", "/accounts").then((answer) => answer.accountId);
	form.reset();
	choose(opened);
}

async function book(form) {
	const {what, to, number, amount} = form.elements;
	const sum = cents(amount.value);
	if (what.value === "transfers") {
		await ask("POST", "/transfers", {from: chosen, to: to.value.trim(), amount: sum});
	} else {
		const check = what.value === "checks" ? {number: Number(number.value)} : {};
		await ask("POST", `/accounts/${encodeURIComponent(chosen)}/${what.value}`,
			{amount: sum, ...check});
	}
	amount.value = "";
	refresh();
}

function offerBookings() {
	const {what} = at("book").elements;
	for (const option of what.options) {
		option.hidden = option.disabled = !may(`command account/${chosen} ${COMMANDS[option.value]}`);
	}
	const offered = [...what.options].filter((option) => !option.disabled);
	at("book").hidden = offered.length === 0;
	if (offered.length > 0 && what.selectedOptions[0].disabled) {
		what.value = offered[0].value;
		showFields();
	}
}

function showFields() {
	const {what, to, number} = at("book").elements;
	at("to").hidden = what.value !== "transfers";
	at("number").hidden = what.value !== "checks";
	to.required = what.value === "transfers";
	number.required = what.value === "checks";
}

onSubmit(at("open"), at("problem"), open);
onSubmit(at("book"), at("wrong"), book);
at("book").onchange = showFields;
window.onhashchange = () => choose(named());
at("more").onclick = () => {
	limit += 50;
	refresh();
};
showFields();
at("open").hidden = !may("command account/? Open");
follow("/v1/feed?position=end&type=account", "feed account/*", refresh);
