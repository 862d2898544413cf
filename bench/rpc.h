/*
 * rpc.h - shared by the files of bench/rpc: callers that deposit money, and their two transports.
 *
 * Threads: a caller has one call in flight, so only one thread at a time touches it. Shared
 *          counters are locked or atomic.
 * Memory:  nothing is freed before the program ends.
 */
#ifndef BENCH_RPC_H
#define BENCH_RPC_H

#include <stddef.h>
#include <stdint.h>

#include "proto/wire.h"
#include "runtime/base/random.h"

#define RPC_TYPE          "account"
#define RPC_PAYLOAD_BYTES 128u     /* unless said otherwise */
#define RPC_PAYLOAD_MAX   1000u    /* an account takes 1,024 bytes of reference */
#define RPC_FUNDS         1000000u /* cents of each account before its transfers */
#define RPC_TIMEOUT_MS    10000u

struct rpc_options {
	const char *url; /* of one node or, for the library, of several with commas */
	uint32_t callers, entities;
	uint32_t payload; /* bytes of a deposit */
	uint32_t rate;    /* commands a second; 0: each caller goes on when it is answered */
	uint32_t in_flight, batch; /* of the client library; 0: its defaults */
	bool foreign;              /* one call per message, straight on libnng */
	bool json;                 /* payloads are JSON text */
	bool fresh;     /* each deposit has another text, so that none compresses by repeats */
	bool transfers; /* each deposit is sent together with a withdrawal from another account */
	double warm_seconds, seconds;
	double every_seconds; /* a line about each such stretch; 0: none */
	int server;           /* process id, 0: not known */
};

struct rpc_caller {
	struct rpc_caller *next; /* of those that wait for their turn at --rate */
	uint32_t index, entity;
	uint32_t payer; /* the account that a transfer withdraws from */
	const char *id, *command;
	bool is_query;
	uint8_t payload[RPC_PAYLOAD_MAX + 32]; /* with the names, in JSON */
	uint8_t parts[RPC_PAYLOAD_MAX + 256];  /* of a transfer */
	struct rt_bytes sent;                  /* the payload of the call in flight */
	uint64_t sent_ns;
	struct rt_random random;
};

struct rpc_transport {
	void (*open)(const struct rpc_options *options);
	/* Sends the caller's call; rpc_answered runs once, later, on any thread. */
	void (*send)(struct rpc_caller *caller);
	void (*close)(void); /* nothing is under way any more */
};
extern const struct rpc_transport rpc_library; /* proto/client */
extern const struct rpc_transport rpc_foreign;

/* Counts the answer and sends the caller's next call unless the phase is over. */
void rpc_answered(struct rpc_caller *caller, int code, uint64_t seq, struct rt_bytes reply,
	const char *error);
[[noreturn]] void rpc_fail(const char *what, const char *why);

/* Makes the caller's deposit of one cent into a transfer from the account `payer`. */
void rpc_transfer_prepare(struct rpc_caller *caller, const char *payer);
/* Reads the sequence numbers of the withdrawal and the deposit from the reply to a transfer. */
void rpc_transfer_seqs(struct rt_bytes reply, uint64_t seqs[2]);
/* Returns a deposit of RPC_FUNDS, which is stored in the caller. */
struct rt_bytes rpc_transfer_funds(struct rpc_caller *caller);
/* Returns the balance in the reply to the query Balance. */
uint64_t rpc_transfer_balance(struct rt_bytes reply);

#endif
