/* answer_page.c - writes the JSON fields and the paginated lists of the read model "schedule". */
#include "cmd/examples/flight/answer_page.h"

#include <string.h>

void flight_add(struct troupe_text *out, const char *text)
{
	troupe_text_add(out, text, strlen(text));
}

void flight_add_field(struct troupe_text *out, const char *name, const char *value)
{
	flight_add(out, name);
	if (value == NULL) {
		flight_add(out, "null");
	} else {
		troupe_text_string(out, value);
	}
}

void flight_answer_end(struct troupe_text *out)
{
	flight_add(out, ",\"position\":");
	troupe_text_position(out);
	flight_add(out, "}");
}

enum troupe_model_answer flight_answer_wrong(struct troupe_text *out, const char *what)
{
	flight_add(out, what);
	return TROUPE_MODEL_INVALID;
}

enum troupe_model_answer flight_answer_missing(struct troupe_text *out, const char *what)
{
	flight_add(out, what);
	return TROUPE_MODEL_NOT_FOUND;
}

bool flight_page_read(const struct troupe_parameters *parameters, struct troupe_text *out,
	struct flight_page *page)
{
	*page = (struct flight_page){.out = out,
		.limit = troupe_parameter_integer(parameters, "limit", FLIGHT_PAGE),
		.after = troupe_parameter_text(parameters, "after", ""),
		.rotation = troupe_parameter_text(parameters, "rotation", "")};
	return page->limit >= 1 && page->limit <= FLIGHT_PAGE_MAX;
}

void flight_page_item(struct flight_page *page)
{
	flight_add(page->out, page->shown++ > 0 ? ",{" : "{");
}

bool flight_page_full(const struct flight_page *page)
{
	return page->shown == page->limit;
}

void flight_page_end(struct flight_page *page, const char *cursor)
{
	flight_add_field(page->out, "],\"next\":", cursor);
	flight_answer_end(page->out);
}

void flight_page_count(struct troupe_text *out, const char *list, uint64_t count)
{
	troupe_text_printf(out, "{\"count\":%llu,\"%s\":[", (unsigned long long)count, list);
}
