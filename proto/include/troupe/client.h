/*
 * client.h - the C client library of Troupe: asynchronous calls over nng REQ/REP, batched
 * naturally.
 *
 * Calls queue while at most two messages are in flight; whatever queued meanwhile goes into the
 * next message (up to 128 calls), so there is no linger time. A call that ends with "busy",
 * "unavailable", "unknown" or a lost connection is sent again with the same command id until its
 * deadline. Reads that may wait (TROUPE_EVENTS, TROUPE_FEED, TROUPE_VIEW with a position) and
 * TROUPE_PROJECTION travel alone, up to eight at a time, so that they hold up nobody.
 *
 * Given several nodes of a cluster, it talks to one of them, any, and goes on to another with all
 * that is open when the connection breaks, when the node says nothing for 1 s (2 s when only reads
 * that may wait are open), or when it does not serve a call. A try of a call gets 2 s then, the
 * next ones more. Calls that are submitted in order arrive in order while nothing of this happens.
 *
 * Threads: any thread may call; callbacks run on the library's threads, may submit and must not
 *          block: no troupe_client_call and no troupe_client_close from inside one.
 * Memory:  the call is copied at submit; an answer and all it points to is borrowed for the
 *          callback.
 * Limits:  `queue` calls wait, then TROUPE_BUSY at once. A payload of 256 KiB.
 * Time:    deadlines are kept to about 20 ms.
 *
 * Installed as <troupe/client.h>; includes nothing of Troupe.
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

enum troupe_code { /* Code of troupe.proto, then the client's own */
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
	TROUPE_E_CONNECT = 100, /* no node answered before the deadline; nothing was sent */
	TROUPE_E_CLOSED = 101,  /* the client was closed first; outcome unknown */
	TROUPE_E_PROTOCOL = 102 /* the node's answer could not be read */
};
const char *troupe_code_name(int code);

enum troupe_kind { /* Kind of troupe.proto */
	TROUPE_COMMAND = 0,
	TROUPE_QUERY = 1,
	TROUPE_EVENTS = 2,
	TROUPE_STATE = 3,
	TROUPE_FEED = 4,
	TROUPE_TYPES = 5,
	TROUPE_STATUS = 6,
	TROUPE_PING = 7,
	TROUPE_CLUSTER = 8,    /* name: "status" or "hash"; JSON text both ways */
	TROUPE_PROJECTION = 9, /* name: the verb; JSON text both ways */
	TROUPE_VIEW = 10       /* type: the projection, name: the query; JSON text both ways */
};

struct troupe_client_options {
	/* nng URL: tcp://127.0.0.1:7470, tls+tcp://HOST:7470, ipc:///path, ws://... Several nodes of one cluster, at
	 * most 16, with commas. All addresses of a name are tried; looking it up takes open a
	 * second at most. */
	const char *url;
	uint32_t in_flight;  /* messages; 0: 2, at most 64 */
	uint32_t batch;      /* calls per message; 0: 128, at most 1,024 */
	uint32_t timeout_ms; /* default deadline of a call; 0: 10,000 */
	uint32_t queue;      /* waiting calls; 0: 65,536 */
};

/* NULL: what the environment says; "": none. */
struct troupe_credentials {
	/* On whose word calls are made. TROUPE_TOKEN, else the file TROUPE_TOKEN_FILE. It is sent
	 * to another machine over tls+tcp only, unless ca is "none". */
	const char *token;
	/* The authority of the nodes, for tls+tcp: a PEM file, PEM itself, or its fingerprint
	 * "sha256:HEX". TROUPE_CA. With none, the authorities of the system are trusted. A node's
	 * certificate has to be for the host in its URL. */
	const char *ca;
};

