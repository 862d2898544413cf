/*
 * readbed.h - a fixture for tests of the read side, from command to view. It runs a node with an
 * RPC server in this process, and the node's projections on SQLite.
 */
#ifndef TESTS_SUPPORT_READBED_H
#define TESTS_SUPPORT_READBED_H

#include "actors/consumer/projection/projections.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

struct readbed {
	struct t_node node;
	struct td_rpc_server *listener;
	struct troupe_client *client;
	struct ac_registry *registry; /* with the projections */
	struct ac_projections *projections;
	char views[80], view_url[256], feed_url[96];
	char position[32];     /* of the last command: shard:offset */
	struct pr_buffer text; /* of the last answer, ends with a zero byte */
	struct rt_errinfo info;
	uv_mutex_t lock;
	uv_cond_t moved; /* a view has got on */
};

/* A node with accounts, 4 shards. projections ends with NULL. */
void readbed_open(struct readbed *bed, const struct troupe_projection *const *projections);
/* Starts the projections, or, with names, some of them. */
void readbed_start(struct readbed *bed, const char *const *names);
void readbed_stop(struct readbed *bed);
/* One more instance of them all, which the bed does not know. */
struct ac_projections *readbed_instance(struct readbed *bed, const char *name);
/* The node ends and comes back with a new, empty store, while projections run. */
void readbed_begin_anew(struct readbed *bed);
void readbed_done(struct readbed *bed);

/* A command, which must succeed; its position is kept. */
void readbed_do(struct readbed *bed, const char *id, const char *name, const char *json);
/* As many commands "Deposit" of amount to accounts p0, p1... p(accounts-1), opened if needed. */
void readbed_deposit_many(struct readbed *bed, uint32_t count, uint32_t accounts, int64_t amount);
/* A position that holds everything there is. */
void readbed_at_end(struct readbed *bed, char *out, size_t size);

/* The verb for the projection; json: more fields, or NULL. The answer in bed->text. */
rt_err readbed_call(
	struct readbed *bed, const char *verb, const char *projection, const char *json);
/* Waits for the question's position as the daemon does, and then runs the query. */
rt_err readbed_query(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);
/* The query at the position ("": any). The answer in bed->text. */
rt_err readbed_ask(struct readbed *bed, const char *projection, const char *query, const char *json,
	const char *position);
/* A number behind "name": in the last answer; fails when there is none. */
int64_t readbed_number(const struct readbed *bed, const char *name);
/* Asks for the status until the text stands in it; fails after 30 s. */
void readbed_wait_status(struct readbed *bed, const char *projection, const char *text);

#endif
