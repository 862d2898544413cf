/* Threads: one. */
#include <malloc.h>
#include <stdio.h>

#include "actors/entity/entity.h"
#include "actors/module/out.h"
#include "actors/module/rules.h"
#include "proto/validate.h"
#include "runtime/base/hash.h"
#include "tests/support/given.h"
#include "tests/unit/actors/catalog/basket.pb-c.h"

enum how {
	PUSH,
	POP,
	SHIFT,
	LABEL,
	ITEM,
	COUNT,
	WORD,
	INNER,
	DROP,
	MOVE
};

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Basket__State *now = state;
	const Basket__Change *change = TROUPE_AS(basket__change, command->message);
	if (change == NULL) {
		return TROUPE_EMIT(out, basket__emptied);
	}
	Basket__Item *item =
		TROUPE_NEW(basket__item, .name = troupe_format("i%d", (int)change->number),
			.code = troupe_keep_bytes("\0\1", 2));
	troupe_reply(out, TROUPE_MESSAGE(basket__count, .count = (int64_t)now->n_numbers));
	return TROUPE_EMIT(
		out, basket__changed, .how = change->how, .number = change->number, .item = item);
}

static bool evolve(void *state, const struct troupe_event *event)
{
	Basket__State *now = state;
	const Basket__Changed *changed = TROUPE_AS(basket__changed, event->message);
	if (changed == NULL) {
		basket__state__init(now);
	} else if (changed->how == PUSH) {
		TROUPE_APPEND(now, numbers, changed->number);
		now->last_case = BASKET__STATE__LAST_NUMBER;
		now->number = changed->number;
	} else if ((changed->how == POP || changed->how == SHIFT) && now->n_numbers > 0) {
		now->numbers += changed->how == SHIFT;
		now->n_numbers--;
	} else if (changed->how == LABEL) {
		now->label = troupe_format("label %d", (int)changed->number);
	} else if (changed->how == ITEM) {
		TROUPE_APPEND(now, items, changed->item);
		now->last_case = BASKET__STATE__LAST_ITEM;
		now->item = troupe_keep(&changed->item->base);
	} else if (changed->how == COUNT) {
		for (size_t i = 0; i < now->n_items; i++) {
			TROUPE_APPEND(now->items[i], counts, changed->number);
		}
	} else if (changed->how == WORD) {
		TROUPE_APPEND(now, words, changed->item->name);
		now->last_case = BASKET__STATE__LAST_WORD;
		now->word = changed->item->name;
	} else if (changed->how == INNER) {
		now->inner =
			TROUPE_NEW(basket__state, .n_words = now->n_words, .words = now->words);
	} else if (changed->how == DROP && now->n_items > 0) {
		now->items[0] = now->items[--now->n_items];
	} else if (changed->how == MOVE) {
		now->earlier = now->numbers;
		now->n_earlier = now->n_numbers;
		now->n_numbers = 0;
	}
	return true;
}

static bool answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const Basket__State *now = state;
	Basket__Item all = BASKET__ITEM__INIT;
	(void)query, (void)message;
	for (size_t i = 0; i < now->n_numbers; i++) {
		TROUPE_APPEND(&all, counts, now->numbers[i]);
	}
	troupe_reply(out, &all.base);
	return true;
}

static void tags(const struct troupe_event *event, struct troupe_out *out)
{
	troupe_tag(out, event->index == 0 ? "changed" : "emptied");
}

static void upcast(const ProtobufCMessage *old, struct troupe_out *out)
{
	TROUPE_EMIT(out, basket__changed, .number = TROUPE_AS(basket__count, old)->count);
}

static const struct troupe_upcast upcasts[] = {{1, &basket__count__descriptor, upcast}, {0}};
static const struct troupe_event_type versions[] = {
	{"Pushed", 2, &basket__changed__descriptor, upcasts}, {0}};
TROUPE_RULES(basket, .name = "basket", .state = &basket__state__descriptor,
	.commands = &basket__commands__descriptor, .queries = &basket__queries__descriptor,
	.events = &basket__event__descriptor, .versions = versions, .decide = decide,
	.evolve = evolve, .answer = answer, .tags = tags);

static struct troupe_aggregate *adapted(const struct troupe_rules *rules)
{
	struct troupe_aggregate *made;
	assert_err(ac_rules_adapt(&rules->aggregate, &made, NULL), RT_OK);
	return made;
}

