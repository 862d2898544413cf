/* What is said and what is not, look by look. tests/integration/runbook.py plays it on real nodes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/alerts/peer_rules.h"
#include "cmd/trouped/alerts/sustained_rules.h"
#include "cmd/trouped/alerts/worker_rules.h"
#include "tests/support/test.h"

#define NEVER 700u /* looks */

static struct td_alert_list found;
static struct td_sustained_rules sustained;
static struct td_worker_types types;
static struct td_peer_rules neighbours;
static struct td_alert_subject subject;

static int begin(void **state)
{
	(void)state;
	td_alert_list_clear(&found);
	td_peer_rules_done(&neighbours);
	sustained = (struct td_sustained_rules){0};
	types = (struct td_worker_types){0};
	neighbours = (struct td_peer_rules){0};
	subject = (struct td_alert_subject){.node = 1};
	return 0;
}

/* Apostrophes stand for quotes. */
static char *quoted(char *text)
{
	for (char *at = text; (at = strchr(at, '\'')) != NULL;) {
		*at = '"';
	}
	return text;
}

static void expect(enum td_alert_kind kind, const char *words)
{
	assert_int_equal(found.count, 1);
	assert_int_equal(found.items[0].kind, kind);
	if (strstr(found.items[0].text, words) == NULL) {
		fail_msg("%s", found.items[0].text);
	}
}

/* ---- one status ---- */

static void expect_told(const char *status, const char *wanted)
{
	char *in = quoted(strdup(status)), *good = quoted(strdup(wanted));
	struct pr_buffer out = {0};
	td_alerts_add_to_status(NULL, rt_bytes_str(in), &out);
	pr_buffer_add(&out, "", 1);
	assert_string_equal(out.data, good);
	pr_buffer_clear(&out);
	free(in);
	free(good);
}

static void fields_stay_as_they_are_behind_the_sentences(void **state)
{
	(void)state;
	expect_told("{'a':1.50,'b':[]}", "{'a':1.50,'b':[]}");
	expect_told("{}", "{}");
	expect_told("{'attention':['the certificate ]','The process manager \\'],'],'a':1.50}",
		"{'attention':['The process manager \\'],','the certificate "
		"]'],'troubles':[{'kind':"
		"'process_stopped','text':'The process manager "
		"\\'],'},{'kind':'certificate_ending',"
		"'text':'the certificate ]'}],'a':1.50}");
	expect_told("{'why':'Decide.','stranded':true}",
		"{'attention':['Decide.'],'troubles':[{'kind':'node_down','text':'Decide.'}],"
		"'why':'Decide.','stranded':true}");
}

/* ---- with time ---- */

static uint32_t look_at(const char *status, uint64_t busy)
{
	char *text = quoted(strdup(status));
	json_t *parsed = json_loads(text, 0, NULL);
	assert_non_null(parsed);
	td_alert_list_clear(&found);
	td_sustained_rules_check(&sustained, parsed, busy, &subject, &found);
	json_decref(parsed);
	free(text);
	return found.count;
}

/* At which look something is said. */
static uint32_t said_at(const char *status)
{
	uint32_t looks = 1;
	while (looks < NEVER && look_at(status, 0) == 0) {
		looks++;
	}
	return looks;
}

static void elections_and_starts_are_no_lost_majority(void **state)
{
	const char *none = "{'threads':[{'leaderless':0},{'leaderless':3}]}";
	const char *all = "{'threads':[{'leaderless':0}]}";
	(void)state;
	assert_int_equal(said_at(none), 30);
	assert_int_equal(look_at(all, 0), 0);
	assert_int_equal(said_at(none), 7);
	expect(TD_MAJORITY_LOST, "though all nodes can be reached");
	assert_int_equal(look_at("{}", 0), 1); /* The shard threads have not said otherwise. */
	assert_int_equal(look_at(all, 0), 0);
	strcpy(subject.cut_off, "n2");
	assert_int_equal(said_at(none), 4);
	expect(TD_MAJORITY_LOST, "since n2 cannot be reached");
}

