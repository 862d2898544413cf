/*
 * client.h - what the subcommands share: one call to the node, and what its failure looks like.
 *
 * Threads: one. Blocking: until the answer or --timeout.
 */
#ifndef CMD_TROUPE_CLIENT_H
#define CMD_TROUPE_CLIENT_H

#include <troupe/client.h>

#include "cmd/troupe/options.h"
#include "proto/event_page.h"
#include "proto/json.h"

/* NULL: the reason is on standard error. */
struct troupe_client *tr_client_open(const struct tr_options *options);

/* TYPE/ID taken apart; false: said so on standard error. out_type must be freed, out_id is in
 * it. */
bool tr_entity_of(const char *word, char **out_type, const char **out_id);

/* Calls, and says on standard error what went wrong unless the answer is OK, a refusal or a
 * conflict. The answer is to be freed in any case. */
enum tr_exit tr_client_call(const struct tr_options *options, struct troupe_client *client,
	const struct troupe_call *call, struct troupe_answer *out);
/* The same with a client of its own. */
enum tr_exit tr_client_call_once(const struct tr_options *options, const struct troupe_call *call,
	struct troupe_answer *out);
/* As tr_client_call, of an answer that is there. */
enum tr_exit tr_client_report(const struct tr_options *options, struct troupe_client *client,
	const struct troupe_call *call, const struct troupe_answer *answer);
/* Says why the node would not have the token, and what to do. */
void tr_client_denied(int code, const char *why);
enum tr_exit tr_exit_of(int code);
enum tr_exit tr_exit_of_store(rt_err err); /* of a stopped node */

/* The answer is about the shard that --after names, else said so: an offset of another shard means
 * nothing. */
enum tr_exit tr_check_after(const struct tr_options *options, const struct troupe_answer *answer);

/* The JSON argument: a word, "-" for standard input, or nothing. Its data is malloc'd; NULL: said
 * why not. */
struct rt_bytes tr_read_json(const char *word);
/* Sends a command with a random command id, and prints what became of it. */
enum tr_exit tr_send_command(const struct tr_options *options, const char *type, const char *id,
	const char *name, struct rt_bytes json);

/* Prints an entity's events as `add` words them, with --limit and --follow. Payloads are JSON. */
typedef void tr_event_fn(
	const struct tr_options *options, const struct pr_event *event, struct pr_buffer *line);
enum tr_exit tr_read_events(const struct tr_options *options, const char *type, const char *id,
	uint64_t from_seq, tr_event_fn *add);

/* Prints the text and empties it. False: nobody reads standard output any more. */
bool tr_print_text(struct pr_buffer *text);
/* The same with a line end behind it. */
bool tr_print_line(struct pr_buffer *line);
/* Prints the payload as a line. */
void tr_print_payload(const struct troupe_answer *answer);

#endif
