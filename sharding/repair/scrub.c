/* scrub.c - the scrub's thread: when a pass is due, its pace, its progress and its status. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/prctl.h>

#include "persistence/files.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/cpu_time.h"
#include "runtime/base/log.h"
#include "sharding/repair/scrub_core.h"

#define PROGRESS_FILE  "scrub"
#define PROGRESS_BYTES (SH_SCRUB_NUMBERS * 21u + 2u * RT_ERRINFO_TEXT + 8u)
#define SAVE_MS        60000u
#define FIRST_MS       (15u * 60000u) /* no automatic pass this soon after a start */
#define RECHECK_MS     3600000u       /* delay from a pass with findings to the next */
#define GRACE_MS       86400000u      /* a pass is overdue after two periods plus this */
#define IDLE_MS        5000u
#define BUSY_NS        (500u * RT_NS_PER_MS) /* the node counts as busy so long after a write */
/* Lengths of pauses, as multiples of the time that the preceding work took. */
#define REST_BUSY      24u
#define REST_IDLE      3u /* the multiple while the node writes nothing */
#define REST_SIZES     20u
#define SIZING_MAX_NS  (2000u * RT_NS_PER_MS)
/* The scrub pauses in proportion to each step's duration. Beyond the step's CPU time, at most this
 * much counts, as disk I/O; any more is taken to be a wait for a CPU. */
#define DISK_MAX_NS    (5u * RT_NS_PER_MS)

struct sh_scrub *sh_scrub_new(struct sh_node *node)
{
	struct sh_scrub *scrub = RT_MUST(calloc(1, sizeof(*scrub)));
	rt_background_init(&scrub->thread);
	scrub->node = node;
	scrub->id = sh_node_random();
	return scrub;
}

void sh_scrub_free(struct sh_scrub *scrub)
{
	rt_background_done(&scrub->thread);
	free(scrub);
}

/* ---- the progress: a line of numbers, and a line for each text ---- */

static void scrub_load(struct sh_scrub *scrub)
{
	struct sh_scrub_progress *progress = &scrub->progress;
	char text[PROGRESS_BYTES] = "", *at = text;
	(void)ps_file_read_text(scrub->node->options.dir, PROGRESS_FILE, text, sizeof(text));
	for (size_t i = 0; i < SH_SCRUB_NUMBERS; i++) {
		progress->of[i] = strtoull(at, &at, 10) & INT64_MAX;
	}
	char *const lines[] = {progress->finding, progress->differs};
	for (size_t i = 0; i < 2 && *at == '\n'; i++) {
		const size_t size = strcspn(++at, "\n");
		snprintf(lines[i], RT_ERRINFO_TEXT, "%.*s", (int)size, at);
		at += size;
	}
	scrub->shown = *progress;
}

static void scrub_save(struct sh_scrub *scrub)
{
	const struct sh_scrub_progress *progress = &scrub->progress;
	struct rt_errinfo info = {0};
	char text[PROGRESS_BYTES];
	size_t size = 0;
	for (size_t i = 0; i < SH_SCRUB_NUMBERS; i++) {
		size += (size_t)snprintf(text + size, 22, " %" PRIu64, progress->of[i]);
	}
	snprintf(text + size, sizeof(text) - size, "\n%s\n%s\n", progress->finding,
		progress->differs);
	if (ps_file_write(scrub->node->options.dir, PROGRESS_FILE, text + 1, &info) != RT_OK) {
		rt_log(RT_LOG_WARN, "scrub", "%s", info.text);
	}
	scrub->saved_ms = rt_clock_now_ms();
}

void sh_scrub_note_finding(struct sh_scrub *scrub, const char *text)
{
	rt_log(RT_LOG_WARN, "scrub", "%s", text);
	snprintf(scrub->progress.finding, sizeof(scrub->progress.finding), "%s", text);
	scrub->progress.of[SH_SCRUB_FINDINGS]++;
	scrub->saved_ms = 0;
}

/* ---- throttling ---- */

static void scrub_begin_work(struct sh_scrub *scrub)
{
	scrub->resumed_ns = rt_clock_now_ns();
	scrub->resumed_cpu_ns = rt_cpu_time_ns();
}

