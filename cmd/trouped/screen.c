#include "cmd/trouped/screen.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/address.h"
#include "cmd/trouped/value.h"

#define DEFAULT_URL "tcp://127.0.0.1:7470"
#define LABEL       15u /* columns in front of what is said */

/* Names after a label, broken at the width of a terminal. */
struct names {
	FILE *to;
	size_t column;
};

static void names_add(struct names *names, const char *word)
{
	size_t size = strlen(word) + 1;
	if (names->column + size > 88) {
		fprintf(names->to, "\n%*s", (int)LABEL, "");
		names->column = LABEL;
	}
	fprintf(names->to, " %s", word);
	names->column += size;
}

static void screen_print_types(const struct td_screen *screen, FILE *to)
{
	struct names names = {.to = to, .column = LABEL};
	fprintf(to, "  aggregates   ");
	for (uint32_t i = 0; i < ac_registry_count(screen->registry); i++) {
		names_add(&names, ac_type_aggregate(ac_registry_at(screen->registry, i))->name);
	}
	fputc('\n', to);
}

static void print_store(const struct td_screen *screen, FILE *to)
{
	struct pr_text text = {0};
	sh_node_status(screen->node, &text);
	json_t *status = json_loadb(text.data != NULL ? text.data : "", text.size, 0, NULL);
	const json_t *store = json_object_get(status, "store");
	const char *id = json_string_value(json_object_get(store, "id"));
	char *path = realpath(screen->config->data, NULL);
	fprintf(to, "  data          %s\n", path != NULL ? path : screen->config->data);
	fprintf(to, "  store         %s\n", id != NULL ? id : "?");
	fprintf(to, "  shards        %zu\n", json_array_size(json_object_get(status, "shards")));
	free(path);
	json_decref(status);
	pr_text_clear(&text);
}

static void print_projections(const struct td_screen *screen, FILE *to)
{
	uint32_t count = ac_registry_projection_count(screen->registry);
	struct names names = {.to = to, .column = LABEL};
	fprintf(to, "  projections  ");
	for (uint32_t i = 0; screen->projections[i] != NULL; i++) {
		names_add(&names, screen->projections[i]);
	}
	bool all = screen->config->projections.count == 0;
	for (uint32_t i = 0; all && i < count; i++) {
		names_add(&names, ac_registry_projection_at(screen->registry, i)->name);
	}
	fprintf(to, "%s\n", names.column == LABEL ? " none" : "");
}

/* Without the password in it. */
static void print_view(const struct td_screen *screen, FILE *to)
{
	char view[500];
	td_value_show_view(screen->config->view, view, sizeof(view));
	fprintf(to, "  views         %s\n", view);
	if (screen->node == NULL) {
		fprintf(to, "  events from   %s\n", screen->feed);
	}
	print_projections(screen, to);
}

static void print_cluster(const struct td_screen *screen, FILE *to)
{
	if (screen->number == 0) {
		return;
	}
	const char *name = screen->config->name;
	fprintf(to, "  node          %" PRIu64 "%s%s%s of cluster %s\n", screen->number,
		name != NULL ? " (" : "", name != NULL ? name : "", name != NULL ? ")" : "",
		screen->cluster);
	fprintf(to, "  nodes call    %s\n", screen->peer);
}

/* The first one that an application has; NULL: there is none. */
static const struct troupe_aggregate *first_type(const struct ac_registry *registry)
{
	for (uint32_t i = 0; i < ac_registry_count(registry); i++) {
		const struct ac_type *type = ac_registry_at(registry, i);
		if (ac_type_application(type) != NULL) {
			return ac_type_aggregate(type);
		}
	}
	return NULL;
}

static void print_try(const struct td_screen *screen, FILE *to)
{
	const char *url = td_listener_url(screen->listener, 0);
	const struct troupe_aggregate *first = first_type(screen->registry);
	char option[600] = "";
	if (strcmp(url, DEFAULT_URL) != 0) {
		char local[500];
		td_address_local(url, local, sizeof(local));
		snprintf(option, sizeof(option), "--url %s ", local);
	}
	if (screen->http != NULL && screen->config->general_routes) {
		char http[300];
		td_address_local(screen->http, http, sizeof(http));
		fprintf(to, "Open %s/ in a browser, or try it in another terminal:\n", http);
	} else {
		fprintf(to, "Try it in another terminal:\n");
	}
	if (screen->node == NULL) {
		fprintf(to, "  troupe %sprojection list\n", option);
		return;
	}
	if (first != NULL) {
		fprintf(to,
			"  troupe %sdescribe %s\n"
			"  troupe %ssend %s/alice %s\n"
			"  troupe %sevents %s/alice\n",
			option, first->name, option, first->name,
			first->commands->name != NULL ? first->commands->name : "COMMAND", option,
			first->name);
	}
	if (screen->number != 0) {
		fprintf(to, "  troupe %scluster status\n", option);
	}
}

void td_screen_print(const struct td_screen *screen, FILE *to)
{
	fprintf(to, "Troupe %s\n", TROUPE_VERSION);
	if (screen->node != NULL) {
		print_store(screen, to);
	}
	if (screen->config->views) {
		print_view(screen, to);
	}
	for (size_t i = 0; i < screen->config->rpc.count; i++) {
		fprintf(to, "  %-12s  %s\n", i == 0 ? "serves" : "",
			td_listener_url(screen->listener, i));
	}
	if (screen->http != NULL) {
		fprintf(to, "  %-12s  %s\n", "", screen->http);
	}
	if (screen->node != NULL) {
		print_cluster(screen, to);
		screen_print_types(screen, to);
	}
	print_try(screen, to);
	fprintf(to, "Stop it with Ctrl-C or SIGTERM.\n");
	fprintf(to, "ready %s\n", td_listener_url(screen->listener, 0));
	fflush(to);
}