static uint32_t sync_for(unsigned long long count, unsigned long long ms)
{
	char status[128];
	snprintf(status, sizeof(status), "{'store':{'syncs':%llu,'syncNs':%llu}}",
		sustained.syncs + count, sustained.sync_ns + count * ms * 1000000);
	return look_at(status, 0);
}

static void a_disk_is_slow_by_its_syncs_however_rare(void **state)
{
	(void)state;
	for (uint32_t i = 0; i < 20; i++) {
		assert_int_equal(sync_for(2, i % 4 == 3 ? 499 : 900), 0);
	}
	for (uint32_t i = 0; i < 4; i++) {
		assert_int_equal(sync_for(0, 0), 0);
		assert_int_equal(sync_for(1, 500), i == 3);
	}
	expect(TD_NODE_SLOW, "takes 500 ms");
	for (uint32_t i = 1; i <= 30; i++) {
		assert_int_equal(sync_for(0, 0), i < 30);
	}
	assert_int_equal(said_at("{'store':{'syncingMs':7000}}"), 4);
	assert_int_equal(sync_for(1, 1), 0);
}

static void low_redundancy_is_said_once_a_cluster_has_had_time_to_form(void **state)
{
	const char *few = "{'threads':[{'groups':{}},{'groups':{'shortOfReplicas':5}}]}";
	(void)state;
	subject.nodes = 2;
	assert_int_equal(said_at(few), 120);
	expect(TD_REDUNDANCY_LOW, "--replication 2");
	assert_int_equal(said_at("{'threads':[{'groups':{'zoneBound':1}}]}"), 120);
	expect(TD_REDUNDANCY_LOW, "one zone");
	strcpy(subject.cut_off, "n2");
	assert_int_equal(said_at(few), NEVER);
}

static void bursts_are_no_overload(void **state)
{
	uint64_t busy = 0;
	(void)state;
	for (uint32_t i = 0; i < 20; i++) {
		assert_int_equal(look_at("{}", busy += i % 4 == 3 ? 0 : 1000), 0);
	}
	for (uint32_t i = 0; i < 4; i++) {
		assert_int_equal(look_at("{}", busy += 7), i == 3);
	}
	expect(TD_OVERLOADED, "7 in a second");
	for (uint32_t i = 1; i <= 3; i++) {
		assert_int_equal(look_at("{}", busy), i < 3);
	}
}

static void memory_is_short_near_its_limit(void **state)
{
	(void)state;
	assert_int_equal(said_at("{'memory':{'residentBytes':9437184,'limitBytes':0}}"), NEVER);
	assert_int_equal(
		said_at("{'memory':{'residentBytes':9437184,'limitBytes':10485760}}"), NEVER);
	assert_int_equal(said_at("{'memory':{'residentBytes':9437185,'limitBytes':10485760}}"), 5);
	expect(TD_OVERLOADED, "holds 9 MiB");
}

static void a_view_stands_still_only_if_it_has_work_and_could_do_it(void **state)
{
	const struct {
		const char *view;
		uint32_t looks;
	} cases[] = {{"'running','lagEvents':0", NEVER}, {"'running','lagEvents':5", 6},
		{"'running','lagEvents':5,'heldShards':1", NEVER},
		{"'waiting for the database'", 6}, {"'waiting for the feed'", 6},
		{"'paused','lagEvents':0", NEVER}, {"'paused','lagEvents':1", 600},
		{"'another history','rebuilding':true", NEVER}, {"'another history'", 6}};
	char status[200];
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin(state);
		snprintf(status, sizeof(status), "{'projections':[{'state':%s}]}", cases[i].view);
		assert_int_equal(said_at(status), cases[i].looks);
	}
	for (uint32_t i = 0; i < 20; i++) {
		snprintf(status, sizeof(status),
			"{'projections':[{'state':'running','lagEvents':9,'offsets':%u}]}", i / 5);
		assert_int_equal(look_at(status, 0), 0);
	}
}