bool sh_scrub_pace(struct sh_scrub *scrub)
{
	uint64_t records = 0, now_ns = rt_clock_now_ns();
	for (uint32_t shard = 0; shard < scrub->node->shard_count; shard++) {
		records += ps_store_last_offset(scrub->node->store, shard);
	}
	scrub->busy_ns = records != scrub->records ? now_ns + BUSY_NS : scrub->busy_ns;
	scrub->records = records;
	const uint64_t took_ns = now_ns - scrub->resumed_ns;
	const uint64_t most_ns = rt_cpu_time_ns() - scrub->resumed_cpu_ns + DISK_MAX_NS;
	const uint64_t rest_ns = (took_ns < most_ns ? took_ns : most_ns) *
				 (now_ns < scrub->busy_ns ? REST_BUSY : REST_IDLE);
	const bool goes_on = rt_background_sleep(&scrub->thread, (int64_t)rest_ns);
	scrub_begin_work(scrub);
	return goes_on;
}

bool sh_scrub_is_whole(struct sh_scrub *scrub)
{
	const uint64_t began_ns = rt_clock_now_ns();
	if (began_ns >= scrub->sized_ns + REST_SIZES * scrub->sizing_ns) {
		scrub->is_whole = ps_scrub_check_sizes(scrub->node->store);
		scrub->sized_ns = rt_clock_now_ns();
		const uint64_t took_ns = scrub->sized_ns - began_ns;
		scrub->sizing_ns = took_ns < SIZING_MAX_NS ? took_ns : SIZING_MAX_NS;
	}
	return scrub->is_whole;
}

bool sh_scrub_yield(struct sh_scrub *scrub, uint32_t wait_ms)
{
	if (scrub->progress.of[SH_SCRUB_IS_RUNNING] &&
		(scrub->saved_ms == 0 || rt_clock_now_ms() >= scrub->saved_ms + SAVE_MS)) {
		scrub_save(scrub);
	}
	(void)sh_scrub_pace(scrub);
	uv_mutex_lock(&scrub->thread.lock);
	scrub->shown = scrub->progress;
	if (wait_ms > 0 && !scrub->has_news && !scrub->thread.stopping && !scrub->is_asked) {
		(void)uv_cond_timedwait(
			&scrub->thread.wake, &scrub->thread.lock, wait_ms * RT_NS_PER_MS);
	}
	scrub->has_news = false;
	const bool is_stopping = scrub->thread.stopping, is_asked = scrub->is_asked;
	uv_mutex_unlock(&scrub->thread.lock);
	scrub_begin_work(scrub);
	if (!is_stopping && scrub->resumed_ns >= scrub->sized_ns + IDLE_MS * RT_NS_PER_MS) {
		(void)sh_scrub_is_whole(scrub);
	}
	sh_scrub_serve(scrub);
	return !is_stopping && !is_asked;
}

/* ---- a pass ---- */

static bool scrub_rest(void *scrub)
{
	return sh_scrub_yield(scrub, 0);
}

static void scrub_note_result(struct sh_scrub *scrub, rt_err err, const struct rt_errinfo *info)
{
	if (err == RT_E_CORRUPT) {
		sh_scrub_note_finding(scrub, info->text);
	} else if (err != RT_OK && err != RT_E_CLOSED) {
		rt_log(RT_LOG_WARN, "scrub", "a file was skipped: %s", info->text);
		scrub->progress.of[SH_SCRUB_SKIPPED]++;
	}
}

static bool scrub_read_views(struct sh_scrub *scrub)
{
	const struct sh_node_hooks *hooks = &scrub->node->options.hooks;
	uint64_t cursor = 0;
	while (hooks->scrub != NULL) {
		struct rt_errinfo info = {0};
		scrub_note_result(scrub, hooks->scrub(hooks->arg, &cursor, &info), &info);
		if (cursor == 0 || !sh_scrub_yield(scrub, 0)) {
			break;
		}
	}
	return cursor == 0;
}