static void takes_its_tables_from_the_proto(void **unused)
{
	(void)unused;
	struct troupe_aggregate *made = adapted(&basket);
	assert_string_equal(made->commands[1].name, "Empty");
	assert_null(made->commands[1].reply);
	assert_string_equal(made->events[1].name, "Emptied");
	assert_int_equal(made->events[1].version, 1);
	assert_null(adapted((const void *)made));
	free(made);

	struct troupe_test *t = troupe_test_aggregate(&basket.aggregate, "b");
	troupe_given_version(t, "Pushed", 1, TROUPE_MESSAGE(basket__count, .count = 7));
	troupe_when(t, TROUPE_MESSAGE(basket__change, .how = ITEM, .number = 3));
	troupe_then_reply(t, TROUPE_MESSAGE(basket__count, .count = 1));
	troupe_then_state(t, TROUPE_JSON(t, basket__state, {
		"numbers" : [7],
		"items" : [ {"name" : "i3", "code" : "AAE="} ],
		"item" : {"name" : "i3", "code" : "AAE="}
	}));
	troupe_when_named(t, "Empty", TROUPE_MESSAGE(basket__nothing));
	troupe_then_tags(t, "emptied");
	troupe_then_state(t, TROUPE_MESSAGE(basket__state));
	troupe_test_free(t);
}

static void then_not_registered(struct troupe_rules *rules, const char *text)
{
	struct rt_errinfo info = {0};
	struct ac_registry *registry = ac_registry_new();
	assert_err(ac_registry_add(registry, &rules->aggregate, &info), RT_E_INVAL);
	assert_non_null(strstr(info.text, text));
	ac_registry_free(registry);
	*rules = basket;
}

static void says_what_is_wrong_with_rules(void **unused)
{
	(void)unused;
	struct troupe_rules rules = basket;
	rules.state = NULL;
	then_not_registered(&rules, "aggregate basket: state: needs");
	rules.commands = (const void *)&basket__change__descriptor;
	then_not_registered(&rules, "commands: needs the descriptor of a service");
	rules.events = &basket__changed__descriptor;
	then_not_registered(&rules, "field how of basket.Changed must have a message type");
	rules.versions =
		(struct troupe_event_type[]){{"Odd", 1, &basket__item__descriptor, NULL}, {0}};
	then_not_registered(&rules, "the message of Odd is not a field of basket.Event");
	rules.answer = NULL;
	then_not_registered(&rules, "answer is missing");
}

static uint32_t snapshot_version(const ProtobufCMessageDescriptor *state, uint32_t own)
{
	struct troupe_rules rules = basket;
	rules.state = state;
	rules.snapshot_version = own;
	struct troupe_aggregate *made = adapted(&rules);
	uint32_t version = made->snapshot_version;
	free(made);
	return version;
}

static void snapshots_have_the_version_of_the_shape(void **unused)
{
	(void)unused;
	ProtobufCMessageDescriptor outer = basket__changed__descriptor,
				   inner = basket__item__descriptor;
	ProtobufCFieldDescriptor fields[] = {outer.fields[0], outer.fields[1], outer.fields[2]};
	uint32_t before = snapshot_version(&outer, 0);
	fields[2].descriptor = &inner;
	outer.fields = fields;
	assert_int_equal(snapshot_version(&outer, 0), before);
	assert_int_not_equal(snapshot_version(&outer, 1), before);
	inner.n_fields--;
	assert_int_not_equal(snapshot_version(&outer, 0), before);
}

/* The kit compares with restored and replayed states, which are collected at other times. */
static void keeps_all_through_any_changes(void **unused)
{
	(void)unused;
	enum {
		STEPS = 400
	};
	for (uint64_t seed = 1; seed <= 8; seed++) {
		int64_t numbers[STEPS];
		size_t begin = 0, end = 0;
		struct troupe_test *t = troupe_test_aggregate(&basket.aggregate, "b");
		print_message("seed %d\n", (int)seed);
		for (uint32_t i = 0; i < STEPS; i++) {
			uint32_t how = (uint32_t)(rt_hash_mix(seed * STEPS + i) % 16);
			how = how > MOVE ? PUSH : how;
			troupe_when(t, TROUPE_MESSAGE(basket__change, .how = how, .number = i));
			numbers[end] = i;
			end = how == POP && end > begin ? end - 1 : end + (how == PUSH);
			begin = how == MOVE ? end : begin + (how == SHIFT && end > begin);
			troupe_when_named(t, "Numbers", TROUPE_MESSAGE(basket__nothing));
			troupe_then_reply(t, TROUPE_MESSAGE(basket__item, .n_counts = end - begin,
						     .counts = numbers + begin));
		}
		troupe_test_free(t);
	}
}

