/* program.c - the node's side of the worker protocol, for a program under rehearsal. */
#include "cmd/troupe/rehearse/program.h"

#include <inttypes.h>
#include <signal.h>
#include <troupe/client.h>

#include "cmd/troupe/work/fields.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

#define BATCH_BYTES  (256u << 10)
#define RESULTS_MAX  (256u << 20)
#define POLL_MS      1000u
#define RETRY_MS     1000u
/* how long the rehearsed worker program may take to exit after closing its connection */
#define EXIT_WAIT_MS 500u
#define RESTARTS_MAX 12u

/* ---- turns ---- */
void tr_program_submit(struct tr_program *program, struct tr_turn *turn)
{
	STAILQ_INSERT_TAIL(turn->alone ? &program->queued_alone : &program->queued, turn, next);
}

void tr_program_forget(struct tr_program *program, uint64_t key)
{
	tr_buffer_number(&program->forget, TURNS_FORGET, key);
}

static struct tr_turn *turn_list_take(struct tr_turn_list *list)
{
	struct tr_turn *turn = STAILQ_FIRST(list);
	if (turn != NULL) {
		STAILQ_REMOVE_HEAD(list, next);
	}
	return turn;
}

static void turn_finish(struct tr_turn *turn, enum tr_turn_result result, struct rt_bytes text)
{
	turn->result = result;
	turn->text.size = 0;
	tr_buffer_add(&turn->text, text);
	turn->done(turn);
}

static void turn_take_result(struct tr_turn *turn, struct rt_bytes result)
{
	struct rt_bytes outcome = {0}, reply = {0}, error = {0};
	struct pr_field field;
	uint64_t code = TROUPE_OK;
	while (pr_field_next(&result, &field) > 0) {
		if (field.number == RESULT_MISSING && field.value != 0) {
			turn_finish(turn, TR_TURN_MISSING, (struct rt_bytes){0});
			return;
		}
		if (field.number == RESULT_BROKEN && field.bytes.size > 0) {
			turn_finish(turn, TR_TURN_BROKEN, field.bytes);
			return;
		}
		outcome = field.number == RESULT_OUTCOME ? field.bytes : outcome;
	}
	while (pr_field_next(&outcome, &field) > 0) {
		code = field.number == OUTCOME_CODE ? field.value : code;
		reply = field.number == OUTCOME_REPLY ? field.bytes : reply;
		error = field.number == OUTCOME_ERROR ? field.bytes : error;
	}
	turn_finish(turn, code == TROUPE_OK ? TR_TURN_APPLIED : TR_TURN_NO_STATE,
		code == TROUPE_OK ? reply : error);
}

/* ---- batches ---- */
static uint32_t program_batches_in_flight(const struct tr_program *program)
{
	return (program->batches[0].number != 0 ? 1u : 0u) +
	       (program->batches[1].number != 0 ? 1u : 0u);
}

static void program_answer_poll(struct tr_program *program, struct rt_bytes payload)
{
	const struct pr_answer answer = {.call_id = program->polls[0].call_id, .payload = payload};
	tr_ipc_server_answer(program->peer, program->polls[0].request, &answer, 1);
	program->polls[0] = program->polls[1];
	program->poll_count--;
}

/* Responds to a waiting poll with a batch of turns. Returns false if none can be sent now. */
static bool program_send_batch(struct tr_program *program)
{
	const bool alone = !STAILQ_EMPTY(&program->queued_alone);
	const uint32_t in_flight = program_batches_in_flight(program);
	struct tr_turn_list *queue = alone ? &program->queued_alone : &program->queued;
	struct tr_batch_sent *batch = &program->batches[program->batches[0].number != 0];
	const struct tr_turn *other =
		STAILQ_FIRST(&program->batches[batch == program->batches].turns);
	if (program->poll_count == 0 || STAILQ_EMPTY(queue) || in_flight == TR_POLLS ||
		(other != NULL && (alone || other->alone))) {
		return false;
	}
	struct tr_buffer *payload = &program->payload;
	payload->size = 0;
	batch->number = ++program->batch_count;
	tr_buffer_number(payload, TURNS_BATCH, batch->number);
	tr_buffer_add(payload, tr_buffer_bytes(&program->forget));
	program->forget.size = 0;
	do {
		struct tr_turn *turn = turn_list_take(queue);
		tr_buffer_item(payload, TURNS_TURN, turn->body);
		STAILQ_INSERT_TAIL(&batch->turns, turn, next);
	} while (!alone && !STAILQ_EMPTY(queue) && payload->size < BATCH_BYTES);
	program->heard_ms = in_flight == 0 ? rt_clock_now_ms() : program->heard_ms;
	program_answer_poll(program, tr_buffer_bytes(payload));
	return true;
}