struct troupe_call {
	enum troupe_kind kind;
	const char *type, *id, *name;
	const void *payload;
	size_t payload_size;
	bool json;              /* payload and answer are JSON text */
	const void *command_id; /* NULL: the library makes a random one of 16 bytes */
	size_t command_id_size;
	int64_t expected;    /* sequence number the entity must be at; -1: any */
	uint32_t timeout_ms; /* 0: the client's */
	bool stale;          /* reads: from what the node that is asked has, maybe behind */
	uint64_t after;      /* reads: include this offset of the entity's shard; 0: any */
	/* Commands: a feed's position or "SHARD:OFFSET,..." that the events rest on; NULL: none */
	const char *depends_on;
	/* Questions to a view: where the view must be, written likewise; NULL: anywhere. They wait
	 * for it; then TROUPE_TIMEOUT says where the view is, and is not tried again. */
	const char *position;
};

struct troupe_answer {
	int code;          /* enum troupe_code */
	const char *error; /* "" when OK */
	const void *payload;
	size_t payload_size;
	uint32_t shard;
	uint64_t offset, seq;
	uint32_t events;
	uint32_t retry_after_ms;
	uint32_t attempts; /* how often it was sent */
	bool repeated;     /* the node had seen this command id before */
	const void *command_id;
	size_t command_id_size;
	uint64_t node; /* which served it; 0: it is no member of a cluster */
};

typedef void troupe_answer_fn(void *arg, const struct troupe_answer *answer);

/* Connects in the background; calls wait for the connection until their deadline. Returns NULL and
 * writes a reason into error (may be NULL) when a URL, the credentials or memory are bad. */
struct troupe_client *troupe_client_open(
	const struct troupe_client_options *options, char *error, size_t error_size);
/* The same with credentials of its own, which are copied; NULL: those of the environment. */
struct troupe_client *troupe_client_open_with(const struct troupe_client_options *options,
	const struct troupe_credentials *credentials, char *error, size_t error_size);
/* Gives what was sent, but for reads that may wait, up to 250 ms to be answered, answers everything
 * else with TROUPE_E_CLOSED, waits for callbacks, frees. A connection over which an answer is still
 * to come, of a read that waits for events, stays open until that is there or overdue. */
void troupe_client_close(struct troupe_client *client);

/* 0: done will run exactly once, never from inside this call. TROUPE_BUSY (queue full or out of
 * memory), TROUPE_BAD_REQUEST (type, id, name, command id or depends_on too long), TROUPE_TOO_LARGE
 * (payload), TROUPE_E_CLOSED: it will not.
 *
 * At the deadline the answer's code tells what is known: TROUPE_E_CONNECT nothing was ever sent,
 * TROUPE_BUSY or TROUPE_UNAVAILABLE every node that was asked said so and wrote nothing,
 * TROUPE_TIMEOUT the outcome of a command is unknown. TROUPE_E_CONNECT comes at once, with the
 * reason, when no node's certificate is trusted.
 *
 * TROUPE_UNAUTHENTICATED and TROUPE_FORBIDDEN are not tried again, and nothing was written. Where
 * an earlier try of that command may have been, the code is TROUPE_UNKNOWN instead. */
int troupe_client_submit(struct troupe_client *client, const struct troupe_call *call,
	troupe_answer_fn *done, void *arg);

/* Blocking form for simple programs: returns out->code. The answer's pointers stay valid until
 * troupe_answer_free, which is harmless on any answer that this function filled. */
int troupe_client_call(
	struct troupe_client *client, const struct troupe_call *call, struct troupe_answer *out);
void troupe_answer_free(struct troupe_answer *answer);

/* The same two for a call that belongs to a trace. traceparent: of W3C Trace Context, as
 * "00-TRACE-PARENT-01"; it is kept with the events of a command, and goes on to what they order.
 * NULL, or one that is not valid: the client's. */
int troupe_client_submit_traced(struct troupe_client *client, const struct troupe_call *call,
	const char *traceparent, troupe_answer_fn *done, void *arg);
int troupe_client_call_traced(struct troupe_client *client, const struct troupe_call *call,
	const char *traceparent, struct troupe_answer *out);
/* The trace of all later calls that name none; not while another thread calls. False: it is NULL or
 * not valid, and they have none. */
bool troupe_client_trace(struct troupe_client *client, const char *traceparent);

#ifdef __cplusplus
}
#endif

#endif
