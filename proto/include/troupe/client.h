/*
 * client.h - the C client library of Troupe: asynchronous calls over nng REQ/REP, with automatic
 * batching, retries and failover.
 *
 * By default at most two messages are in flight to a node. Calls that are submitted meanwhile wait
 * in a queue and go into the next message (up to 128 calls), so batching needs no linger time. A
 * call that ends with BUSY, UNAVAILABLE, UNKNOWN or a lost connection is retried with the same
 * command id until its deadline. Long polls (TROUPE_EVENTS, TROUPE_FEED, and TROUPE_VIEW with a
 * position) and TROUPE_PROJECTION calls each get a message of their own, up to eight at a time, so
 * that they do not delay other calls.
 *
 * Given several nodes of a cluster, the client talks to one of them, chosen at random. It fails
 * over to another node, with all outstanding calls, if the connection breaks, if the node is silent
 * for 1 s (2 s if only long polls are outstanding), or if the node does not serve a call. With
 * several nodes the first attempt of a call gets 2 s, and later attempts get more.
 *
 * The client also learns which node leads each shard, and sends commands and queries there, unless
 * the environment has TROUPE_ROUTING=off. An entity's commands and queries arrive in the order of
 * submission as long as no failover or retry happens.
 *
 * Threads: any thread may call these functions. Callbacks run on the library's threads. They may
 *          submit calls but must not block, so they must not use troupe_client_call or
 *          troupe_client_close.
 * Memory:  a call is copied when it is submitted. A response, and all that it points to, is valid
 *          only during the callback.
 * Limits:  when `queue` calls are waiting, further calls fail at once with TROUPE_BUSY. A payload
 *          has at most 256 KiB.
 * Time:    deadlines are accurate to about 20 ms.
 *
 * This header includes no other Troupe header, and is installed as <troupe/client.h>.
 */
#ifndef TROUPE_CLIENT_H
#define TROUPE_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_client;

/* Result codes. Values below 100 are those of `Code` in troupe.proto, which explains them. The
 * client library itself produces the others. */
enum troupe_code {
	TROUPE_OK = 0,
	TROUPE_REFUSED = 1,
	TROUPE_CONFLICT = 2,
	TROUPE_BAD_REQUEST = 3,
	TROUPE_NOT_FOUND = 4,
	TROUPE_BUSY = 5,
	TROUPE_UNAVAILABLE = 6,
	TROUPE_UNKNOWN = 7,
	TROUPE_QUARANTINED = 8,
	TROUPE_TOO_LARGE = 9,
	TROUPE_TIMEOUT = 10,
	TROUPE_INTERNAL = 11,
	TROUPE_GONE = 12,
	TROUPE_UNAUTHENTICATED = 13,
	TROUPE_FORBIDDEN = 14,
	TROUPE_E_CONNECT = 100, /* no node responded before the deadline; nothing was sent */
	/* The client was closed before a response came; the outcome is unknown. */
	TROUPE_E_CLOSED = 101,
	TROUPE_E_PROTOCOL = 102 /* the node's response could not be parsed */
};
const char *troupe_code_name(int code);

/* Kinds of calls. The values are those of `Kind` in troupe.proto, which explains them. */
enum troupe_kind {
	TROUPE_COMMAND = 0,
	TROUPE_QUERY = 1,
	TROUPE_EVENTS = 2,
	TROUPE_STATE = 3,
	TROUPE_FEED = 4,
	TROUPE_TYPES = 5,
	TROUPE_STATUS = 6,
	TROUPE_PING = 7,
	/* Asks about the cluster. The call's name is "status", "hash" or "usage"; payload and
	 * response are JSON. */
	TROUPE_CLUSTER = 8,
	/* Administers projections. The call's name is the operation; payload and response are
	 * JSON. */
	TROUPE_PROJECTION = 9,
	/* Queries a view. The call's type is the projection and its name is the query; payload and
	 * response are JSON. */
	TROUPE_VIEW = 10,
	/* Lists one page of the entities of the call's type, in byte order of ids. The payload is
	 * JSON with the optional fields "after", "limit" and "prefix". The response is
	 * {"entities":[{"id":"a","seq":3}],"next":"a"}; pass "next" as "after" until it is
	 * missing. */
	TROUPE_ENTITIES = 12
};

struct troupe_client_options {
	/* The node's nng URL: tcp://127.0.0.1:7470, tls+tcp://HOST:7470, ipc:///path or ws://... Up
	 * to 16 nodes of one cluster may be listed, separated by commas. All addresses of a host
	 * name are tried; resolving the name delays troupe_client_open by at most one second. */
	const char *url;
	uint32_t in_flight;  /* maximum messages in flight to a node, up to 64; 0 means 2 */
	uint32_t batch;      /* maximum calls in one message, up to 1,024; 0 means 128 */
	uint32_t timeout_ms; /* default timeout of a call; 0 means 10,000 */
	uint32_t queue;      /* maximum calls that wait to be sent; 0 means 65,536 */
};