/* Completes the batch's turns with their results. Turns without a result are queued again. */
static void program_end_batch(
	struct tr_program *program, struct tr_batch_sent *batch, struct rt_bytes results)
{
	struct rt_bytes result;
	struct tr_turn *turn;
	while ((turn = turn_list_take(&batch->turns)) != NULL) {
		if (pr_item_next(&results, RESULTS_RESULT, &result) > 0) {
			program->heard_ms = rt_clock_now_ms();
			turn_take_result(turn, result);
		} else {
			tr_program_submit(program, turn);
		}
	}
	batch->number = 0;
}

static void program_take_results(struct tr_program *program, const Troupe__Work__Work *work)
{
	struct tr_buffer *results = &program->results;
	struct tr_batch_sent *batch = &program->batches[program->batches[0].number != work->batch];
	if (work->batch == 0 || batch->number != work->batch) {
		return;
	}
	tr_buffer_add(results, rt_bytes_of(work->results.data, work->results.len));
	if (results->size > RESULTS_MAX) {
		(void)rt_errinfo_set(&program->failure, RT_E_FULL,
			"%s sends more than %u MiB of states at once", program->name,
			RESULTS_MAX >> 20);
	} else if (!work->more) {
		program_end_batch(program, batch, tr_buffer_bytes(results));
		results->size = 0;
	}
}

static void program_end_session(struct tr_program *program)
{
	for (uint32_t i = 0; i < TR_POLLS; i++) {
		program_end_batch(program, &program->batches[i], (struct rt_bytes){0});
	}
	program->peer = NULL;
	program->poll_count = 0;
	program->forget.size = program->results.size = 0;
	program->heard_ms = rt_clock_now_ms();
}

/* ---- calls ---- */
const struct ac_type *tr_program_type(const struct tr_program *program, const char *name)
{
	for (size_t i = 0; program->hello != NULL && i < program->hello->n_types; i++) {
		if (strcmp(program->hello->types[i]->name, name) == 0) {
			return program->types[i];
		}
	}
	return NULL;
}

static Troupe__Work__Hello *hello_read(const struct pr_call *call, struct rt_errinfo *info)
{
	struct rt_bytes packed = {0};
	if (call->json && pr_json_parse(&troupe__work__hello__descriptor, call->payload, &packed,
				  info) != RT_OK) {
		return NULL;
	}
	Troupe__Work__Hello *hello = pr_validate_unpack(
		&troupe__work__hello__descriptor, NULL, call->json ? packed : call->payload);
	rt_bytes_free(packed);
	if (hello == NULL || hello->n_types == 0 || hello->n_types > AC_TYPES_MAX) {
		(void)rt_errinfo_set(
			info, RT_E_INVAL, "expected a Hello with 1 to %u types", AC_TYPES_MAX);
		troupe__work__hello__free_unpacked(hello, NULL);
		return NULL;
	}
	return hello;
}

/* Stores the first Hello, in which the program declares its types, and checks later ones against
 * it. Returns false if this Hello is malformed, or comes from another worker in the program. */
static bool program_take_hello(struct tr_program *program, const struct pr_call *call)
{
	struct rt_errinfo info = {0};
	Troupe__Work__Hello *hello = hello_read(call, &info);
	bool good = hello != NULL, same = true;
	for (size_t i = 0; good && i < hello->n_types; i++) {
		if (program->hello == NULL) {
			good = ac_registry_declare(program->registry, hello->types[i],
				       &program->types[i], &info) == RT_OK;
		} else if (tr_program_type(program, hello->types[i]->name) == NULL) {
			snprintf(program->unserved, sizeof(program->unserved), "%s",
				hello->types[i]->name);
			same = false;
		}
	}
	if (!good) {
		(void)rt_errinfo_set(&program->failure, RT_E_INVAL,
			"no node would accept the types of %s: %s", program->name, info.text);
	} else if (program->hello == NULL) {
		program->hello = hello;
		return true;
	}
	same = same && good && hello->n_types == program->hello->n_types;
	troupe__work__hello__free_unpacked(hello, NULL);
	return same;
}

static struct pr_answer program_refusal(const struct pr_call *call, const char *why)
{
	return (struct pr_answer){.call_id = call->call_id,
		.code = TROUPE_UNAVAILABLE,
		.retry_after_ms = RETRY_MS,
		.error = rt_bytes_str(why)};
}

