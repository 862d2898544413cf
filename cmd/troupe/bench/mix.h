/*
 * mix.h - the workload of a load test: weighted commands and queries, and the entities that they go
 * to.
 *
 * Each call is determined by the seed and the call's number alone, whichever thread sends it and
 * when.
 *
 * Memory:  a mix borrows the texts of its operations.
 * Threads: any thread may draw.
 */
#ifndef CMD_TROUPE_BENCH_MIX_H
#define CMD_TROUPE_BENCH_MIX_H

#include <troupe/client.h>

#include "cmd/troupe/bench/template.h"
#include "proto/json.h"
#include "proto/wire.h"

#define TR_OPERATIONS_MAX 64u
#define TR_PREFIX_MAX     100u
#define TR_DEPOSIT_MIN    8u
#define TR_DEPOSIT_MAX    1000u

struct tr_operation {
	enum troupe_kind kind;
	char type[PR_TYPE_MAX + 1]; /* "" to use the type of the mix */
	char name[PR_NAME_MAX + 1];
	double weight;
	bool json;
	struct tr_template payload;
};

struct tr_operations {
	struct tr_operation at[TR_OPERATIONS_MAX];
	uint32_t count;
};

struct tr_mix {
	struct tr_operations setup; /* each is sent to every entity before the load */
	struct tr_operations load;
	char type[PR_TYPE_MAX + 1], prefix[TR_PREFIX_MAX + 1];
	struct tr_keys keys;
	uint64_t seed;
	/* Set by tr_mix_prepare. */
	double weights;
	size_t size_max; /* the largest size of a payload with placeholders, once filled */
	struct pr_buffer escaped_prefix;
	uint8_t deposit[TR_DEPOSIT_MAX + 32];
};

/* One generated call. `call` points into this struct. */
struct tr_drawn {
	struct troupe_call call;
	uint32_t operation; /* index of the operation that was drawn */
	char id[PR_ID_MAX + 1];
};

/* Parses "[WEIGHT] [TYPE/]NAME [JSON]" and adds the operation. Returns RT_E_INVAL, with the reason
 * in info, if the text is invalid. */
rt_err tr_operations_add(struct tr_operations *operations, enum troupe_kind kind,
	struct rt_bytes text, struct rt_errinfo *info);
void tr_operations_done(struct tr_operations *operations);

/* Sets up the default workload, for a mix without operations: it opens accounts, and sends them
 * deposits of `size` bytes. */
void tr_mix_deposits(struct tr_mix *mix, size_t size);
/* Prepares the mix for this number of entities. Call it after the last change and before the first
 * draw. */
rt_err tr_mix_prepare(struct tr_mix *mix, uint32_t entities, struct rt_errinfo *info);
/* Generates the call with this number, counted from 0. Set-up calls send the first operation to all
 * entities, then the second, and so on. `buffer` receives the payload, and must hold size_max
 * bytes. */
void tr_mix_draw(
	const struct tr_mix *mix, bool setup, uint64_t number, char *buffer, struct tr_drawn *out);
void tr_mix_done(struct tr_mix *mix);

#endif
