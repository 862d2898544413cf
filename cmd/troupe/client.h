/*
 * client.h - what the subcommands share: calling a node, reporting a failed call, and printing
 * results.
 *
 * Threads:  one.
 * Blocking: a call blocks until its response or --timeout.
 */
#ifndef CMD_TROUPE_CLIENT_H
#define CMD_TROUPE_CLIENT_H

#include <jansson.h>
#include <troupe/client.h>

#include "actors/catalog/features.h"
#include "cmd/troupe/options.h"
#include "proto/event_page.h"
#include "proto/json.h"
#include "proto/wire.h"

/* Opens a client for options->url. Prints the reason on standard error and returns NULL on
 * failure. */
struct troupe_client *tr_client_open(const struct tr_options *options);

struct tr_entity {
	/* A longer type name is truncated, but stays too long, so the node still rejects it. */
	char type[2 * PR_TYPE_MAX];
	const char *id; /* points into the word that was parsed */
};
/* Splits TYPE/ID. Prints an error and returns false if the word has another form. */
bool tr_entity_of(const char *word, struct tr_entity *out);

/* Builds a call whose payload and response are JSON. It borrows all arguments. `type`, `id` and
 * `name` may be NULL if the kind of call has none. */
struct troupe_call tr_json_call(enum troupe_kind kind, const char *type, const char *id,
	const char *name, struct rt_bytes json);
/* The call that fetches a node's status. */
extern const struct troupe_call tr_status_call;

static inline struct rt_bytes tr_payload(const struct troupe_answer *answer)
{
	return rt_bytes_of(answer->payload, answer->payload_size);
}

/* Makes a call and returns the exit code for its response. Prints the error on standard error
 * unless the response is OK, a refusal or a conflict. The caller always frees *out. */
enum tr_exit tr_client_call(const struct tr_options *options, struct troupe_client *client,
	const struct troupe_call *call, struct troupe_answer *out);
/* Like tr_client_call, but opens and closes a client for this one call. */
enum tr_exit tr_client_call_once(const struct tr_options *options, const struct troupe_call *call,
	struct troupe_answer *out);
/* Like tr_client_call, but parses the response with cmd_json_parse. `client` may be NULL, to open
 * one for this call. The caller releases *out, which is NULL if the call has failed or the response
 * is not JSON. */
enum tr_exit tr_client_fetch(const struct tr_options *options, struct troupe_client *client,
	const struct troupe_call *call, json_t **out);
/* Asks the node whether a feature is on, before a request that older nodes would misread. */
enum tr_exit tr_client_has_feature(
	const struct tr_options *options, enum ac_feature feature, bool *out);
/* Makes one call whose failure is acceptable. Returns the parsed JSON response, which the caller
 * releases, or NULL without reporting the failed call. */
json_t *tr_client_try(const struct tr_options *options, const struct troupe_call *call);
/* Prints the error and returns the exit code as tr_client_call does, for a response that has
 * already arrived. */
enum tr_exit tr_client_report(const struct tr_options *options, const struct troupe_answer *answer);
/* Returns how many failed calls have been reported so far. */
uint64_t tr_client_failures(void);
/* Reports a malformed response, and returns TR_UNAVAILABLE. */
enum tr_exit tr_client_malformed(void);
/* Prints why the node rejected the token, and what the user can do about it. */
void tr_client_denied(int code, const char *why);
/* Returns the exit code for the code of a response. */
enum tr_exit tr_exit_of(int code);
/* Returns the exit code for an error from reading a backup or a stopped node's store. */
enum tr_exit tr_exit_of_store(rt_err err);

/* Prints an error and returns TR_USAGE if --after names another shard than the one that responded,
 * since an offset is meaningless in another shard. Otherwise returns TR_DONE. */
enum tr_exit tr_check_after(const struct tr_options *options, const struct troupe_answer *answer);

/* Returns the JSON argument of a command: the word itself, standard input for "-", or {} for NULL.
 * The caller frees the data. Prints an error and returns NULL data if standard input cannot be read
 * or is too long. */
struct rt_bytes tr_read_json(const char *word);
/* Sends a command with a random command id, and prints the outcome. */
enum tr_exit tr_send_command(const struct tr_options *options, const char *type, const char *id,
	const char *name, struct rt_bytes json);

/* Returns the feed position for the value of --from, which may be NULL. */
const char *tr_feed_start(const char *from);

struct tr_table;
/* How to print events, whose payloads are JSON. */
struct tr_event_form {
	/* Appends an event's line for a pipe or --json. NULL for the JSON of `troupe events`. */
	void (*add_line)(const struct tr_options *options, const struct pr_event *event,
		struct pr_buffer *line);
	/* Adds an event's row for a terminal. */
	void (*add_row)(struct tr_table *table, const struct pr_event *event);
	struct tr_table *table;
};
/* Prints an entity's events, and obeys --limit and --follow. */
enum tr_exit tr_read_events(const struct tr_options *options, const char *type, const char *id,
	uint64_t from_seq, struct tr_event_form form);

/* Returns true if standard output is a terminal, and --json was not given. */
bool tr_is_for_people(const struct tr_options *options);
/* Appends a JSON value for people, escaped: a string without quotes, a list of strings with commas
 * between them, and anything else as JSON. */
void tr_add_json_value(struct pr_buffer *out, const json_t *value);
/* Appends an alert. In a terminal, the command after its last colon gets a line of its own, which
 * is never wrapped, so that it can be pasted. */
void tr_status_add_alert(struct pr_buffer *out, const char *kind, const char *sentence);
/* Prints the text on standard output and frees it. Returns false if the write fails, for example
 * because the pipe is closed. */
bool tr_print_text(struct pr_buffer *text);
/* Like tr_print_text, but adds a newline. */
bool tr_print_line(struct pr_buffer *line);
/* Appends `before` as it is, and then `text` as a quoted JSON string. */
void tr_add_json_string(struct pr_buffer *line, const char *before, const char *text);
/* Prints the payload of a response on standard output, followed by a newline. */
void tr_print_payload(const struct troupe_answer *answer);

#endif
