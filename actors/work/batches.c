/* batches.c - sends turns to a worker in batches, as responses to its polls, and returns the
 * results to the entities' threads. Adapts the batch size to the worker's speed. */
#include "actors/work/sessions_core.h"
#include "proto/buffer_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define POLLS_MAX       2u
#define STAY_REPEAT_MS  150u /* a worker heeds the field `stay` for 500 ms */
#define BATCH_LIMIT_MAX 256u
#define BATCH_BYTES     (2u * 1024u * 1024u) /* a batch ends with the turn that reaches this size */
#define RESULTS_MAX     (256u * 1024u * 1024u)
/* A result waits for the end of its batch, and meanwhile its caller gives no work to the other
 * workers. So a batch has only a few turns if each takes far longer than a message. Small
 * batches cannot tell slow turns from a delay, so a full one is timed again after SLOW_BATCHES. */
#define SLOW_BATCHES    64u
#define SLOW_TURN_MS    4u
#define SLOW_TURNS      4u

/* Field numbers in work.proto. */
enum {
	WORK_SESSION = 1,
	WORK_BATCH = 2,
	WORK_RESULTS = 3,
	WORK_MORE = 4,
	WORK_LEAVING = 5,
	TURNS_BATCH = 1,
	TURNS_TURN = 2,
	TURNS_STAY = 5,
	RESULTS_RESULT = 1
};

struct work {
	uint64_t session, batch;
	struct rt_bytes results;
	bool more, leaving;
};

/* ---- returning turns to their threads ---- */
/* Posts each turn back to its thread. Consecutive turns of one thread are posted as one chain, so
 * that the thread is woken only once. */
static void batches_post(struct ac_turns *turns, enum ac_turn_outcome outcome)
{
	struct ac_turn *first = STAILQ_FIRST(turns);
	for (struct ac_turn *turn = first, *next; turn != NULL; turn = next) {
		next = STAILQ_NEXT(turn, place);
		turn->outcome = outcome;
		turn->post.next = next != NULL && next->home == turn->home ? &next->post : NULL;
		if (turn->post.next == NULL) {
			rt_thread_post(first->home, &first->post);
			first = next;
		}
	}
	STAILQ_INIT(turns);
}

static void batch_end(struct ac_batch *batch, enum ac_turn_outcome outcome)
{
	batches_post(&batch->turns, outcome);
	pr_buffer_clear(&batch->pieces);
	free(batch);
}

void ac_batches_return(struct ac_session *session, bool failed)
{
	struct ac_batch *batch;
	while ((batch = STAILQ_FIRST(&session->batches)) != NULL) {
		STAILQ_REMOVE_HEAD(&session->batches, place);
		batch_end(batch, failed ? AC_TURN_LOST : AC_TURN_RETURNED);
		failed = false;
	}
	batches_post(&session->queue, AC_TURN_RETURNED);
}

/* ---- sending turns ---- */
void ac_session_enqueue(struct ac_session *session, struct ac_turn *turn)
{
	uv_mutex_lock(&session->sessions->mutex);
	STAILQ_INSERT_TAIL(&session->queue, turn, place);
	session->replayed += turn->events;
	session->outstanding++;
	if (session->ended) {
		batches_post(&session->queue, AC_TURN_RETURNED);
	}
	ac_sessions_unlock(session->sessions);
}

uint32_t ac_session_batch_limit(const struct ac_session *session)
{
	return atomic_load_explicit(&session->batch_limit, memory_order_relaxed);
}

static void batch_begin(struct ac_session *session, struct pr_buffer *message, uint64_t now_ms)
{
	struct ac_batch *batch = RT_MUST(malloc(sizeof(*batch)));
	*batch = (struct ac_batch){
		.number = ++session->last_batch, .sent_ms = now_ms, .pieces.limit = RESULTS_MAX};
	STAILQ_INIT(&batch->turns);
	ac_session_count_busy(session, rt_clock_now_ns());
	STAILQ_INSERT_TAIL(&session->batches, batch, place);
	pr_buffer_varint(message, TURNS_BATCH, batch->number);
	struct ac_turn *turn, *next = STAILQ_FIRST(&session->queue);
	do {
		turn = next;
		STAILQ_REMOVE_HEAD(&session->queue, place);
		STAILQ_INSERT_TAIL(&batch->turns, turn, place);
		batch->count++;
		batch->weight += turn->weight;
		pr_buffer_bytes(message, TURNS_TURN, rt_bytes_of(turn->bytes, turn->size));
		next = STAILQ_FIRST(&session->queue);
	} while (next != NULL && !turn->alone && !next->alone && message->size < BATCH_BYTES &&
		 !(session->small_batches > 0 && batch->count == SLOW_TURNS) &&
		 batch->weight + next->weight <= ac_session_batch_limit(session));
	session->small_batches -= session->small_batches > 0;
}

