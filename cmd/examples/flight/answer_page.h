/*
 * answer_page.h - helpers that write the responses of the read model "schedule": JSON fields, and
 * pages of a list with a cursor to the next page.
 */
#ifndef CMD_EXAMPLES_FLIGHT_ANSWER_PAGE_H
#define CMD_EXAMPLES_FLIGHT_ANSWER_PAGE_H

#include <troupe/model.h>

#define FLIGHT_PAGE     100
#define FLIGHT_PAGE_MAX 10000

void flight_add(struct troupe_text *out, const char *text);
/* Appends name verbatim, and then value as a JSON string, or null if value is NULL. name must
 * include its quotes, its colon and any punctuation before it. */
void flight_add_field(struct troupe_text *out, const char *name, const char *value);
/* Ends a response: appends the field "position", which says how far the read model has read the
 * event feed, and the closing brace. */
void flight_answer_end(struct troupe_text *out);

/* Both functions append the error message `what`. The first returns TROUPE_MODEL_INVALID, for an
 * invalid query; the second returns TROUPE_MODEL_NOT_FOUND. */
enum troupe_model_answer flight_answer_wrong(struct troupe_text *out, const char *what);
enum troupe_model_answer flight_answer_missing(struct troupe_text *out, const char *what);

struct flight_page {
	int64_t limit;
	const char *after;    /* cursor to continue after; "" for the first page */
	const char *rotation; /* id of the rotation to filter by; "" for all rotations */
	struct troupe_text *out;
	int64_t shown;
};

/* Initializes page from the query parameters limit, after and rotation. Returns false if the limit
 * is not between 1 and FLIGHT_PAGE_MAX. */
bool flight_page_read(const struct troupe_parameters *parameters, struct troupe_text *out,
	struct flight_page *page);
/* Starts a page: writes count, the length of the whole list, and opens the JSON array named
 * list. */
void flight_page_count(struct troupe_text *out, const char *list, uint64_t count);
/* Opens the JSON object of the page's next item, and counts the item. */
void flight_page_item(struct flight_page *page);
bool flight_page_full(const struct flight_page *page);
/* Closes the page's array, writes cursor as "next" and ends the response. Pass NULL as the cursor
 * on the last page. */
void flight_page_end(struct flight_page *page, const char *cursor);

#endif