/* Verifies the store's files. A pass that resumes after the node has restarted skips the table
 * files that it has verified, but reads the journal again, because a restart replaces much of the
 * journal. */
static bool scrub_read_files(struct sh_scrub *scrub)
{
	uint64_t *of = scrub->progress.of;
	const struct ps_scrub_pace pace = {scrub_rest, scrub};
	size_t count;
	struct ps_scrub_file *files = ps_scrub_list(scrub->node->store, &count);
	if (of[SH_SCRUB_LAST_TABLE] == 0) {
		of[SH_SCRUB_LAST_TABLE] = files[count - 1].number;
	}
	rt_err err = RT_OK;
	for (size_t i = 0; i < count && err != RT_E_CLOSED; i++) {
		const struct ps_scrub_file *file = &files[i];
		struct rt_errinfo info = {0};
		if (file->used == 0 && (file->number <= of[SH_SCRUB_TABLE] ||
					       file->number > of[SH_SCRUB_LAST_TABLE])) {
			continue;
		}
		of[SH_SCRUB_PERCENT] =
			(scrub->node->membership.peers != NULL ? 50 : 100) * i / count;
		err = ps_scrub_read(scrub->node->store, file, &pace, &info);
		scrub_note_result(scrub, err, &info);
		if (err != RT_E_CLOSED && file->used == 0) {
			of[SH_SCRUB_TABLE] = file->number;
		}
	}
	free(files);
	if (err != RT_E_CLOSED) {
		struct rt_errinfo info = {0};
		err = ps_scrub_read_blobs(scrub->node->store, &pace, &info);
		scrub_note_result(scrub, err, &info);
	}
	return err != RT_E_CLOSED;
}

static void scrub_continue(struct sh_scrub *scrub)
{
	uint64_t *of = scrub->progress.of;
	const uint32_t logs = scrub->node->shard_count + 1;
	scrub->silent.count = 0;
	if (of[SH_SCRUB_SHARD] == 0 && of[SH_SCRUB_OFFSET] == 0 && !scrub_read_files(scrub)) {
		return;
	}
	for (; scrub->node->membership.peers != NULL && of[SH_SCRUB_SHARD] < logs;
		of[SH_SCRUB_SHARD]++, of[SH_SCRUB_OFFSET] = 0) {
		of[SH_SCRUB_PERCENT] = 50 + 50 * of[SH_SCRUB_SHARD] / logs;
		if (!sh_scrub_compare(scrub)) {
			return;
		}
	}
	if (!scrub_read_views(scrub)) {
		return;
	}
	of[SH_SCRUB_PASSES]++;
	of[SH_SCRUB_ENDED_MS] = rt_clock_wall_ms();
	of[SH_SCRUB_IS_RUNNING] = false;
	of[SH_SCRUB_PERCENT] = 100;
	if (!of[SH_SCRUB_HAS_DIFFERED]) {
		scrub->progress.differs[0] = '\0';
	}
	scrub_save(scrub);
	rt_log(RT_LOG_INFO, "scrub", "a pass has ended: %" PRIu64 " findings, %" PRIu64 " skipped",
		of[SH_SCRUB_FINDINGS], of[SH_SCRUB_SKIPPED]);
}

/* Returns true if a scrub pass is due. A pass that found problems is soon followed by another,
 * which confirms the repair or reports the problems again. */
static bool scrub_is_due(const struct sh_scrub *scrub)
{
	const uint64_t *of = scrub->progress.of, period_ms = scrub->node->options.scrub_every_ms;
	const uint64_t now_ms = rt_clock_wall_ms();
	const uint64_t up_ms = (rt_clock_now_ns() - scrub->node->opened_ns) / RT_NS_PER_MS;
	return period_ms > 0 && !of[SH_SCRUB_IS_RUNNING] &&
	       (up_ms >= FIRST_MS || up_ms >= period_ms) &&
	       (now_ms >= of[SH_SCRUB_BEGAN_MS] + period_ms || now_ms < of[SH_SCRUB_BEGAN_MS] ||
		       (of[SH_SCRUB_FINDINGS] > 0 && now_ms >= of[SH_SCRUB_ENDED_MS] + RECHECK_MS));
}

