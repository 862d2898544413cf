#include "tests/support/readbed.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.h"

#define WAIT_NS UINT64_C(30000000000)
#define LOOK_NS UINT64_C(10000000) /* not every change of a status moves the view */

static const struct troupe_aggregate *const aggregates[] = {&account_aggregate, NULL};

static void listen_for_calls(struct readbed *bed)
{
	const char *urls[] = {bed->feed_url};
	const struct td_rpc_server_options options = {
		.urls = urls, .url_count = 1, .node = bed->node.node};
	assert_err(td_rpc_server_open(&options, &bed->listener, &bed->info), RT_OK);
	td_rpc_server_use_threads(bed->listener, sh_node_threads(bed->node.node));
}

static void stop_listening(struct readbed *bed)
{
	td_rpc_server_stop(bed->listener);
	sh_node_drain(bed->node.node);
	td_rpc_server_close(bed->listener);
}

void readbed_begin_anew(struct readbed *bed)
{
	char command[192];
	stop_listening(bed);
	t_node_close(&bed->node);
	snprintf(command, sizeof(command),
		"find '%s' -mindepth 1 -maxdepth 1 ! -name views -exec rm -r {} +", bed->node.dir);
	assert_int_equal(system(command), 0);
	t_node_reopen(&bed->node);
	listen_for_calls(bed);
}

void readbed_open(struct readbed *bed, const struct troupe_projection *const *projections)
{
	*bed = (struct readbed){0};
	uv_mutex_init(&bed->lock);
	uv_cond_init(&bed->moved);
	t_node_open(&bed->node, aggregates, &(struct sh_node_options){.shard_count = 4});
	snprintf(bed->views, sizeof(bed->views), "%s/views", bed->node.dir);
	snprintf(bed->view_url, sizeof(bed->view_url), "sqlite:%s", bed->views);
	snprintf(bed->feed_url, sizeof(bed->feed_url), "ipc://%s/rpc", bed->node.dir);
	listen_for_calls(bed);
	bed->client =
		troupe_client_open(&(struct troupe_client_options){.url = bed->feed_url}, NULL, 0);
	assert_non_null(bed->client);
	bed->registry = ac_registry_new();
	assert_err(ac_registry_add(bed->registry, &account_aggregate, &bed->info), RT_OK);
	for (; *projections != NULL; projections++) {
		rt_err err = ac_registry_add_projection(bed->registry, *projections, &bed->info);
		if (err != RT_OK) {
			print_error("%s\n", bed->info.text);
		}
		assert_err(err, RT_OK);
	}
}

static void moved(void *arg)
{
	struct readbed *bed = arg;
	uv_cond_signal(&bed->moved);
}

void readbed_start(struct readbed *bed, const char *const *names)
{
	const struct ac_projections_options options = {.registry = bed->registry,
		.view_url = bed->view_url,
		.feed_url = bed->feed_url,
		.instance = "one",
		.names = names,
		.moved = moved,
		.arg = bed};
	rt_err err = ac_projections_open(&options, &bed->projections, &bed->info);
	if (err != RT_OK) {
		print_error("%s\n", bed->info.text);
	}
	assert_err(err, RT_OK);
}

struct ac_projections *readbed_instance(struct readbed *bed, const char *name)
{
	const struct ac_projections_options options = {.registry = bed->registry,
		.view_url = bed->view_url,
		.feed_url = bed->feed_url,
		.instance = name};
	struct ac_projections *projections = NULL;
	assert_err(ac_projections_open(&options, &projections, &bed->info), RT_OK);
	return projections;
}

void readbed_stop(struct readbed *bed)
{
	ac_projections_close(bed->projections);
	bed->projections = NULL;
}

void readbed_done(struct readbed *bed)
{
	readbed_stop(bed);
	troupe_client_close(bed->client);
	stop_listening(bed);
	ac_registry_free(bed->registry);
	t_node_remove(&bed->node);
	pr_buffer_clear(&bed->text);
	uv_cond_destroy(&bed->moved);
	uv_mutex_destroy(&bed->lock);
}

void readbed_do(struct readbed *bed, const char *id, const char *name, const char *json)
{
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = "account",
		.id = id,
		.name = name,
		.payload = json,
		.payload_size = strlen(json),
		.json = true,
		.expected = -1};
	struct troupe_answer answer;
	if (troupe_client_call(bed->client, &call, &answer) != TROUPE_OK) {
		print_error("%s %s: %s\n", id, name, answer.error);
	}
	assert_int_equal(answer.code, TROUPE_OK);
	snprintf(bed->position, sizeof(bed->position), "%u:%llu", answer.shard,
		(unsigned long long)answer.offset);
	troupe_answer_free(&answer);
}

struct many {
	_Atomic uint32_t left, failed;
	uv_sem_t done;
};

static void one_done(void *arg, const struct troupe_answer *answer)
{
	struct many *many = arg;
	if (answer->code != TROUPE_OK && answer->code != TROUPE_REFUSED) {
		atomic_fetch_add(&many->failed, 1);
	}
	if (atomic_fetch_sub(&many->left, 1) == 1) {
		uv_sem_post(&many->done);
	}
}

