#include <string.h>

#include "shop.h"

static const char *const of_orders[] = {"order", NULL};

/* The process manager. The tag of a command is how many lines were reserved before it, or UNDO. */
#define UNDO  UINT32_MAX
#define LINES 7u /* A call has at most 8 parts, and the last call confirms the order too. */

static void reserve(const struct troupe_view_event *event, uint32_t from, struct troupe_orders *out)
{
	const Shop__Placed *placed = TROUPE_AS(shop__placed, event->message);
	Shop__Reserve wanted[LINES];
	struct troupe_part parts[LINES + 1];
	size_t count = 0;
	for (size_t i = from, at; i < from + LINES && i < placed->n_lines; i++) {
		for (at = 0; at < count && strcmp(parts[at].id, placed->lines[i]->sku) != 0;)
			at++;
		if (at == count) {
			shop__reserve__init(&wanted[count++]);
			parts[at] = (struct troupe_part){"stock", placed->lines[i]->sku, "Reserve", &wanted[at].base};
		}
		if (__builtin_add_overflow(wanted[at].quantity, placed->lines[i]->quantity, &wanted[at].quantity))
			wanted[at].quantity = INT32_MAX;
	}
	if (from + LINES >= placed->n_lines)
		parts[count++] = (struct troupe_part){"order", event->id, "Confirm", NULL};
	if (count == 1)
		troupe_order(out, from, parts[0].type, parts[0].id, parts[0].command, parts[0].message);
	else
		troupe_order_together(out, from, parts, count);
}

static void react(const struct troupe_view_event *event, struct troupe_orders *out)
{
	if (TROUPE_AS(shop__placed, event->message))
		reserve(event, 0, out);
}

static void outcome(const struct troupe_view_event *event, const struct troupe_outcome *result,
	struct troupe_orders *out)
{
	const Shop__Placed *placed = TROUPE_AS(shop__placed, event->message);
	if (result->tag == UNDO)
		return;
	if (!result->refused) {
		if (result->tag + LINES < placed->n_lines)
			reserve(event, result->tag + LINES, out);
		return;
	}
	for (uint32_t i = 0; i < result->tag; i++)
		troupe_order(out, UNDO, "stock", placed->lines[i]->sku, "Add",
			TROUPE_MESSAGE(shop__add, .quantity = placed->lines[i]->quantity));
	troupe_order(out, UNDO, "order", event->id, "Cancel",
		TROUPE_MESSAGE(shop__cancel, .reason = (char *)result->error));
}

static const struct troupe_process fulfilment = {
	.name = "fulfilment", .types = of_orders, .react = react, .outcome = outcome};

/* The view. */
static const struct troupe_column columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"customer", TROUPE_TEXT, TROUPE_KEEP}, {"total", TROUPE_INTEGER, TROUPE_KEEP},
	{"status", TROUPE_TEXT, TROUPE_SET}, {0}};
static const struct troupe_table tables[] = {{"orders", columns, NULL}, {0}};
static const struct troupe_view_query queries[] = {
	{"all", "SELECT id, customer, total, status FROM orders ORDER BY id", NULL}, {0}};

static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const Shop__Placed *placed = TROUPE_AS(shop__placed, event->message);
	const struct troupe_value row[] = {troupe_text(event->id),
		troupe_text(placed ? placed->customer : NULL), troupe_integer(placed ? placed->total : 0),
		troupe_text(status_after(event->message))};
	return troupe_tx_put(tx, 0, row);
}

static const struct troupe_projection orders = {.name = "orders", .version = 1, .types = of_orders,
	.tables = tables, .queries = queries, .project = project};

const struct troupe_application troupe_application = {.abi = TROUPE_APPLICATION_ABI, .name = "shop",
	.aggregates = (const struct troupe_aggregate *[]){&order.aggregate, &stock.aggregate, NULL},
	.processes = (const struct troupe_process *[]){&fulfilment, NULL},
	.projections = (const struct troupe_projection *[]){&orders, NULL}};
