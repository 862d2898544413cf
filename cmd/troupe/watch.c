/* watch.c - shows the response to a call, and repeats a command every second. */
#include "cmd/troupe/watch.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cmd/troupe/frame.h"
#include "cmd/troupe/table.h"
#include "runtime/base/assert.h"

#define EVERY_MS 1000

enum tr_exit tr_show(
	const struct tr_options *options, const struct troupe_call *call, tr_show_add *add)
{
	struct rt_errinfo info = {0};
	struct troupe_answer answer;
	struct pr_buffer text = {0};
	enum tr_exit code = tr_client_call_once(options, call, &answer);
	if (code == TR_DONE && options->json) {
		tr_print_payload(&answer);
	} else if (code == TR_DONE && add(options, tr_payload(&answer), &text, &info) != RT_OK) {
		code = TR_FAIL(TR_UNAVAILABLE, "%s", info.text);
	} else if (code == TR_DONE) {
		tr_print_text(&text);
	} else if (code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	}
	pr_buffer_clear(&text);
	troupe_answer_free(&answer);
	return code;
}

/* ---- --watch ---- */

/* Each frame hides the cursor and shows it again, so the terminal is in its usual state if the
 * process is suspended or killed between frames. */
#define SHOW_CURSOR "\033[?25h\033[?7h"
#define HIDE_CURSOR "\033[?25l\033[?7l" /* also turns off line wrapping */

static volatile sig_atomic_t draws_frames;

/* Exits at once, even if a call is in flight or a frame is half written. */
static void watch_on_signal(int number)
{
	(void)number;
	const bool failed =
		draws_frames && write(STDOUT_FILENO, SHOW_CURSOR, strlen(SHOW_CURSOR)) < 0;
	_Exit(failed ? TR_UNAVAILABLE : TR_DONE);
}

static void watch_catch_leaving(bool terminal)
{
	struct sigaction action = {.sa_handler = watch_on_signal};
	draws_frames = terminal;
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

/* A stream of the C library, whose output is being collected in memory. */
struct capture {
	FILE **stream, *original, *memory;
	struct pr_buffer text;
};

static void capture_begin(struct capture *capture, FILE **stream)
{
	*capture = (struct capture){.stream = stream, .original = *stream};
	capture->memory = RT_MUST(open_memstream(&capture->text.data, &capture->text.size));
	*stream = tr_terminal_open(capture->memory);
}

static struct pr_buffer capture_end(struct capture *capture)
{
	(void)fclose(*capture->stream);
	(void)fclose(capture->memory);
	*capture->stream = capture->original;
	return capture->text;
}

/* Runs the command and redraws the screen. `content` holds the last output. */
static enum tr_exit watch_draw(const struct tr_options *options, struct pr_buffer *content)
{
	struct capture out, err;
	struct pr_buffer frame = {0}, notices = {0};
	capture_begin(&out, &stdout);
	capture_begin(&err, &stderr);
	const enum tr_exit code = options->command->run(options);
	struct pr_buffer fresh = capture_end(&out), error = capture_end(&err);
	const bool replaces = code == TR_DONE || fresh.size > 0;
	pr_buffer_clear(replaces ? content : &fresh);
	*content = replaces ? fresh : *content;
	tr_table_add_lines(&notices, &error, TR_PLAIN);
	pr_buffer_str(&frame, HIDE_CURSOR);
	tr_frame_add(content, &notices, terminal_rows(), tr_terminal_columns(), &frame);
	pr_buffer_str(&frame, SHOW_CURSOR);
	(void)tr_terminal_control(stdout, rt_bytes_of(frame.data, frame.size));
	pr_buffer_clear(&frame);
	pr_buffer_clear(&notices);
	pr_buffer_clear(&error);
	return code;
}

/* Returns true for the commands that keep watching after the node has rejected their first call, as
 * they did in 0.18.0. A script may start such a command before the projection that it names
 * exists. */
static bool watch_outlasts_rejection(const char *name)
{
	return strcmp(name, "cluster status") == 0 || strcmp(name, "process list") == 0 ||
	       strcmp(name, "projection list") == 0 || strcmp(name, "projection status") == 0;
}

enum tr_exit tr_watch(const struct tr_options *options)
{
	const bool draws = tr_terminal_is_smart() && !options->json;
	struct pr_buffer content = {0};
	/* With `events` left 0, poll reports only that the reader of stdout has gone. */
	struct pollfd output = {.fd = STDOUT_FILENO};
	enum tr_exit code;
	bool ends, first = true;
	watch_catch_leaving(draws);
	if (draws) {
		(void)tr_terminal_control(stdout, rt_bytes_str("\033[2J"));
	}
	do {
		code = draws ? watch_draw(options, &content) : options->command->run(options);
		if (!draws && !options->json && code == TR_DONE) {
			putchar('\n');
		}
		/* Only the first run can reveal wrong arguments. A later usage error may be
		 * temporary, as while a CA file is being replaced. */
		const bool waits = tr_client_failures() > 0 &&
				   watch_outlasts_rejection(options->command->name);
		ends = code == TR_DENIED || (code == TR_USAGE && first && !waits);
		first = false;
	} while (
		!ends && fflush(stdout) == 0 && !ferror(stdout) && poll(&output, 1, EVERY_MS) <= 0);
	pr_buffer_clear(&content);
	return ends ? code : TR_DONE;
}