void ac_batches_send(struct ac_session *session, uint64_t now_ms)
{
	struct ac_sessions *sessions = session->sessions;
	const bool awaits_replay = now_ms < session->stay_until_ms;
	while (session->polls.count > 0 &&
		(!STAILQ_EMPTY(&session->queue) || !session->knows_nodes ||
			(awaits_replay && now_ms >= session->told_ms + STAY_REPEAT_MS) ||
			session->polls.first->held_until_ms <= now_ms)) {
		struct pr_buffer message = {.limit = SIZE_MAX};
		if (STAILQ_EMPTY(&session->batches)) {
			session->owes_since_ms = now_ms;
			session->busy_since_ms = now_ms;
		}
		const bool has_turns = !STAILQ_EMPTY(&session->queue);
		if (has_turns) {
			batch_begin(session, &message, now_ms);
		}
		pr_buffer_varint(&message, TURNS_STAY,
			(has_turns && ac_session_should_stay(session)) || awaits_replay);
		session->told_ms = now_ms;
		pr_buffer_add(&message, session->forget.data, session->forget.size);
		pr_buffer_clear(&session->forget);
		if (!session->knows_nodes) {
			session->knows_nodes = true;
			pr_buffer_add(&message, sessions->nodes.data, sessions->nodes.size);
		}
		RT_ASSERT(!message.failed);
		struct ac_call *poll = ac_calls_take(&session->polls);
		ac_call_payload_take(poll, (uint8_t *)message.data, message.size);
		ac_calls_add(&sessions->answered, poll);
	}
}

void ac_sessions_flush(struct ac_sessions *sessions)
{
	struct ac_session *session;
	uv_mutex_lock(&sessions->mutex);
	uint64_t now_ms = rt_clock_now_ms();
	TAILQ_FOREACH (session, &sessions->all, place) {
		ac_batches_send(session, now_ms);
	}
	ac_sessions_unlock(sessions);
}

/* ---- receiving results ---- */
/* Adapts the batch limit so that a batch takes only a fraction of the turn timeout. Otherwise a
 * slow `decide` would look like a hung worker. */
static void batch_adapt(struct ac_session *session, const struct ac_batch *batch, uint64_t now_ms)
{
	uint32_t batch_limit = ac_session_batch_limit(session);
	uint64_t took_ms = now_ms - batch->sent_ms;
	session->fastest_ms = took_ms < session->fastest_ms ? took_ms : session->fastest_ms;
	if (batch->count > SLOW_TURNS &&
		took_ms - session->fastest_ms >= (uint64_t)SLOW_TURN_MS * batch->count) {
		session->small_batches = SLOW_BATCHES;
	}
	if (took_ms > session->patience_ms / 8) {
		batch_limit = ((batch->weight < batch_limit ? batch->weight : batch_limit) + 1) / 2;
	} else if (took_ms < session->patience_ms / 32 && batch->weight * 2 > batch_limit) {
		batch_limit = batch_limit * 2 < BATCH_LIMIT_MAX ? batch_limit * 2 : BATCH_LIMIT_MAX;
	}
	atomic_store_explicit(&session->batch_limit, batch_limit, memory_order_relaxed);
}

/* Gives each turn its result. Returns false if the results are malformed or empty, or if there are
 * more results than turns. */
static bool batch_share_out(struct ac_batch *batch, struct rt_bytes results)
{
	struct ac_turn *turn;
	struct rt_bytes one;
	STAILQ_FOREACH (turn, &batch->turns, place) {
		int got = pr_item_next(&results, RESULTS_RESULT, &one);
		if (got != 1) {
			return got == 0 && turn != STAILQ_FIRST(&batch->turns);
		}
		turn->result = memcpy(RT_MUST(malloc(one.size + 1)), one.data, one.size);
		turn->result_size = one.size;
	}
	return pr_item_next(&results, RESULTS_RESULT, &one) == 0;
}

/* Queues the turns that the worker has left without a result again, before all others. The worker
 * still has their entities' states. */
static void batch_requeue_rest(struct ac_session *session, struct ac_batch *batch)
{
	struct ac_turns rest = STAILQ_HEAD_INITIALIZER(rest);
	STAILQ_CONCAT(&rest, &batch->turns);
	batch->count = 0;
	for (struct ac_turn *turn; (turn = STAILQ_FIRST(&rest)) != NULL && turn->result != NULL;) {
		STAILQ_REMOVE_HEAD(&rest, place);
		STAILQ_INSERT_TAIL(&batch->turns, turn, place);
		batch->count++;
	}
	STAILQ_CONCAT(&rest, &session->queue);
	STAILQ_CONCAT(&session->queue, &rest);
}