static struct pr_answer program_greet(
	struct tr_program *program, struct tr_peer *peer, const struct pr_call *call)
{
	struct tr_buffer *payload = &program->payload;
	if (!program_take_hello(program, call) || program->peer != NULL || program->lost) {
		return program_refusal(call, "a rehearsal needs only one worker");
	}
	program->peer = peer;
	program->session++;
	payload->size = 0;
	if (call->json) {
		payload->size = (size_t)snprintf((char *)tr_buffer_reserve(payload, 64), 64,
			"{\"session\":%" PRIu64 ",\"node\":1,\"timers\":true}", program->session);
	} else {
		const Troupe__Work__Welcome welcome = {
			PROTOBUF_C_MESSAGE_INIT(&troupe__work__welcome__descriptor),
			.session = program->session, .node = 1, .timers = true};
		payload->size =
			troupe__work__welcome__pack(&welcome, tr_buffer_reserve(payload, 64));
	}
	return (struct pr_answer){.call_id = call->call_id, .payload = tr_buffer_bytes(payload)};
}

/* Handles a call from the worker under rehearsal: "work", which returns results and polls for
 * turns, or "bye", which ends the session. Returns false for a long poll, which gets its response
 * later. */
static bool program_take_work(struct tr_program *program, struct tr_peer *peer, uint32_t request,
	const struct pr_call *call, struct pr_answer *out)
{
	const bool bye = rt_bytes_is(call->name, "bye");
	Troupe__Work__Work *work =
		pr_validate_unpack(&troupe__work__work__descriptor, NULL, call->payload);
	bool known = work != NULL && peer == program->peer && work->session == program->session;
	bool waits = known && !bye && !work->more && program->poll_count < TR_POLLS;
	*out = (struct pr_answer){.call_id = call->call_id};
	if (!known) {
		*out = program_refusal(call, "no such session");
	} else {
		program_take_results(program, work);
	}
	if (known && bye) {
		program_end_session(program);
	}
	if (waits) {
		program->polls[program->poll_count++] =
			(struct tr_poll){request, call->call_id, rt_clock_now_ms()};
	}
	troupe__work__work__free_unpacked(work, NULL);
	return !waits;
}

static void program_received(
	struct tr_ipc_server *server, struct tr_peer *peer, uint32_t request, struct rt_bytes batch)
{
	static struct pr_answer answers[PR_CALLS_MAX];
	struct tr_program *program = RT_CONTAINER(server, struct tr_program, server);
	struct pr_call call;
	size_t count = 0;
	while (count < PR_CALLS_MAX && pr_batch_next(&batch, &call) > 0) {
		if (call.kind != TROUPE__KIND__KIND_WORK) {
			program->refused_calls = true;
			answers[count++] = program_refusal(
				&call, "this is a rehearsal, which serves no calls of clients");
		} else if (rt_bytes_is(call.name, "hello")) {
			answers[count++] = program_greet(program, peer, &call);
		} else if (program_take_work(program, peer, request, &call, &answers[count])) {
			count++;
		}
	}
	if (count > 0) {
		tr_ipc_server_answer(peer, request, answers, count);
	}
}

static void program_closed(struct tr_ipc_server *server, struct tr_peer *peer)
{
	struct tr_program *program = RT_CONTAINER(server, struct tr_program, server);
	if (peer == program->peer) {
		program->peer = NULL;
		program->lost = true;
	}
}

/* ---- the process ---- */
static void program_restart(struct tr_program *program, const char *how)
{
	char text[RT_ERRINFO_TEXT];
	struct rt_errinfo info = {0};
	struct tr_turn *turn;
	snprintf(text, sizeof(text), "%s %s", program->name, how);
	tr_ipc_server_disconnect(&program->server);
	for (uint32_t i = 0; i < TR_POLLS; i++) {
		while ((turn = turn_list_take(&program->batches[i].turns)) != NULL) {
			turn_finish(turn, TR_TURN_CRASHED, rt_bytes_str(text));
		}
	}
	program_end_session(program);
	program->lost = false;
	if (++program->restarts > RESTARTS_MAX) {
		(void)rt_errinfo_set(&program->failure, RT_E_IO,
			"%s, and has been started %u times; the rehearsal is incomplete", text,
			program->restarts);
	} else if (tr_subprocess_start(&program->process, program->argv, &info) != RT_OK) {
		program->failure = info;
	}
}

static void program_has_ended(struct tr_program *program)
{
	char how[64] = "closed its connection";
	if (tr_subprocess_stop(&program->process, 0, EXIT_WAIT_MS)) {
		tr_child_describe_exit(&program->process.child, how, sizeof(how));
	}
	if (program->hello != NULL) {
		program_restart(program, how);
	} else {
		(void)rt_errinfo_set(&program->failure, RT_E_INVAL,
			"%s %s before it connected as a worker", program->name, how);
	}
}

