/* A second module, with what tells an application who calls. */
#include <string.h>
#include <troupe/application.h>

static const char *const of_orders[] = {"order", NULL};
static const struct troupe_column columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"seq", TROUPE_INTEGER, TROUPE_KEY}, {"who", TROUPE_TEXT, TROUPE_SET}, {0}};
static const struct troupe_table tables[] = {{"deeds", columns, NULL}, {0}};
static const struct troupe_view_query queries[] = {
	{"all", "SELECT id, seq, who FROM deeds ORDER BY id, seq", NULL}, {0}};

static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const struct troupe_value row[] = {
		troupe_text(event->id), troupe_integer((int64_t)event->seq), troupe_text(event->by)};
	return troupe_tx_put(tx, 0, row);
}

static const struct troupe_projection deeds = {.name = "deeds", .version = 1, .types = of_orders,
	.tables = tables, .queries = queries, .project = project};

static void who(const struct troupe_http_request *request, struct troupe_http *http)
{
	const char *name = troupe_http_caller(http) != NULL ? troupe_http_caller(http) : "nobody";
	(void)request;
	troupe_http_respond_text(http, 200, NULL, strcmp(name, "shop") == 0 ? "true" : "null", 4);
}

static const struct troupe_route routes[] = {
	{.method = "GET", .path = "/is-shop", .about = "Whether the shop calls.", .handle = who}, {0}};

const struct troupe_application troupe_application = {.abi = TROUPE_APPLICATION_ABI, .name = "who",
	.projections = (const struct troupe_projection *[]){&deeds, NULL}, .routes = routes};