/* Takes a batch's results. Returns NULL on success, and otherwise the error text. */
static const char *batch_take(struct ac_session *session, const struct work *work, uint64_t now_ms)
{
	struct ac_batch *batch = STAILQ_FIRST(&session->batches);
	while (batch != NULL && batch->number != work->batch) {
		batch = STAILQ_NEXT(batch, place);
	}
	if (batch == NULL) {
		return "field batch: no such batch is in flight";
	}
	if (batch == STAILQ_FIRST(&session->batches)) {
		session->owes_since_ms = now_ms;
	}
	struct rt_bytes results = work->results;
	if (work->more || batch->pieces.size > 0) {
		pr_buffer_add(&batch->pieces, (const char *)results.data, results.size);
		results = rt_bytes_of(batch->pieces.data, batch->pieces.size);
	}
	if (batch->pieces.failed) {
		return "field results: over 256 MiB for one batch";
	}
	if (work->more) {
		return NULL;
	}
	if (!batch_share_out(batch, results)) {
		return "field results: must not be empty, and may have at most one Result for each "
		       "turn";
	}
	batch_requeue_rest(session, batch);
	session->turns += batch->count;
	session->outstanding -= batch->count;
	ac_session_count_busy(session, rt_clock_now_ns());
	batch_adapt(session, batch, now_ms);
	STAILQ_REMOVE(&session->batches, batch, ac_batch, place);
	batch_end(batch, AC_TURN_DONE);
	return NULL;
}

static bool batches_read_work(struct rt_bytes packed, struct work *out)
{
	struct pr_field field;
	int got = 0;
	bool good = true;
	*out = (struct work){0};
	while (good && (got = pr_field_next(&packed, &field)) == 1) {
		good = field.number == WORK_SESSION   ? pr_field_u64(&field, &out->session)
		       : field.number == WORK_BATCH   ? pr_field_u64(&field, &out->batch)
		       : field.number == WORK_RESULTS ? pr_field_bytes(&field, &out->results)
		       : field.number == WORK_MORE    ? pr_field_bool(&field, &out->more)
		       : field.number == WORK_LEAVING ? pr_field_bool(&field, &out->leaving)
						      : true;
	}
	return good && got == 0;
}

/* Parses the call into *work and returns its session. Returns NULL, with the call failed, if the
 * payload is malformed or the session has ended. The caller holds the lock. */
static struct ac_session *batches_session_of(
	struct ac_sessions *sessions, struct ac_call *call, struct work *work)
{
	struct ac_session *session;
	if (!batches_read_work(call->in.payload, work)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "payload is not a Work");
		return NULL;
	}
	TAILQ_FOREACH (session, &sessions->all, place) {
		if (session->id == work->session) {
			return session;
		}
	}
	ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "the session has ended");
	return NULL;
}

/* Takes the call's results, if any. Returns true if the call is then kept as a long poll. */
static bool batches_poll(struct ac_session *session, const struct work *work, struct ac_call *call)
{
	uint64_t now_ms = rt_clock_now_ms();
	if (work->leaving && !session->leaving) {
		session->leaving = true;
		session->hands_over = true;
		session->sheds = true;
		rt_log(RT_LOG_INFO, "work", "worker %s is handing its entities over",
			session->name);
	}
	const char *wrong = work->batch == 0 ? NULL : batch_take(session, work, now_ms);
	if (wrong == NULL && session->polls.count == POLLS_MAX) {
		wrong = "the worker has more than two calls in flight";
	}
	if (wrong != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", wrong);
		ac_session_end(session, true, wrong);
		return false;
	}
	if (!work->more) {
		call->held_until_ms = now_ms + AC_POLL_MS;
		ac_calls_add(&session->polls, call);
		ac_batches_send(session, now_ms);
	}
	return !work->more;
}

void ac_sessions_work(struct ac_sessions *sessions, struct ac_call *call)
{
	struct work work;
	uv_mutex_lock(&sessions->mutex);
	struct ac_session *session = batches_session_of(sessions, call, &work);
	if (session == NULL || !batches_poll(session, &work, call)) {
		ac_calls_add(&sessions->answered, call);
	}
	ac_sessions_unlock(sessions);
}

void ac_sessions_bye(struct ac_sessions *sessions, struct ac_call *call)
{
	struct work work;
	uv_mutex_lock(&sessions->mutex);
	struct ac_session *session = batches_session_of(sessions, call, &work);
	ac_calls_add(&sessions->answered, call);
	if (session != NULL) {
		const char *wrong =
			work.batch == 0 ? NULL : batch_take(session, &work, rt_clock_now_ms());
		if (wrong != NULL) {
			ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", wrong);
		}
		ac_session_end(session, wrong != NULL, wrong != NULL ? wrong : "it has left");
	}
	ac_sessions_unlock(sessions);
}