/* Opens is refused when the account is open already. */
static void submit(
	struct readbed *bed, struct many *many, const char *id, const char *name, const char *json)
{
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = "account",
		.id = id,
		.name = name,
		.payload = json,
		.payload_size = strlen(json),
		.json = true,
		.expected = -1,
		.timeout_ms = 60000};
	assert_int_equal(troupe_client_submit(bed->client, &call, one_done, many), TROUPE_OK);
}

static void wait_all(struct many *many)
{
	one_done(many, &(struct troupe_answer){.code = TROUPE_OK}); /* the one of our own */
	uv_sem_wait(&many->done);
	assert_int_equal(atomic_load(&many->failed), 0);
}

void readbed_deposit_many(struct readbed *bed, uint32_t count, uint32_t accounts, int64_t amount)
{
	struct many many = {.left = 1};
	char id[16];
	char json[64];
	uv_sem_init(&many.done, 0);
	for (uint32_t i = 0; i < accounts; i++) {
		snprintf(id, sizeof(id), "p%u", i);
		atomic_fetch_add(&many.left, 1);
		submit(bed, &many, id, "Open", "{}");
	}
	wait_all(&many);
	snprintf(json, sizeof(json), "{\"amount\":%lld}", (long long)amount);
	atomic_store(&many.left, 1);
	for (uint32_t i = 0; i < count; i++) {
		snprintf(id, sizeof(id), "p%u", i % accounts);
		atomic_fetch_add(&many.left, 1);
		submit(bed, &many, id, "Deposit", json);
	}
	wait_all(&many);
	uv_sem_destroy(&many.done);
}

void readbed_at_end(struct readbed *bed, char *out, size_t size)
{
	static const uint8_t end[] = {0x0a, 3, 'e', 'n', 'd'}; /* ReadFeed{position "end"} */
	const struct troupe_call call = {
		.kind = TROUPE_FEED, .payload = end, .payload_size = sizeof(end), .expected = -1};
	struct troupe_answer answer;
	struct pr_page page;
	assert_int_equal(troupe_client_call(bed->client, &call, &answer), TROUPE_OK);
	assert_true(pr_page_read(rt_bytes_of(answer.payload, answer.payload_size), &page));
	snprintf(out, size, "%.*s", (int)page.position.size, (const char *)page.position.data);
	troupe_answer_free(&answer);
}

static rt_err ended(struct readbed *bed, rt_err err)
{
	pr_buffer_add(&bed->text, "", 1);
	if (err != RT_OK) {
		bed->text.size = 0;
		pr_buffer_str(&bed->text, bed->info.text);
		pr_buffer_add(&bed->text, "", 1);
	}
	return err;
}

rt_err readbed_call(struct readbed *bed, const char *verb, const char *projection, const char *json)
{
	char args[512];
	snprintf(args, sizeof(args), "{\"projection\":\"%s\"%s%s}", projection,
		json != NULL ? "," : "", json != NULL ? json : "");
	bed->text.size = 0;
	bed->info.text[0] = '\0';
	return ended(bed, ac_projections_call(bed->projections, verb, rt_bytes_str(args),
				  &bed->text, &bed->info));
}

rt_err readbed_query(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info)
{
	const uint64_t until = uv_hrtime() + question->timeout_ms * UINT64_C(1000000);
	rt_err err;
	while ((err = ac_projections_reached(projections, projection, question, info)) ==
		RT_E_AGAIN) {
		if (uv_hrtime() >= until) {
			return RT_E_TIMEOUT;
		}
		uv_sleep(1);
	}
	return err == RT_OK ? ac_projections_query(projections, projection, question, out, info)
			    : err;
}

rt_err readbed_ask(struct readbed *bed, const char *projection, const char *query, const char *json,
	const char *position)
{
	const struct ac_projection_query question = {.query = query,
		.parameters = rt_bytes_str(json),
		.position = position,
		.timeout_ms = 20000};
	bed->text.size = 0;
	bed->info.text[0] = '\0';
	return ended(bed,
		readbed_query(bed->projections, projection, &question, &bed->text, &bed->info));
}

int64_t readbed_number(const struct readbed *bed, const char *name)
{
	char wanted[64];
	snprintf(wanted, sizeof(wanted), "\"%s\":", name);
	const char *at = strstr(bed->text.data, wanted);
	if (at == NULL) {
		print_error("no %s in %s\n", name, bed->text.data);
	}
	assert_non_null(at);
	return strtoll(at + strlen(wanted), NULL, 10);
}

void readbed_wait_status(struct readbed *bed, const char *projection, const char *text)
{
	uint64_t until = uv_hrtime() + WAIT_NS;
	do {
		assert_err(readbed_call(bed, "status", projection, NULL), RT_OK);
		if (strstr(bed->text.data, text) != NULL) {
			return;
		}
		uv_mutex_lock(&bed->lock);
		uv_cond_timedwait(&bed->moved, &bed->lock, LOOK_NS);
		uv_mutex_unlock(&bed->lock);
	} while (uv_hrtime() < until);
	print_error("never %s, but %s\n", text, bed->text.data);
	fail();
}