/* How a client authenticates itself and verifies nodes. A NULL field is taken from the environment.
 * An empty string means that there is no such credential. */
struct troupe_credentials {
	/* The access token that authenticates all calls. The default is the variable TROUPE_TOKEN,
	 * or else the content of the file that TROUPE_TOKEN_FILE names. The token is sent to
	 * another machine only over tls+tcp, unless ca is "none". */
	const char *token;
	/* The CA that signed the nodes' certificates, for tls+tcp: the path of a PEM file, PEM
	 * text, or a fingerprint "sha256:HEX". The default is the variable TROUPE_CA. Without a CA,
	 * the system's CAs are trusted. A node's certificate must match the host in its URL. */
	const char *ca;
};

struct troupe_call {
	enum troupe_kind kind;
	const char *type, *id, *name;
	const void *payload;
	size_t payload_size;
	bool json; /* true if the payload and the response are JSON, not protobuf */
	/* The idempotency key of a command. If NULL, the library generates a random id of 16
	 * bytes. */
	const void *command_id;
	size_t command_id_size;
	/* For optimistic concurrency: the sequence number that the entity must be at, or -1 for no
	 * check. */
	int64_t expected;
	uint32_t timeout_ms; /* timeout of this call; 0 means the client's default */
	/* For reads: lets the contacted node respond from its own data, which may be out of
	 * date. */
	bool stale;
	/* For reads: the result must reflect the entity's shard at least up to this log offset. 0
	 * means no such condition. */
	uint64_t after;
	/* For commands: the earlier events that this command's events causally depend on, as a feed
	 * position or as "SHARD:OFFSET,...". NULL if there are none. */
	const char *depends_on;
	/* For view queries: the position that the view must have reached, written like depends_on,
	 * or NULL for any position. The query waits for the view. If time runs out, the response is
	 * TROUPE_TIMEOUT and says where the view is; the library does not retry it. */
	const char *position;
};

/* The response to a call. `Answer` in troupe.proto explains the fields that come from the node. */
struct troupe_answer {
	int code;          /* a value of enum troupe_code */
	const char *error; /* why the call failed; "" if code is TROUPE_OK */
	const void *payload;
	size_t payload_size;
	uint32_t shard;
	uint64_t offset, seq;
	uint32_t events;
	uint32_t retry_after_ms;
	uint32_t attempts; /* how many times the library sent the call */
	/* True if the node had seen this command id before, and returned the first response
	 * again. */
	bool repeated;
	const void *command_id;
	size_t command_id_size;
	uint64_t node; /* id of the node that served the call; 0 if it is not in a cluster */
};

typedef void troupe_answer_fn(void *arg, const struct troupe_answer *answer);

/* Creates a client, which connects in the background. Calls wait for the connection until their
 * deadline. Returns NULL if a URL or the credentials are invalid or memory runs out, and then
 * writes the reason into `error` unless that is NULL. */
struct troupe_client *troupe_client_open(
	const struct troupe_client_options *options, char *error, size_t error_size);
/* Like troupe_client_open, with explicit credentials, which are copied. If credentials is NULL,
 * they are taken from the environment. */
struct troupe_client *troupe_client_open_with(const struct troupe_client_options *options,
	const struct troupe_credentials *credentials, char *error, size_t error_size);
/* Closes and frees the client. Calls that were already sent, except long polls, get up to 250 ms to
 * complete. All other calls end with TROUPE_E_CLOSED. Waits until all callbacks have returned. A
 * connection with an outstanding long poll stays open until the response arrives or is overdue.
 * After a call has timed out, the connections stay open until 5 s after its deadline. */
void troupe_client_close(struct troupe_client *client);

/* Submits a call. Returns 0 if the call was accepted: `done` then runs exactly once, never from
 * inside this function. Otherwise `done` does not run, and the result is TROUPE_BUSY (the queue is
 * full, or out of memory), TROUPE_BAD_REQUEST (type, id, name, command id or depends_on is too
 * long), TROUPE_TOO_LARGE (the payload) or TROUPE_E_CLOSED.
 *
 * If the deadline passes, the response's code says what is known. TROUPE_E_CONNECT means that the
 * call was never sent. TROUPE_BUSY or TROUPE_UNAVAILABLE means that every node that was asked
 * rejected the call and wrote nothing. TROUPE_TIMEOUT means that the outcome of a command is
 * unknown. If no node's certificate is trusted, TROUPE_E_CONNECT comes at once, with the reason.
 *
 * TROUPE_UNAUTHENTICATED and TROUPE_FORBIDDEN are not retried, and mean that nothing was written.
 * If an earlier attempt of the command may have been written, the code is TROUPE_UNKNOWN
 * instead. */
int troupe_client_submit(struct troupe_client *client, const struct troupe_call *call,
	troupe_answer_fn *done, void *arg);

/* Submits a call, blocks until it completes, and returns out->code. The pointers in *out stay valid
 * until troupe_answer_free, which is safe to call on any response that this function filled. */
int troupe_client_call(
	struct troupe_client *client, const struct troupe_call *call, struct troupe_answer *out);