static void a_node_of_views_alone_misses_its_feed_soon(void **state)
{
	const char *blind = "{'projections':[{'state':'running','lagEvents':null}]}";
	const char *well = "{'projections':[{'state':'running','lagEvents':0}]}";
	(void)state;
	subject.node = 0;
	assert_int_equal(said_at(blind), NEVER); /* starting */
	assert_int_equal(look_at(well, 0), 0);
	assert_int_equal(said_at(blind), 2);
	expect(TD_PROJECTION_STUCK, "waiting for the feed (no response)");
	subject.node = 1;
	assert_int_equal(said_at(blind), NEVER);
}

/* ---- other nodes ---- */

struct news {
	const char *text; /* NULL: it is not linked */
	int64_t ahead_ms;
};

static uint32_t hear(struct news n2, struct news n3)
{
	const struct news news[] = {n2, n3};
	struct sh_health all[] = {
		{.node = 2, .name = "n2"}, {.node = 3, .name = "n3"}, {.node = 1, .name = "n1"}};
	for (size_t i = 0; i < 2; i++) {
		all[i].linked = news[i].text != NULL;
		all[i].text = rt_bytes_str(quoted(strdup(all[i].linked ? news[i].text : "")));
		all[i].ahead_ms = news[i].ahead_ms;
	}
	td_alert_list_clear(&found);
	td_peer_rules_update(&neighbours, all, 3, &subject);
	td_peer_rules_check(&neighbours, &subject, &found);
	rt_bytes_free(all[0].text);
	rt_bytes_free(all[1].text);
	return found.count;
}

static uint32_t heard_at(struct news n2, struct news n3)
{
	uint32_t looks = 1;
	while (looks < NEVER && hear(n2, n3) == 0) {
		looks++;
	}
	return looks;
}

static const struct news well = {"{'ahead':{'1':0}}", 0}, away = {NULL, 0};

static uint32_t gossip_rounds(struct news n3, const struct td_alert_list *own)
{
	hear(well, n3);
	return td_peer_rules_gossip_rounds(&neighbours, own);
}

static void news_and_its_end_go_to_all_nodes_at_once(void **state)
{
	const struct td_alert_list none = {0}, one = {.count = 1};
	const struct news news[] = {well, away, {well.text, -9000}};
	(void)state;
	for (size_t i = 0; i < 3; i++) {
		assert_int_equal(gossip_rounds(news[i], i == 0 ? &one : &none), 1);
		assert_int_equal(gossip_rounds(well, &none), 1);
		assert_int_equal(gossip_rounds(well, &none), 1);
		assert_int_equal(gossip_rounds(well, &none), 5);
	}
}

static void a_node_that_may_be_back_soon_has_a_minute(void **state)
{
	assert_int_equal(heard_at(well, away), 60); /* starting, or of an earlier release */
	assert_int_equal(hear(well, well), 0);
	assert_int_equal(heard_at(well, away), 5);
	expect(TD_NODE_DOWN, "n3 cannot be reached from n1");
	assert_int_equal(hear(well, (struct news){"{'leaving':true}", 0}), 0);
	assert_int_equal(heard_at(well, away), 60);
	begin(state);
	assert_int_equal(hear((struct news){"{'down':[3]}", 0}, well), 0);
	assert_int_equal(hear((struct news){"{'down':[3]}", 0}, away), 1);
}

static void a_node_that_is_connected_but_silent_is_down(void **state)
{
	const struct news silent = {"", 0};
	(void)state;
	assert_int_equal(heard_at(well, silent), NEVER); /* of an earlier release */
	assert_int_equal(hear(well, well), 0);
	assert_int_equal(heard_at(well, silent), 10);
	expect(TD_NODE_DOWN, "n3 is connected but does not serve");
	assert_int_equal(hear(well, (struct news){"{'leaving':true}", 0}), 0);
	assert_int_equal(heard_at(well, silent), 60);
}

/* A machine that has lost its disk comes back under its name, as another member. */
static void a_command_cannot_be_taken_for_another_node(void **state)
{
	const struct sh_health all[] = {{.node = 1, .name = "2"},
		{.node = 2, .name = "db", .linked = true}, {.node = 3, .name = "db", .dead = true}};
	(void)state;
	td_peer_rules_update(&neighbours, all, 3, &subject);
	td_peer_rules_check(&neighbours, &subject, &found);
	expect(TD_NODE_DOWN, "troupe cluster remove 3");
	assert_string_equal(subject.word, "1");
}

