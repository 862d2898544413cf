/* find_text.c - scans a shard's log, newest first, for events that contain the words of a search. A
 * log can only be read forwards, so it is read in windows, each before the previous one. The
 * windows grow, so a frequent word costs little and a rare word costs few seeks. */
#include <stdlib.h>

#include "sharding/find/find_core.h"
#include "sharding/find/word_match.h"

#define WINDOW_FIRST 64u
#define WINDOW_GROWS 8u

struct scan {
	struct sh_find_job *finding;
	struct sh_words *words;
	struct ac_codec codec;
	struct sh_find_deleted deleted;
	size_t bytes; /* bytes read in all windows */
	/* the oldest time in the windows (ranges of the log) that were read completely */
	uint64_t oldest_ms;

	/* The state of the current window, the range of the log that is being scanned. The ring
	 * buffer keeps the window's last `room` hits. */
	uint64_t seen, window_ms;
	Troupe__Find__Hit *ring[SH_FIND_HITS];
	size_t hit_count, room;
	rt_err err;
};

static void text_look(struct scan *scan, uint64_t offset, const struct ps_record *record)
{
	struct rt_bytes texts[4];
	struct rt_bytes events = record->events;
	struct ps_event event;
	ac_pid_split(record->pid, &texts[0], &texts[1]);
	if (!sh_find_covers(scan->finding, texts[0], texts[1])) {
		return;
	}
	int got;
	for (uint64_t seq = record->first_seq; (got = ps_record_step(&events, &event)) == 1;
		seq++) {
		scan->codec.id = texts[1];
		if (sh_words_match(scan->words, &scan->codec, texts[0], &event, &texts[3])) {
			if (sh_find_is_deleted(&scan->deleted, record->pid)) {
				return;
			}
			Troupe__Find__Hit **hit = &scan->ring[scan->hit_count++ % scan->room];
			free(*hit);
			texts[2] = event.manifest;
			*hit = sh_find_hit_new(texts);
			(*hit)->seq = seq;
			(*hit)->time_ms = record->time_ms;
			(*hit)->offset = offset;
			return;
		}
	}
	scan->err = got < 0 ? RT_E_CORRUPT : RT_OK;
}

static bool text_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct scan *scan = arg;
	struct ps_record record;
	scan->seen++;
	scan->bytes += bytes.size;
	scan->err = ps_record_begin(bytes, &record);
	if (scan->err == RT_OK && record.kind == PS_KIND_COMMAND) {
		scan->window_ms =
			record.time_ms < scan->window_ms ? record.time_ms : scan->window_ms;
		text_look(scan, offset, &record);
	}
	if (scan->err != RT_OK) {
		scan->err = rt_errinfo_set(&scan->finding->info, scan->err,
			"offset %llu: the log record is damaged", (unsigned long long)offset);
	}
	return scan->err == RT_OK && scan->bytes < SH_FIND_BYTES;
}

/* Appends the hits of the span of records just searched to the result, newest first. If the span
 * was not read to its end (`through` is false), frees its hits instead. */
static void text_take_hits(struct scan *scan, bool through)
{
	struct sh_find_job *finding = scan->finding;
	for (size_t i = 1; i <= scan->hit_count && i <= scan->room; i++) {
		Troupe__Find__Hit **hit = &scan->ring[(scan->hit_count - i) % scan->room];
		if (through) {
			finding->hits[finding->found.n_hits++] = *hit;
		} else {
			free(*hit);
		}
		*hit = NULL;
	}
}

/* Searches the `count` records that end at found.left, the newest offset not searched yet. Moves
 * found.left back past them if all were read. */
static rt_err text_window(struct scan *scan, struct ps_store *store, uint64_t count)
{
	struct sh_find_job *finding = scan->finding;
	Troupe__Find__Found *found = &finding->found;
	const struct ps_span span = {
		finding->shard, found->left - count + 1, found->left, count * 128, PS_GAPS_EVERY};
	scan->seen = scan->hit_count = 0;
	scan->window_ms = scan->oldest_ms;
	scan->room = finding->search->limit - found->n_hits;
	rt_err err = ps_store_read_span(store, &span, text_visit, scan, &finding->info);
	err = err == RT_OK ? scan->err : err;
	bool through = err == RT_OK && scan->seen == count;
	text_take_hits(scan, through);
	if (through) {
		found->left -= count;
		scan->oldest_ms = scan->window_ms;
	} else if (err == RT_OK && scan->bytes < SH_FIND_BYTES) {
		err = rt_errinfo_set(&finding->info, RT_E_UNAVAILABLE,
			"the shard moved to another node during the search");
	}
	return err;
}

static rt_err text_windows(struct scan *scan, struct ps_store *store, uint64_t looks)
{
	Troupe__Find__Found *found = &scan->finding->found;
	uint64_t upto = found->left;
	uint64_t end = upto > looks ? upto - looks : 0;
	uint64_t count = WINDOW_FIRST;
	while (found->left > end && found->n_hits < scan->finding->search->limit) {
		count = count < found->left - end ? count : found->left - end;
		RT_TRY(text_window(scan, store, count));
		if (found->left == upto) {
			/* The window's records were too large to finish. Retry with fewer records,
			 * or the search would never advance. */
			count = scan->seen / 2 + (scan->seen < 2);
			scan->bytes = 0;
			continue;
		}
		/* Size the next range of records to use about half of the bytes still allowed. */
		uint64_t spare = scan->bytes < SH_FIND_BYTES ? SH_FIND_BYTES - scan->bytes : 0;
		uint64_t fit = spare * (upto - found->left) / (scan->bytes + 1) / 2;
		count = count * WINDOW_GROWS < fit ? count * WINDOW_GROWS : fit;
		end = count == 0 ? found->left : end;
	}
	return RT_OK;
}

rt_err sh_find_text(struct sh_find_job *finding, struct ps_store *store)
{
	const Troupe__Find__Search *search = finding->search;
	Troupe__Find__Found *found = &finding->found;
	struct scan scan = {.finding = finding, .oldest_ms = UINT64_MAX};
	uint64_t upto = search->upto < finding->committed ? search->upto : finding->committed;
	RT_TRY(sh_words_new(search->text, &scan.words, &finding->info));
	ac_codec_init(&scan.codec, finding->registry);
	found->left = upto;
	rt_err err = sh_find_deleted_open(&scan.deleted, finding, store);
	if (err == RT_OK) {
		err = text_windows(&scan, store,
			search->looks < SH_FIND_LOOKS ? search->looks : SH_FIND_LOOKS);
	}
	err = sh_find_deleted_close(&scan.deleted, err);
	ac_codec_done(&scan.codec);
	sh_words_free(scan.words);
	found->back_to_ms = scan.oldest_ms;
	if (found->n_hits == search->limit) {
		/* The page is full, so older hits may have been dropped. The search goes backwards,
		 * so its next step resumes at the offset below the last hit that is returned. */
		found->left = finding->hits[found->n_hits - 1]->offset - 1;
		found->back_to_ms = UINT64_MAX;
		for (size_t i = 0; i < found->n_hits; i++) {
			uint64_t time_ms = finding->hits[i]->time_ms;
			found->back_to_ms =
				time_ms < found->back_to_ms ? time_ms : found->back_to_ms;
		}
	}
	found->looked = upto - found->left;
	return err;
}