void troupe_answer_free(struct troupe_answer *answer);

/* Like troupe_client_submit and troupe_client_call, for a call that is part of a distributed trace.
 * traceparent is a W3C Trace Context value, "00-TRACE-PARENT-01". It is stored with a command's
 * events, and propagates to the commands that these events cause. If it is NULL or invalid, the
 * client's default from troupe_client_trace is used. */
int troupe_client_submit_traced(struct troupe_client *client, const struct troupe_call *call,
	const char *traceparent, troupe_answer_fn *done, void *arg);
int troupe_client_call_traced(struct troupe_client *client, const struct troupe_call *call,
	const char *traceparent, struct troupe_answer *out);
/* Sets the default W3C traceparent for later calls. No other thread may use the client meanwhile.
 * Returns false, and clears the default, if traceparent is NULL or invalid. */
bool troupe_client_trace(struct troupe_client *client, const char *traceparent);

/* Optional context of a call: its trace and its metadata. */
struct troupe_context {
	const char *traceparent; /* as for troupe_client_submit_traced */
	/* For commands: a NULL-terminated list of alternating keys and values, which the command's
	 * events keep, such as TROUPE_METADATA("user", name) of <troupe/metadata.h>. NULL for
	 * none. */
	const char *const *metadata;
};
/* Like troupe_client_submit and troupe_client_call, with a context, which is copied. Invalid
 * metadata gives TROUPE_BAD_REQUEST or TROUPE_TOO_LARGE, and nothing is sent. */
int troupe_client_submit_with(struct troupe_client *client, const struct troupe_call *call,
	const struct troupe_context *context, troupe_answer_fn *done, void *arg);
int troupe_client_call_with(struct troupe_client *client, const struct troupe_call *call,
	const struct troupe_context *context, struct troupe_answer *out);

/* ---- transactions: commands that all take effect, or none (docs/together.md) ---- */
struct troupe_together {
	/* 2 to 8 commands, each for a different entity, with at most 128 KiB in all. A part sets
	 * only type, id, name, payload, json and expected, which is -1 for no check. */
	const struct troupe_call *parts;
	size_t count;
	/* These apply to the whole call, and mean the same as in struct troupe_call. */
	const void *command_id;
	size_t command_id_size;
	uint32_t timeout_ms;
	const char *depends_on;
	struct troupe_context context;
};
/* Like troupe_client_submit and troupe_client_call. With TROUPE_OK all parts have taken effect, and
 * `events` is their total. If a part fails, none takes effect, and the response has that part's
 * code, error and seq. Read replies with troupe_answer_part, not from the response's own
 * payload. */
int troupe_client_submit_together(struct troupe_client *client,
	const struct troupe_together *together, troupe_answer_fn *done, void *arg);
int troupe_client_call_together(struct troupe_client *client,
	const struct troupe_together *together, struct troupe_answer *out);
/* Extracts the response of the part with this index from a transaction's response. *out points into
 * `answer`, and must not be freed. Returns false if that part has no response: after a failure,
 * only the part that failed has one. */
bool troupe_answer_part(
	const struct troupe_answer *answer, size_t index, struct troupe_answer *out);
/* Returns the index of the part that failed, or -1 if the call succeeded or failed as a whole. */
int troupe_answer_failed_part(const struct troupe_answer *answer);

/* ---- schedules (docs/schedules.md) ----
 * These functions block and return like troupe_client_call. The response's payload is a Listing of
 * timers.proto as JSON: {"items":[{"name":"nightly","state":"waiting",...}],...}. */
struct troupe_schedule {
	const char *name;
	const char *rule;   /* such as "daily 02:30 Europe/Berlin" */
	const char *entity; /* the entity that gets the command, as "TYPE/ID" */
	const char *command;
	const char *json; /* the command's payload; NULL means {} */
	/* If true, firings that were missed in an outage are dropped. Otherwise the schedule fires
	 * once for all of them. */
	bool skip_missed;
	const char *const *metadata; /* for each command; as in struct troupe_context, or NULL */
};
/* Adds a schedule, or replaces the definition of the schedule with that name. */
int troupe_client_schedule_add(struct troupe_client *client, const struct troupe_schedule *schedule,
	struct troupe_answer *out);

enum troupe_schedule_action {
	TROUPE_SCHEDULE_PAUSE,
	TROUPE_SCHEDULE_RESUME,
	TROUPE_SCHEDULE_RUN, /* sends the command now, without changing the next time */
	TROUPE_SCHEDULE_REMOVE
};
/* Returns TROUPE_NOT_FOUND if there is no schedule with that name. */
int troupe_client_schedule_change(struct troupe_client *client, enum troupe_schedule_action action,
	const char *name, struct troupe_answer *out);
/* Lists up to 100 schedules by name. `after` is NULL for the first page. While a response has
 * "more":true, pass its "next". */
int troupe_client_schedule_list(
	struct troupe_client *client, const char *after, struct troupe_answer *out);

#ifdef __cplusplus
}
#endif

#endif