static void what_a_node_says_holds_while_it_is_heard(void **state)
{
	const struct news full = {"{'troubles':[{'kind':'new','text':'?'},7,{'kind':'disk_full'},"
				  "{'kind':'disk_full','text':'Full.'}]}",
		0};
	(void)state;
	assert_int_equal(hear(full, full), 1);
	expect(TD_DISK_FULL, "Full.");
	assert_int_equal(hear(away, well), 0);
	assert_int_equal(hear(full, well), 1);
	for (uint32_t i = 1; i <= 10; i++) {
		assert_int_equal(hear((struct news){i % 2 ? "" : "{'trou", 0}, well), 1);
		expect(i < 10 ? TD_DISK_FULL : TD_NODE_DOWN, i < 10 ? "Full." : "does not serve");
	}
}

static void a_late_bulletin_is_no_wrong_clock(void **state)
{
	const struct news late = {"{'ahead':{'1':-9000}}", -9000};
	const struct news ahead = {"{'ahead':{'1':-5100}}", 5000};
	const struct news behind = {"{'ahead':{'1':5000}}", -5100};
	(void)state;
	assert_int_equal(heard_at(late, well), NEVER);
	assert_int_equal(heard_at((struct news){"{'ahead':{'1':-2000}}", 1999}, well), NEVER);
	assert_int_equal(heard_at(ahead, well), 3);
	expect(TD_CLOCK_OFF, "n2 is 5 s ahead of");
	assert_int_equal(heard_at(well, behind), 3);
	expect(TD_CLOCK_OFF, "n3 is 5 s behind");
	assert_int_equal(heard_at(ahead, ahead), 3);
	expect(TD_CLOCK_OFF, "n1 is 5 s behind");
	assert_int_equal(hear((struct news){"{'ahead':{'1':9223372036854775807}}", 0}, well), 0);
}

static uint32_t lags_by(struct news n2, int records)
{
	json_t *workers =
		json_pack("[{s[{sisi}]}]", "followers", "node", 2, "voterLagRecords", records);
	hear(n2, well);
	td_alert_list_clear(&found);
	td_peer_rules_check_lag(&neighbours, workers, &found);
	json_decref(workers);
	return found.count;
}

static void a_replica_that_catches_up_is_not_slow(void **state)
{
	(void)state;
	for (int i = 1; i <= 20; i++) {
		assert_int_equal(lags_by(away, i * 20000), 0);
	}
	for (int i = 20; i >= 0; i--) {
		assert_int_equal(lags_by(well, i * 20000), 0);
	}
	for (int i = 1; i <= 6; i++) {
		assert_int_equal(lags_by(well, i * 20000), i == 6);
	}
	expect(TD_NODE_SLOW, "troupe cluster drain n2");
	assert_int_equal(lags_by(well, 119000), 1);
	assert_int_equal(lags_by(well, 60000), 0);
}

static void timers_are_stuck_if_it_lasts_and_effects_at_once(void **state)
{
	const char *calm = "{'threads':[{'timers':{'fired':9,'lateMs':59999,'inMemory':5}}]}";
	(void)state;
	assert_int_equal(said_at(calm), NEVER);
	assert_int_equal(
		said_at("{'threads':[{'timers':{'failing':2,'lateMs':70000,'error':'gone'}},"
			"{'timers':{'failing':1,'error':'x'}},{'timers':{'error':''}}]}"),
		6);
	expect(TD_TIMERS_STUCK, "3 of them (gone)");
	assert_int_equal(look_at("{}", 0), 1); /* The shard threads have not said otherwise. */
	assert_int_equal(look_at(calm, 0), 0);
	assert_int_equal(
		said_at("{'threads':[{'timers':{'lateMs':61000}},{'timers':{'lateMs':5}}]}"), 6);
	expect(TD_TIMERS_STUCK, "fire 61 s late");
	assert_int_equal(look_at("{'threads':[{'timers':{'unsent':1}},{'timers':{}}]}", 0), 1);
	expect(TD_EFFECTS_UNSENT, "--effects-allow");
	assert_int_equal(look_at("{'threads':[{'timers':{'parked':2}},{'timers':{}}]}", 0), 1);
	expect(TD_EFFECTS_PARKED, ": troupe effects retry --all");
}