static void scrub_run(void *arg)
{
	struct sh_scrub *scrub = arg;
	uint64_t *of = scrub->progress.of;
	prctl(PR_SET_NAME, "sh-scrub");
	ps_scrub_enter();
	scrub_begin_work(scrub);
	scrub->sized_ns = scrub->resumed_ns;
	for (;;) {
		uv_mutex_lock(&scrub->thread.lock);
		const bool is_stopping = scrub->thread.stopping;
		if (scrub->is_asked || scrub_is_due(scrub)) {
			memset(&of[SH_SCRUB_BEGAN_MS], 0,
				(SH_SCRUB_NUMBERS - SH_SCRUB_BEGAN_MS) * sizeof(*of));
			of[SH_SCRUB_BEGAN_MS] = rt_clock_wall_ms();
			of[SH_SCRUB_IS_RUNNING] = true;
			scrub->progress.finding[0] = '\0';
			scrub->saved_ms = 0;
			scrub->is_asked = false;
		}
		scrub->shown = scrub->progress;
		uv_mutex_unlock(&scrub->thread.lock);
		if (is_stopping) {
			break;
		}
		if (of[SH_SCRUB_IS_RUNNING]) {
			scrub_continue(scrub);
		} else {
			(void)sh_scrub_yield(scrub, IDLE_MS);
		}
	}
	if (of[SH_SCRUB_IS_RUNNING]) {
		scrub_save(scrub);
	}
}

rt_err sh_scrub_start(struct sh_scrub *scrub, struct rt_errinfo *info)
{
	scrub_load(scrub);
	return rt_background_start(&scrub->thread, scrub_run, scrub)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM, "cannot start the thread of the scrub");
}

void sh_scrub_stop(struct sh_scrub *scrub)
{
	rt_background_stop(&scrub->thread);
}

/* ---- status ---- */

void sh_scrub_add_status(struct sh_scrub *scrub, struct pr_buffer *text)
{
	uv_mutex_lock(&scrub->thread.lock);
	const struct sh_scrub_progress shown = scrub->shown;
	const bool is_asked = scrub->is_asked;
	uv_mutex_unlock(&scrub->thread.lock);
	const uint64_t *of = shown.of, period_ms = scrub->node->options.scrub_every_ms;
	const uint64_t since_ms =
		of[of[SH_SCRUB_PASSES] > 0 ? SH_SCRUB_ENDED_MS : SH_SCRUB_BEGAN_MS];
	pr_json_raw(text, PR_FIELD(scrub), "{");
	pr_json_bool(text, PR_FIELD(running), is_asked || of[SH_SCRUB_IS_RUNNING]);
	pr_json_uint(text, PR_FIELD(percent), is_asked ? 0 : of[SH_SCRUB_PERCENT]);
	pr_json_uint(text, PR_FIELD(passes), of[SH_SCRUB_PASSES]);
	pr_json_uint(text, PR_FIELD(lastMs), of[SH_SCRUB_ENDED_MS]);
	pr_json_uint(text, PR_FIELD(findings), of[SH_SCRUB_FINDINGS]);
	pr_json_text(text, PR_FIELD(lastFinding), shown.finding);
	pr_json_text(text, PR_FIELD(differs), shown.differs);
	pr_json_uint(text, PR_FIELD(skipped), of[SH_SCRUB_SKIPPED]);
	pr_json_bool(text, PR_FIELD(overdue),
		period_ms > 0 && since_ms > 0 &&
			rt_clock_wall_ms() > since_ms + 2 * period_ms + GRACE_MS);
	pr_buffer_str(text, "}");
}

void sh_scrub_answer(struct sh_scrub *scrub, struct ac_call *call)
{
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "{");
	sh_scrub_add_status(scrub, &text);
	pr_buffer_str(&text, "}");
	uv_mutex_lock(&scrub->thread.lock);
	scrub->is_asked = true;
	uv_cond_signal(&scrub->thread.wake);
	uv_mutex_unlock(&scrub->thread.lock);
	sh_node_answer_json(scrub->node, call, &text);
}
