/* rehearsal.c - the poll loop of a rehearsal, and its handling of failures and signals. */
#include "cmd/troupe/rehearse/rehearsal.h"

#include <signal.h>
#include <stdarg.h>

#define STEP_MS 100u

static volatile sig_atomic_t interrupted;

static void rehearsal_signalled(int number)
{
	interrupted = number;
}

void tr_rehearsal_catch_signals(void)
{
	(void)signal(SIGINT, rehearsal_signalled);
	(void)signal(SIGTERM, rehearsal_signalled);
	(void)signal(SIGHUP, rehearsal_signalled);
	(void)signal(SIGCHLD, SIG_DFL);
}

void tr_rehearsal_fail(struct tr_rehearsal *rehearsal, enum tr_exit code, const char *format, ...)
{
	if (rehearsal->failure != TR_DONE) {
		return;
	}
	va_list arguments;
	rehearsal->failure = code;
	tr_report_clear_progress(&rehearsal->report);
	fputs("troupe: ", stderr);
	va_start(arguments, format);
	vfprintf(stderr, format, arguments);
	va_end(arguments);
	fputc('\n', stderr);
}

void tr_rehearsal_fail_request(
	struct tr_rehearsal *rehearsal, const struct tr_request *request, const char *what)
{
	const enum tr_exit code = tr_exit_of(request->code);
	tr_rehearsal_fail(rehearsal, code == TR_DENIED ? code : TR_UNAVAILABLE,
		"cannot %s: %s: %.*s", what, troupe_code_name(request->code),
		RT_BYTES_ARG(tr_buffer_bytes(&request->answer)));
}

static void rehearsal_step_program(
	struct tr_rehearsal *rehearsal, struct tr_program *program, const struct pollfd *polled)
{
	tr_program_step(program, polled);
	if (program->failure.text[0] != '\0' && rehearsal->failure == TR_DONE) {
		tr_report_clear_progress(&rehearsal->report);
		tr_subprocess_print_tail(&program->process);
		tr_rehearsal_fail(rehearsal, program->hello == NULL ? TR_USAGE : TR_UNAVAILABLE,
			"%s", program->failure.text);
	}
}

bool tr_rehearsal_wait(struct tr_rehearsal *rehearsal, uint32_t most_ms)
{
	struct tr_source *source = &rehearsal->source;
	struct pollfd fds[2 + TR_SIDES * TR_PROGRAM_FDS] = {
		{.fd = source->client != NULL ? source->wake : -1, .events = POLLIN},
		{.fd = rehearsal->node.child.out, .events = POLLIN}};
	struct pollfd *of_program[TR_SIDES] = {NULL};
	nfds_t count = 2;
	for (uint32_t side = 0; side < TR_SIDES; side++) {
		if (rehearsal->programs[side].argv != NULL) {
			of_program[side] = &fds[count];
			tr_program_watch(&rehearsal->programs[side], of_program[side]);
			count += TR_PROGRAM_FDS;
		}
	}
	(void)poll(fds, count, (int)(most_ms < STEP_MS ? most_ms : STEP_MS));
	if (fds[1].revents != 0) {
		tr_child_read(&rehearsal->node.child);
	}
	if (source->client != NULL) {
		tr_source_step(source);
	}
	for (uint32_t side = 0; side < TR_SIDES; side++) {
		if (of_program[side] != NULL) {
			rehearsal_step_program(
				rehearsal, &rehearsal->programs[side], of_program[side]);
		}
	}
	if (interrupted != 0) {
		tr_rehearsal_fail(rehearsal, TR_UNAVAILABLE, "interrupted");
	}
	if (rehearsal->failure == TR_DONE && rehearsal->programs[TR_NEW].hello != NULL) {
		tr_report_progress(&rehearsal->report, rehearsal->type);
	}
	return rehearsal->failure == TR_DONE;
}