static void effects_that_wait_for_capacity_are_said_after_30_s(void **state)
{
	const char *calm = "{'effects':{'held':900,'waitingForCapacity':0,'memoryFull':false}}";
	(void)state;
	assert_int_equal(said_at(calm), NEVER);
	assert_int_equal(said_at("{'effects':{'waitingForCapacity':1,'memoryFull':false}}"), 30);
	expect(TD_EFFECTS_UNSENT, "raise ulimit -n");
	assert_int_equal(look_at(calm, 0), 0);
	assert_int_equal(said_at("{'effects':{'waitingForCapacity':0,'memoryFull':true}}"), 30);
	expect(TD_EFFECTS_UNSENT, "memory for effects");
}

/* ---- workers ---- */

static uint32_t look_at_workers(const char *status)
{
	char *text = quoted(strdup(status));
	json_t *parsed = json_loads(text, 0, NULL);
	assert_non_null(parsed);
	td_alert_list_clear(&found);
	td_worker_rules_check_types(&types, json_object_get(parsed, "workerTypes"), &found);
	td_worker_rules_check_consumers(json_object_get(parsed, "consumers"), &found);
	json_decref(parsed);
	free(text);
	return found.count;
}

#define TYPE(fields) "{'workerTypes':[{'name':'order'," fields "}]}"

static void calls_that_failed_without_any_worker_are_forgotten_when_one_comes(void **state)
{
	(void)state;
	assert_int_equal(look_at_workers(TYPE("'workers':0,'withoutWorkerMs':4999")), 0);
	look_at_workers(TYPE("'workers':0,'withoutWorkerMs':5000,'unservedCalls':3"));
	expect(TD_WORKER_MISSING, ": troupe release list");
	assert_int_equal(look_at_workers(TYPE("'workers':1,'unservedCalls':4")), 0);
	assert_int_equal(look_at_workers(TYPE("'workers':1,'unservedCalls':4")), 0);
	look_at_workers(TYPE("'workers':1,'unservedCalls':5,'lastUnserved':'field gift'"));
	expect(TD_CALLS_UNSERVED, "(field gift)");
	assert_int_equal(
		look_at_workers(TYPE("'workers':1,'unservedCalls':5,'lastUnservedAgoMs':8000")), 0);
	assert_int_equal(look_at_workers(TYPE("'workers':1,'waitingCalls':1")), 0);
	assert_int_equal(look_at_workers(TYPE("'workers':1,'waitingCalls':1")), 0);
	assert_int_equal(look_at_workers(TYPE("'workers':1,'waitingCalls':1")), 1);
}

static void workers_are_saturated_once_calls_keep_waiting(void **state)
{
	(void)state;
	for (int check = 1; check < 20; check++) {
		assert_int_equal(
			check == 10 ? look_at_workers(TYPE("'workers':1,'oldestQueuedMs':999"))
				    : look_at_workers(TYPE("'workers':1,'oldestQueuedMs':1000")),
			0);
	}
	look_at_workers(TYPE("'workers':1,'oldestQueuedMs':1000"));
	expect(TD_WORKERS_SATURATED, "start more workers");
	assert_int_equal(look_at_workers(TYPE("'workers':2,'oldestQueuedMs':20")), 0);
}

#define ORDERS(fields) "{'name':'orders','kind':'projection','runsIn':'worker'," fields "}"
#define OUTDATED       ORDERS("'database':'a','state':'outdated','stateMs':5000,'owners':[{}]")