static size_t taken_bytes;

static void took(size_t *account, void *block, size_t kept)
{
	(void)account, (void)kept;
	taken_bytes += malloc_usable_size(block);
}

static void gives(size_t *account, void *block)
{
	(void)account, (void)block;
}

/* All copying is to new memory, so what is taken measures the work. Returns what is held in the end. */
static size_t push_and_then(enum how how, size_t pushed)
{
	struct troupe_aggregate *made = adapted(&basket);
	void *state = calloc(1, made->state_size);
	size_t held = 0;
	taken_bytes = 0;
	ac_memory_account(&held);
	ac_memory_watch(&(struct ac_memory_watcher){took, gives});
	made->init(state, "b");
	for (size_t i = 0; i < pushed + 50000; i++) {
		bool pushes = i < pushed || (i % 2 == 0 && how != LABEL);
		made->evolve(
			state, &(struct troupe_event){.message = TROUPE_MESSAGE(basket__changed,
							      .how = pushes ? PUSH : how)});
		assert_in_range(taken_bytes, 1, 1000 + 400 * i);
	}
	size_t last = held;
	made->done(state);
	ac_memory_watch(NULL);
	ac_memory_account(NULL);
	assert_int_equal(held, 0);
	free(state);
	free(made);
	return last;
}

static void an_event_costs_the_same_in_a_large_state(void **unused)
{
	(void)unused;
	for (enum how how = POP; how <= LABEL; how++) {
		assert_in_range(push_and_then(how, 0), 1, 1024);
		assert_in_range(push_and_then(how, 50000), 50000 * 8, 50000 * 8 * 4);
	}
}

/* The limit on fields is for what clients send. */
static void what_was_stored_is_read_however_many_fields_it_has(void **unused)
{
	(void)unused;
	enum {
		WORDS = PR_FIELDS_MAX + 1
	};
	static uint8_t packed[2 * WORDS];
	for (size_t i = 0; i < WORDS; i++) {
		packed[2 * i] = 5 << 3 | 2; /* an empty word of a State; an event passes it over */
	}
	struct ac_registry *registry = ac_registry_new();
	assert_err(ac_registry_add(registry, &basket.aggregate, NULL), RT_OK);
	const struct ac_type *type = ac_registry_find(registry, rt_bytes_str("basket"));
	const struct troupe_aggregate *made = ac_type_aggregate(type);
	const struct ps_snapshot snapshot = {
		.version = made->snapshot_version, .state = rt_bytes_of(packed, sizeof(packed))};
	struct ac_codec codec;
	ac_codec_init(&codec, registry);
	void *state = calloc(1, made->state_size);
	made->init(state, "b");
	assert_true(ac_restore(&codec, type, rt_bytes_str("basket|b"), state, &snapshot));
	struct pr_buffer text = {0};
	assert_err(pr_json_print(made->snapshot, snapshot.state, &text, NULL), RT_OK);
	assert_in_range(text.size, 3 * WORDS, 3 * WORDS + 200);
	for (uint32_t version = 1; version <= 2; version++) {
		const struct ps_event stored = {.manifest = rt_bytes_str("Pushed"),
			.version = version,
			.payload = snapshot.state};
		assert_err(ac_codec_read(&codec, type, &stored, &(struct troupe_event){0}, NULL),
			RT_OK);
	}
	pr_buffer_clear(&text);
	made->done(state);
	free(state);
	ac_codec_done(&codec);
	ac_registry_free(registry);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(takes_its_tables_from_the_proto),
		cmocka_unit_test(says_what_is_wrong_with_rules),
		cmocka_unit_test(snapshots_have_the_version_of_the_shape),
		cmocka_unit_test(keeps_all_through_any_changes),
		cmocka_unit_test(an_event_costs_the_same_in_a_large_state),
		cmocka_unit_test(what_was_stored_is_read_however_many_fields_it_has),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
