/* entities.c - troupe entities: lists the entities of a type, page by page. */
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/table.h"

#define PAGE_ENTITIES 1000u

static const struct tr_column entity_columns[] = {{"ID", 0, 0}, {"SEQ", 0, TR_COLUMN_RIGHT}, {0}};

struct listing {
	const struct tr_options *options;
	struct troupe_client *client;
	/* the id after which the next page starts; malloc'd, NULL after the last page */
	char *after;
	uint64_t left;         /* entities left to print before --limit is reached */
	struct tr_table table; /* for a terminal */
};

static enum tr_exit cli_entities_print(struct listing *listing, const json_t *page)
{
	const json_t *entities = json_object_get(page, "entities");
	const char *next = json_string_value(json_object_get(page, "next"));
	struct pr_buffer text = {0};
	if (!json_is_array(entities)) {
		return tr_client_malformed();
	}
	for (size_t i = 0; i < json_array_size(entities) && listing->left > 0; i++) {
		const json_t *entity = json_array_get(entities, i);
		listing->left--;
		if (tr_is_for_people(listing->options)) {
			tr_table_text(&listing->table, cmd_text_of(entity, "id"));
			tr_table_count(&listing->table, cmd_count_of(entity, "seq"));
		} else {
			tr_add_json_string(&text, "{\"id\":", cmd_text_of(entity, "id"));
			pr_json_uint(&text, "seq", cmd_count_of(entity, "seq"));
			pr_buffer_str(&text, "}\n");
		}
	}
	bool printed = tr_print_text(&text) && tr_table_flush(&listing->table);
	free(listing->after);
	listing->after = printed && next != NULL && listing->left > 0 ? strdup(next) : NULL;
	return TR_DONE;
}

static enum tr_exit cli_entities_page(struct listing *listing)
{
	const struct tr_options *options = listing->options;
	struct pr_buffer request = {0};
	struct troupe_answer answer;
	pr_buffer_str(&request, "{");
	pr_json_text(&request, "after", listing->after);
	pr_json_text(&request, "prefix", cmd_text_field(options->entities.prefix));
	pr_json_uint(
		&request, "limit", listing->left < PAGE_ENTITIES ? listing->left : PAGE_ENTITIES);
	pr_buffer_str(&request, "}");
	const struct troupe_call call = tr_json_call(TROUPE_ENTITIES, options->words[0], NULL, NULL,
		rt_bytes_of(request.data, request.size));
	enum tr_exit code = tr_client_call(options, listing->client, &call, &answer);
	if (code == TR_DONE) {
		json_t *page = json_loadb(answer.payload, answer.payload_size, 0, NULL);
		code = cli_entities_print(listing, page);
		json_decref(page);
	}
	troupe_answer_free(&answer);
	pr_buffer_clear(&request);
	return code;
}

enum tr_exit tr_entities(const struct tr_options *options)
{
	struct listing listing = {.options = options,
		.client = tr_client_open(options),
		.table = {.columns = entity_columns, .noun = "entities"},
		.left = options->limit > 0 ? options->limit : UINT64_MAX};
	if (listing.client == NULL) {
		return TR_USAGE;
	}
	enum tr_exit code = TR_DONE;
	listing.after = strdup(cmd_text_field(options->entities.after));
	while (code == TR_DONE && listing.after != NULL) {
		code = cli_entities_page(&listing);
	}
	if (code == TR_DONE && tr_is_for_people(options)) {
		tr_table_print(&listing.table);
	}
	free(listing.after);
	troupe_client_close(listing.client);
	return code;
}