static void program_check_time(struct tr_program *program)
{
	char how[96];
	const uint64_t silent_ms = rt_clock_now_ms() - program->heard_ms;
	const uint64_t asked_ms = program->hello != NULL ? program->hello->patience_ms : 0;
	const uint64_t patience_ms =
		asked_ms > program->timeout_ms ? asked_ms : program->timeout_ms;
	const bool owes = program_batches_in_flight(program) > 0 || program->poll_count == 0;
	if (program->peer == NULL && silent_ms > program->timeout_ms) {
		(void)rt_errinfo_set(&program->failure, RT_E_IO,
			"%s has not connected as a worker within %g s. %s", program->name,
			(double)program->timeout_ms / 1000,
			program->refused_calls
				? "It makes calls as a client, which a rehearsal does not serve: "
				  "leave them out when TROUPE_REHEARSAL is set"
				: "It must serve an aggregate at the URL in TROUPE_REHEARSAL; if "
				  "it is slow to start, raise --timeout");
	} else if (program->peer != NULL && !owes) {
		program->heard_ms += silent_ms;
	} else if (program->peer != NULL && silent_ms > patience_ms) {
		snprintf(how, sizeof(how), "hangs: no result within %g s (--timeout)",
			(double)patience_ms / 1000);
		(void)tr_subprocess_stop(&program->process, SIGKILL, 0);
		program_restart(program, how);
	}
}

void tr_program_watch(struct tr_program *program, struct pollfd out[TR_PROGRAM_FDS])
{
	while (program->peer != NULL && program_send_batch(program)) {
	}
	while (program->peer != NULL && program->poll_count > 0 &&
		rt_clock_now_ms() - program->polls[0].since_ms >= POLL_MS) {
		program_answer_poll(program, (struct rt_bytes){0});
	}
	tr_ipc_server_watch(&program->server, out);
	out[TR_IPC_SERVER_FDS] =
		(struct pollfd){.fd = program->process.child.out, .events = POLLIN};
}

void tr_program_step(struct tr_program *program, const struct pollfd polled[TR_PROGRAM_FDS])
{
	if (polled[TR_IPC_SERVER_FDS].revents != 0) {
		tr_child_read(&program->process.child);
	}
	tr_ipc_server_step(&program->server, polled);
	if (program->failure.text[0] != '\0') {
		return;
	}
	if (program->lost || (program->peer == NULL && tr_child_reap(&program->process.child))) {
		program_has_ended(program);
	} else {
		program_check_time(program);
	}
}

/* Builds the command line. It unsets the credentials, so that the program cannot reach a cluster
 * that requires them. */
static void program_make_argv(
	struct tr_program *program, const char *const *words, size_t count, const char *socket_path)
{
	const char *const first[] = {"env", "-u", "TROUPE_TOKEN", "-u", "TROUPE_TOKEN_FILE", "-u",
		"TROUPE_CA", program->variables[0], program->variables[1]};
	const size_t first_count = sizeof(first) / sizeof(first[0]);
	snprintf(program->variables[0], sizeof(program->variables[0]), "TROUPE_REHEARSAL=ipc://%s",
		socket_path);
	snprintf(program->variables[1], sizeof(program->variables[1]), "TROUPE_URL=ipc://%s",
		socket_path);
	program->argv = RT_MUST(calloc(first_count + count + 1, sizeof(*program->argv)));
	memcpy(program->argv, first, sizeof(first));
	memcpy(program->argv + first_count, words, count * sizeof(*words));
}

rt_err tr_program_start(struct tr_program *program, const char *const *words, size_t word_count,
	const char *socket_path, struct rt_errinfo *info)
{
	program->server.received = program_received;
	program->server.closed = program_closed;
	STAILQ_INIT(&program->queued);
	STAILQ_INIT(&program->queued_alone);
	for (uint32_t i = 0; i < TR_POLLS; i++) {
		STAILQ_INIT(&program->batches[i].turns);
	}
	RT_TRY(tr_ipc_server_open(&program->server, socket_path, info));
	program_make_argv(program, words, word_count, socket_path);
	program->registry = ac_registry_new();
	program->heard_ms = rt_clock_now_ms();
	return tr_subprocess_start(&program->process, program->argv, info);
}

void tr_program_stop(struct tr_program *program)
{
	if (program->argv != NULL) {
		tr_ipc_server_close(&program->server);
		ac_registry_free(program->registry);
	}
	tr_subprocess_done(&program->process);
	troupe__work__hello__free_unpacked(program->hello, NULL);
	free(program->argv);
	free(program->forget.data);
	free(program->payload.data);
	free(program->results.data);
}
