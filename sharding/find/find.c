/* find.c - validates a search, narrows its patterns of types and ids (scopes) to the requested id
 * prefix, and runs it as a job on a reader thread. */
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "sharding/find/find_core.h"
#include "sharding/find/word_match.h"

#define HITS_USUAL 20u

/* ---- payloads ---- */
static bool find_check(struct ac_call *call, const Troupe__Find__Search *search)
{
	const uint32_t bad = TROUPE__CODE__CODE_BAD_REQUEST;
	struct rt_errinfo info = {0};
	struct sh_words *words = NULL;
	bool lists = sh_find_is_list(call) && search->text[0] == '\0';
	uint32_t most = lists ? SH_FIND_LIST_HITS : SH_FIND_HITS;
	if (search->limit > most) {
		ac_call_fail(call, bad, "field limit: is %u, but must be at most %u", search->limit,
			most);
	} else if (search->id[0] != '\0' && !ac_id_is_good(rt_bytes_str(search->id))) {
		ac_call_fail(call, bad, AC_ID_NEEDS, PR_ID_MAX);
	} else if (search->text[0] != '\0' && sh_words_new(search->text, &words, &info) != RT_OK) {
		ac_call_fail(call, bad, "field text: %s", info.text);
	} else if (search->text[0] == '\0' && search->after[0] != '\0' &&
		   (strchr(search->after, '/') == NULL ||
			   !ac_id_is_good(rt_bytes_str(strchr(search->after, '/') + 1)))) {
		ac_call_fail(call, bad,
			"field after: expected the `next` value from the previous page of this "
			"search");
	} else {
		sh_words_free(words);
		return true;
	}
	return false;
}

Troupe__Find__Search *sh_find_read(struct ac_call *call)
{
	Troupe__Find__Search *search =
		pr_validate_unpack(&troupe__find__search__descriptor, NULL, call->in.payload);
	if (search == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field payload: is not a valid Search message");
		return NULL;
	}
	if (!find_check(call, search)) {
		troupe__find__search__free_unpacked(search, NULL);
		return NULL;
	}
	search->limit = search->limit == 0 ? HITS_USUAL : search->limit;
	return search;
}

int sh_find_compare(const Troupe__Find__Hit *a, const Troupe__Find__Hit *b)
{
	int order = strcmp(a->id, b->id);
	return order != 0 ? order : strcmp(a->type, b->type);
}

Troupe__Find__Hit *sh_find_hit_new(const struct rt_bytes texts[4])
{
	size_t size = texts[0].size + texts[1].size + texts[2].size + texts[3].size + 4;
	Troupe__Find__Hit *hit = RT_MUST(calloc(1, sizeof(*hit) + size));
	troupe__find__hit__init(hit);
	char **fields[] = {&hit->type, &hit->id, &hit->event, &hit->excerpt};
	char *at = (char *)(hit + 1);
	for (size_t i = 0; i < 4; i++) {
		*fields[i] = at;
		at = (char *)rt_bytes_put(at, texts[i]) + 1;
	}
	return hit;
}

/* ---- scopes ---- */
static void find_read_scopes(struct sh_find_job *finding)
{
	const Troupe__Find__Search *search = finding->search;
	const struct ac_pattern asked = {rt_bytes_str(search->id), true};
	finding->scopes = RT_MUST(calloc(search->n_scopes + 1, sizeof(*finding->scopes)));
	for (size_t i = 0; i < search->n_scopes; i++) {
		const char *text = search->scopes[i];
		const char *slash = strchr(text, '/');
		if (slash == NULL) {
			continue;
		}
		struct sh_find_scope scope = {
			ac_pattern_of(rt_bytes_of(text, (size_t)(slash - text))),
			ac_pattern_of(rt_bytes_str(slash + 1))};
		if (scope.id.open && ac_pattern_covers(&scope.id, asked.text)) {
			scope.id = asked;
		}
		if (ac_pattern_covers(&asked, scope.id.text) && scope.id.text.size <= PR_ID_MAX) {
			finding->scopes[finding->scope_count++] = scope;
		}
	}
}

bool sh_find_covers(const struct sh_find_job *finding, struct rt_bytes type, struct rt_bytes id)
{
	for (size_t i = 0; i < finding->scope_count; i++) {
		const struct sh_find_scope *scope = &finding->scopes[i];
		if (ac_pattern_covers(&scope->id, id) && ac_pattern_covers(&scope->type, type)) {
			return type.size > 0 && !ac_type_is_internal(type);
		}
	}
	return false;
}

/* ---- the job ---- */
static void find_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_find_job *finding = (struct sh_find_job *)job;
	if (finding->scope_count > 0) {
		finding->err = finding->search->text[0] == '\0' ? sh_find_ids(finding, store)
								: sh_find_text(finding, store);
	}
}

static void find_done(struct ps_job *job)
{
	struct sh_find_job *finding = (struct sh_find_job *)job;
	if (finding->err == RT_OK) {
		ac_call_reply(finding->call, &finding->found.base);
	} else {
		ac_call_fail(finding->call, TROUPE__CODE__CODE_UNAVAILABLE, "%s",
			rt_errinfo_text(&finding->info, finding->err));
	}
	for (size_t i = 0; i < finding->found.n_hits; i++) {
		free(finding->hits[i]);
	}
	troupe__find__search__free_unpacked(finding->search, NULL);
	free(finding->scopes);
	finding->done(finding->host, finding->call);
	free(finding);
}

void sh_find_shard(struct ac_host *host, uint64_t committed, struct ac_call *call,
	void (*done)(struct ac_host *host, struct ac_call *call))
{
	Troupe__Find__Search *search = sh_find_read(call);
	if (search == NULL) {
		done(host, call);
		return;
	}
	struct sh_find_job *finding = RT_MUST(malloc(sizeof(*finding)));
	*finding = (struct sh_find_job){
		.job = {.work = find_work, .done = find_done, .low_priority = true},
		.host = host,
		.call = call,
		.done = done,
		.registry = host->codec.registry,
		.shard = call->shard,
		.committed = committed,
		.search = search,
		.found = TROUPE__FIND__FOUND__INIT};
	finding->found.hits = finding->hits;
	find_read_scopes(finding);
	ac_host_read_or_fail(host, &finding->job, &finding->err);
}
