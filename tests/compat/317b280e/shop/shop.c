#include "shop.h"

static const char *const of_orders[] = {"order", NULL};

/* The process manager. The tag of a command is how many lines were reserved before it, or UNDO. */
#define UNDO UINT32_MAX

static void reserve(const struct troupe_view_event *event, uint32_t i, struct troupe_orders *out)
{
	const Shop__Placed *placed = TROUPE_AS(shop__placed, event->message);
	if (i < placed->n_lines)
		troupe_order(out, i, "stock", placed->lines[i]->sku, "Reserve",
			TROUPE_MESSAGE(shop__reserve, .quantity = placed->lines[i]->quantity));
	else
		troupe_order(out, i, "order", event->id, "Confirm", TROUPE_MESSAGE(shop__confirm));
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
	if (!result->refused && result->tag < placed->n_lines)
		reserve(event, result->tag + 1, out);
	if (!result->refused || result->tag == UNDO)
		return;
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
