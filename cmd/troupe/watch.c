/* watch.c - shows the response to a call once, or refreshes it every second. */
#include "cmd/troupe/watch.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <uv.h>

#include "cmd/troupe/frame.h"
#include "cmd/troupe/terminal.h"

/* Appends one response, as JSON or as text. */
static bool watch_add_answer(const struct tr_options *options, const struct tr_watch *watch,
	const struct troupe_answer *answer, struct pr_buffer *out, struct rt_errinfo *info)
{
	if (options->json) {
		pr_buffer_add(out, answer->payload, answer->payload_size);
		pr_buffer_str(out, "\n");
		return true;
	}
	return watch->add(options, tr_payload(answer), out, info) == RT_OK;
}

static enum tr_exit show_once(const struct tr_options *options, const struct tr_watch *watch)
{
	struct rt_errinfo info = {0};
	struct troupe_answer answer;
	struct pr_buffer text = {0};
	enum tr_exit code = tr_client_call_once(options, &watch->call, &answer);
	if (code == TR_DONE && !watch_add_answer(options, watch, &answer, &text, &info)) {
		code = TR_FAIL(TR_UNAVAILABLE, "%s", info.text);
	}
	if (code == TR_DONE) {
		tr_print_text(&text);
	} else if (code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	}
	pr_buffer_clear(&text);
	troupe_answer_free(&answer);
	return code;
}

/* ---- --watch ---- */

#define SHOW_CURSOR "\033[?25h\033[?7h"
#define HIDE_CURSOR "\033[?25l\033[?7l" /* also turns off line wrapping */

static volatile sig_atomic_t cursor_hidden;

/* Exits at once, even if a call is in flight. */
static void watch_on_signal(int number)
{
	(void)number;
	const bool failed =
		cursor_hidden && write(STDOUT_FILENO, SHOW_CURSOR, strlen(SHOW_CURSOR)) < 0;
	_Exit(failed ? TR_UNAVAILABLE : TR_DONE);
}

static void watch_catch_leaving(bool terminal)
{
	struct sigaction action = {.sa_handler = watch_on_signal};
	cursor_hidden = terminal;
	sigemptyset(&action.sa_mask);
	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	sigaction(SIGHUP, &action, NULL);
}

static size_t terminal_rows(void)
{
	struct winsize size = {0};
	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 2 ? size.ws_row : 24;
}

/* Makes one call, and replaces `content` or, on failure, fills `error`. Returns false if the token
 * is rejected. */
static bool watch_look(const struct tr_options *options, struct troupe_client *client,
	const struct tr_watch *watch, struct pr_buffer *content, struct pr_buffer *error)
{
	struct rt_errinfo info = {0};
	struct troupe_answer answer;
	struct pr_buffer fresh = {0};
	error->size = 0;
	int code = troupe_client_call(client, &watch->call, &answer);
	if (tr_exit_of(code) == TR_DENIED) {
		tr_client_denied(code, answer.error);
	} else if (code != TROUPE_OK) {
		pr_buffer_printf(error, "no answer from %s: %s%s%s\n", options->url,
			troupe_code_name(code), answer.error[0] != '\0' ? ": " : "", answer.error);
	} else if (!watch_add_answer(options, watch, &answer, &fresh, &info)) {
		pr_buffer_printf(error, "%s\n", info.text);
	} else {
		pr_buffer_clear(content);
		*content = fresh;
		fresh = (struct pr_buffer){0};
	}
	pr_buffer_clear(&fresh);
	troupe_answer_free(&answer);
	return tr_exit_of(code) != TR_DENIED;
}

/* Shows one response: over the previous one on a terminal, and after it elsewhere. */
static bool watch_show(const struct tr_options *options, bool terminal,
	const struct pr_buffer *content, const struct pr_buffer *error)
{
	struct pr_buffer out = {0};
	if (terminal) {
		tr_frame_add(content, error, terminal_rows(), &out);
	} else if (error->size == 0) {
		pr_buffer_add(&out, content->data, content->size);
		pr_buffer_str(&out, options->json ? "" : "\n");
	} else {
		fprintf(stderr, "troupe: %.*s", (int)error->size, error->data);
	}
	bool good = terminal ? !out.failed &&
				       tr_terminal_control(stdout, rt_bytes_of(out.data, out.size))
			     : tr_print_text(&out);
	pr_buffer_clear(&out);
	return good;
}

static enum tr_exit show_for_ever(const struct tr_options *options, const struct tr_watch *watch)
{
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return TR_USAGE;
	}
	bool terminal = isatty(STDOUT_FILENO) == 1 && !options->json;
	struct pr_buffer content = {0}, error = {0};
	watch_catch_leaving(terminal);
	if (terminal) {
		(void)tr_terminal_control(stdout, rt_bytes_str(HIDE_CURSOR "\033[2J"));
	}
	bool admitted;
	while ((admitted = watch_look(options, client, watch, &content, &error)) &&
		watch_show(options, terminal, &content, &error)) {
		uv_sleep(1000);
	}
	if (terminal) {
		(void)tr_terminal_control(stdout, rt_bytes_str(SHOW_CURSOR));
	}
	pr_buffer_clear(&content);
	pr_buffer_clear(&error);
	troupe_client_close(client);
	return admitted ? TR_DONE /* standard output is closed */ : TR_DENIED;
}

enum tr_exit tr_watch(const struct tr_options *options, const struct tr_watch *watch)
{
	return options->watch ? show_for_ever(options, watch) : show_once(options, watch);
}
