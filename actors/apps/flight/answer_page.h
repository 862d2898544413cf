/*
 * answer_page.h - what all answers of the read model "schedule" are written with: JSON fields, and
 * pages of a list with a cursor to the next one.
 */
#ifndef ACTORS_APPS_FLIGHT_ANSWER_PAGE_H
#define ACTORS_APPS_FLIGHT_ANSWER_PAGE_H

#include <troupe/model.h>

#define FLIGHT_PAGE     100
#define FLIGHT_PAGE_MAX 10000

void flight_add(struct troupe_text *out, const char *text);
/* "name": "value", with what stands before it; value NULL: null. */
void flight_add_field(struct troupe_text *out, const char *name, const char *value);
/* The model's position, and the brace that closes the answer. */
void flight_answer_end(struct troupe_text *out);

/* The question is wrong, or asks about something that is not there: in these words. */
enum troupe_model_answer flight_answer_wrong(struct troupe_text *out, const char *what);
enum troupe_model_answer flight_answer_missing(struct troupe_text *out, const char *what);

struct flight_page {
	int64_t limit;
	const char *after;    /* "": from the beginning */
	const char *rotation; /* id; "": all */
	struct troupe_text *out;
	int64_t shown;
};

/* false: the limit is not 1 to FLIGHT_PAGE_MAX. */
bool flight_page_read(const struct troupe_parameters *parameters, struct troupe_text *out,
	struct flight_page *page);
/* The beginning of a page of this list, with the length of the whole list. */
void flight_page_count(struct troupe_text *out, const char *list, uint64_t count);
void flight_page_item(struct flight_page *page);
bool flight_page_full(const struct flight_page *page);
/* What ends every page; cursor NULL: there is no more. */
void flight_page_end(struct flight_page *page, const char *cursor);

#endif
