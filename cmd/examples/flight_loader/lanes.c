/* lanes.c - sends many ordered sequences of commands concurrently. */
#include "cmd/examples/flight_loader/lanes.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "proto/client/monotonic.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

#define PROGRESS_MS 200

/* A lane belongs to the thread that sends its next command: first the caller of ld_lanes_run, and
 * then the thread that received the lane's last response. */
struct lane {
	struct run *run;
	uint32_t index;
};

struct run {
	const struct ld_lanes *lanes;
	pthread_mutex_t lock; /* protects the fields below, and the data that `next` uses */
	pthread_cond_t finished;
	uint32_t in_flight;
	int code; /* TROUPE_OK while nothing has failed */
	char error[LD_TEXT_BYTES];
};

/* Records a failure, unless an earlier one is recorded. The caller must hold the lock. */
static void lanes_fail(struct run *run, int code, const char *error)
{
	if (run->code == TROUPE_OK) {
		run->code = code;
		snprintf(run->error, sizeof(run->error), "%s", error);
	}
}

static void lanes_go_on(void *arg, const struct troupe_answer *answer)
{
	struct lane *lane = arg;
	struct run *run = lane->run;
	const struct ld_lanes *lanes = run->lanes;
	struct ld_message message;
	pthread_mutex_lock(&run->lock);
	if (answer != NULL && answer->code != TROUPE_OK && answer->code != TROUPE_REFUSED) {
		lanes_fail(run, answer->code, answer->error);
	}
	bool more =
		run->code == TROUPE_OK && lanes->next(lanes->arg, lane->index, answer, &message);
	if (more) {
		pthread_mutex_unlock(&run->lock);
		message.call.after = AC_EXAMPLE_ONLY;
		int code = troupe_client_submit(lanes->client, &message.call, lanes_go_on, lane);
		if (code == TROUPE_OK) {
			return;
		}
		pthread_mutex_lock(&run->lock);
		lanes_fail(run, code, "a command could not be sent");
	}
	if (--run->in_flight == 0) {
		pthread_cond_signal(&run->finished);
	}
	pthread_mutex_unlock(&run->lock);
}

static void wait_for_all(struct run *run)
{
	const struct ld_lanes *lanes = run->lanes;
	pthread_mutex_lock(&run->lock);
	while (run->in_flight > 0) {
		pr_wait_ms(&run->finished, &run->lock, PROGRESS_MS);
		if (atomic_load(lanes->stop)) {
			lanes_fail(run, TROUPE_E_CLOSED, "stopped before all commands were sent");
		}
		if (lanes->progress != NULL) {
			lanes->progress(lanes->arg);
		}
	}
	pthread_mutex_unlock(&run->lock);
}

int ld_lanes_run(const struct ld_lanes *lanes, char error[LD_TEXT_BYTES])
{
	struct lane *all = RT_MUST(calloc(lanes->count + 1, sizeof(*all)));
	struct run run = {.lanes = lanes, .in_flight = lanes->count};
	pr_wait_init(&run.lock, &run.finished);
	for (uint32_t i = 0; i < lanes->count; i++) {
		all[i] = (struct lane){.run = &run, .index = i};
		lanes_go_on(&all[i], NULL);
	}
	wait_for_all(&run);
	pthread_cond_destroy(&run.finished);
	pthread_mutex_destroy(&run.lock);
	free(all);
	memcpy(error, run.error, LD_TEXT_BYTES);
	return run.code;
}

void *ld_answer_unpack(
	const struct troupe_answer *answer, const ProtobufCMessageDescriptor *descriptor)
{
	return pr_validate_unpack(
		descriptor, NULL, rt_bytes_of(answer->payload, answer->payload_size));
}
