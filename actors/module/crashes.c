/* crashes.c - keeps, encodes and merges the list of crash notes, and looks up quarantined keys. */
#include "actors/module/crashes.h"

#include <pthread.h>
#include <string.h>

#include "runtime/base/build_id.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define WORD     8u
#define TEXT_AT  (7u * WORD)
#define SUSPECTS 4096u

_Static_assert(TEXT_AT + RT_CRASH_TEXT == AC_CRASH_BYTES, "the size of a note is stored and sent");

_Atomic bool ac_crashes_any_quarantined;
/* indexed by a crash key's hash; false means not quarantined, so most lookups skip the lock */
static _Atomic bool suspects[SUSPECTS];
static pthread_mutex_t crashes_lock = PTHREAD_MUTEX_INITIALIZER;
static struct ac_crash crashes[AC_CRASHES_MAX]; /* the newest first */
static uint32_t crash_count;

void ac_crash_encode(const struct ac_crash *crash, uint8_t out[AC_CRASH_BYTES])
{
	const uint64_t words[] = {crash->time_ms, crash->instance, crash->build, crash->keys[0],
		crash->keys[1], crash->command};
	uint8_t *at = out + WORD;
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		at = rt_put_le(at, words[i], WORD);
	}
	memcpy(at, crash->text, RT_CRASH_TEXT);
	rt_put_le(out, rt_hash(out + WORD, AC_CRASH_BYTES - WORD), WORD);
}

static bool crash_decode(const uint8_t *note, struct ac_crash *out)
{
	uint64_t *const words[] = {&out->time_ms, &out->instance, &out->build, &out->keys[0],
		&out->keys[1], &out->command};
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		*words[i] = rt_get_le(note + (i + 1) * WORD, WORD);
	}
	memcpy(out->text, note + TEXT_AT, RT_CRASH_TEXT);
	return out->text[RT_CRASH_TEXT - 1] == '\0' &&
	       rt_get_le(note, WORD) == rt_hash(note + WORD, AC_CRASH_BYTES - WORD);
}

/* Returns the newest crash note for `key`, the hash of the work that was blamed, if that work is
 * quarantined: at least two notes have the key, and one of them also has `command` unless that is
 * 0. Returns NULL otherwise. */
static const struct ac_crash *crashes_find(uint64_t key, uint64_t command)
{
	const struct ac_crash *newest = NULL;
	uint32_t count = 0;
	bool named = command == 0;
	for (const struct ac_crash *at = crashes; key != 0 && at < crashes + crash_count; at++) {
		bool wide =
			at->keys[1] == key && (newest == NULL || newest->keys[0] != at->keys[0]);
		if ((at->keys[0] == key || wide) && rt_build_id_file_name(at->build) != NULL) {
			newest = count++ == 0 ? at : newest;
			named = named || at->command == command;
		}
	}
	return count >= 2 && named ? newest : NULL;
}

static void crash_explain(const struct ac_crash *crash, struct rt_errinfo *why)
{
	(void)rt_errinfo_set(why, RT_E_INVAL,
		"a defect has ended a node twice: %.320s. That work is quarantined until the nodes "
		"are restarted with a fixed build of %s",
		crash->text, rt_build_id_file_name(crash->build));
}

static bool crash_is_newer(const struct ac_crash *one, const struct ac_crash *other)
{
	return one->time_ms != other->time_ms ? one->time_ms > other->time_ms
					      : one->instance > other->instance;
}

/* Inserts a crash into the list, which is sorted newest first. Returns false if the crash is
 * already listed, or if the list is full of newer crashes. */
static bool crashes_insert(const struct ac_crash *crash)
{
	uint32_t at = 0;
	while (at < crash_count && crash_is_newer(&crashes[at], crash)) {
		at++;
	}
	if (at == AC_CRASHES_MAX || (at < crash_count && !crash_is_newer(crash, &crashes[at]))) {
		return false;
	}
	crash_count += crash_count < AC_CRASHES_MAX;
	memmove(crashes + at + 1, crashes + at, (crash_count - 1 - at) * sizeof(*crash));
	crashes[at] = *crash;
	return true;
}

static bool crashes_take(const struct ac_crash *crash)
{
	struct rt_errinfo why = {0};
	pthread_mutex_lock(&crashes_lock);
	bool news = crashes_insert(crash);
	for (size_t i = 0; news && i < 2; i++) {
		const struct ac_crash *barring = crashes_find(crash->keys[i], 0);
		if (barring != NULL) {
			suspects[crash->keys[i] % SUSPECTS] = true;
			ac_crashes_any_quarantined = true;
			crash_explain(barring, &why);
		}
	}
	pthread_mutex_unlock(&crashes_lock);
	if (why.text[0] != '\0') {
		rt_log(RT_LOG_ERROR, "crash", "%s", why.text);
	}
	return news;
}

bool ac_crashes_merge(struct rt_bytes notes)
{
	bool news = false;
	for (size_t at = 0; at + AC_CRASH_BYTES <= notes.size; at += AC_CRASH_BYTES) {
		struct ac_crash crash;
		if (crash_decode(notes.data + at, &crash) && crashes_take(&crash)) {
			news = true;
		}
	}
	return news;
}

size_t ac_crashes_encode(uint8_t out[AC_CRASHES_MAX * AC_CRASH_BYTES])
{
	size_t size = 0;
	pthread_mutex_lock(&crashes_lock);
	for (uint32_t i = 0; i < crash_count; i++, size += AC_CRASH_BYTES) {
		ac_crash_encode(&crashes[i], out + size);
	}
	pthread_mutex_unlock(&crashes_lock);
	return size;
}

bool ac_crashes_is_quarantined(uint64_t key, uint64_t command, struct rt_errinfo *why)
{
	if (key == 0 || !suspects[key % SUSPECTS]) {
		return false;
	}
	pthread_mutex_lock(&crashes_lock);
	const struct ac_crash *barring = crashes_find(key, command);
	if (barring != NULL) {
		crash_explain(barring, why);
	}
	pthread_mutex_unlock(&crashes_lock);
	return barring != NULL;
}

void ac_crashes_add_alerts(struct pr_buffer *list)
{
	pthread_mutex_lock(&crashes_lock);
	for (const struct ac_crash *at = crashes; at < crashes + crash_count; at++) {
		if (crashes_find(at->keys[0], 0) == at || crashes_find(at->keys[1], 0) == at) {
			struct rt_errinfo why = {0};
			crash_explain(at, &why);
			pr_buffer_str(list, list->size == 0 ? "" : ",");
			pr_buffer_json_string(list, rt_bytes_str(why.text));
		}
	}
	pthread_mutex_unlock(&crashes_lock);
}