static void an_outdated_projection_is_a_trouble_only_if_nobody_writes_its_database(void **state)
{
	(void)state;
	look_at_workers("{'consumers':[" OUTDATED
			"," ORDERS("'database':'b','state':'running','owners':[{}]") "]}");
	expect(TD_PROJECTION_STUCK, ": troupe projection rebuild orders --database a");
	assert_int_equal(look_at_workers("{'consumers':[" OUTDATED "," ORDERS(
				 "'database':'a','state':'running','owners':[{}]") "]}"),
		0);
	look_at_workers("{'consumers':[" ORDERS("'state':'another history','error':'x'") "]}");
	expect(TD_PROJECTION_STUCK, "another history");
	assert_int_equal(
		look_at_workers("{'consumers':[" ORDERS("'state':'no worker','stateMs':2999") "]}"),
		0);
	assert_int_equal(
		look_at_workers("{'consumers':[" ORDERS("'state':'unknown','parked':1") "]}"), 0);
}

static void a_users_error_is_cut_between_characters_and_stays_on_one_line(void **state)
{
	char status[2000], *at = status;
	(void)state;
	at = stpcpy(at, "{'consumers':[{'name':'fulfil','kind':'process','runsIn':'worker','state':"
			"'stopped','differs':true,'stoppedAt':'3:17','error':'a\\nb");
	for (int i = 0; i < 500; i++) {
		at = stpcpy(at, "\xc3\xa9");
	}
	memcpy(at, "'}]}", 5);
	look_at_workers(status);
	expect(TD_PROCESS_STOPPED, "(a b\xc3\xa9");
	expect(TD_PROCESS_STOPPED, "\xc3\xa9...)");
	expect(TD_PROCESS_STOPPED, ": troupe process continue fulfil 3:17");
}

/* Returns the first of ten checks that finds this node's reads slow, or 0. */
static uint32_t check_reads(uint64_t own_ms, int second_ms, int third_ms)
{
	begin(NULL);
	neighbours.count = 2;
	for (uint32_t i = 0; i < 2; i++) {
		neighbours.all[i].linked = true;
		neighbours.all[i].gossip =
			json_pack("{si}", "readMs", i == 0 ? second_ms : third_ms);
	}
	for (uint32_t check = 1; check <= 10; check++) {
		if (td_peer_rules_reads_are_slow(&neighbours, own_ms)) {
			return check;
		}
	}
	return 0;
}

static void reads_are_slow_if_most_peers_stay_far_quicker(void **state)
{
	(void)state;
	assert_int_equal(check_reads(250, 1, 1), 3);
	assert_int_equal(check_reads(100, 1, 1), 0);
	assert_int_equal(check_reads(250, 1, 250), 0);
	assert_int_equal(check_reads(900, 250, 250), 0);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, begin)
	const struct CMUnitTest tests[] = {
		CASE(fields_stay_as_they_are_behind_the_sentences),
		CASE(elections_and_starts_are_no_lost_majority),
		CASE(a_disk_is_slow_by_its_syncs_however_rare),
		CASE(low_redundancy_is_said_once_a_cluster_has_had_time_to_form),
		CASE(bursts_are_no_overload),
		CASE(memory_is_short_near_its_limit),
		CASE(a_view_stands_still_only_if_it_has_work_and_could_do_it),
		CASE(a_node_of_views_alone_misses_its_feed_soon),
		CASE(timers_are_stuck_if_it_lasts_and_effects_at_once),
		CASE(effects_that_wait_for_capacity_are_said_after_30_s),
		CASE(a_node_that_may_be_back_soon_has_a_minute),
		CASE(a_node_that_is_connected_but_silent_is_down),
		CASE(a_command_cannot_be_taken_for_another_node),
		CASE(what_a_node_says_holds_while_it_is_heard),
		CASE(a_late_bulletin_is_no_wrong_clock),
		CASE(a_replica_that_catches_up_is_not_slow),
		CASE(calls_that_failed_without_any_worker_are_forgotten_when_one_comes),
		CASE(workers_are_saturated_once_calls_keep_waiting),
		CASE(an_outdated_projection_is_a_trouble_only_if_nobody_writes_its_database),
		CASE(a_users_error_is_cut_between_characters_and_stays_on_one_line),
		CASE(news_and_its_end_go_to_all_nodes_at_once),
		CASE(reads_are_slow_if_most_peers_stay_far_quicker),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
