/* mix.c - parses the operations of a load test, and generates its calls. */
#include "cmd/troupe/bench/mix.h"

#include <ctype.h>

#include "cmd/applications.h"
#include "cmd/troupe/bench/number.h"

/* ---- operations ---- */

static rt_err mix_take_weight(struct rt_bytes *text, double *out, struct rt_errinfo *info)
{
	*out = 1;
	if (text->size > 0 && (isdigit(text->data[0]) || text->data[0] == '.')) {
		/* Parse the number on its own, so that a k or M that begins the operation's name is
		 * not read as the number's suffix. */
		struct rt_bytes number = rt_bytes_of(text->data, 0);
		while (number.size < text->size &&
			memchr("0123456789.,_", text->data[number.size], 13) != NULL) {
			number.size++;
		}
		*text = rt_scan_advance(*text, number.size);
		RT_TRY(tr_number_parse(&number, out, info));
		RT_TRY(tr_number_expect_end(number, info));
		(void)rt_scan_word(text, "%");
		(void)rt_scan_word(text, ":");
	}
	return RT_OK;
}

static size_t mix_name_size(struct rt_bytes text)
{
	size_t size = 0;
	while (size < text.size && (isalnum(text.data[size]) || text.data[size] == '_' ||
					   text.data[size] == '-' || text.data[size] == '.')) {
		size++;
	}
	return size;
}

static rt_err mix_take_name(
	struct rt_bytes *text, char *out, size_t capacity, struct rt_errinfo *info)
{
	size_t size = mix_name_size(*text);
	if (size == 0 || text->data[0] == '-') {
		return rt_scan_expected("[WEIGHT] [TYPE/]NAME [JSON]", *text, info);
	}
	if (size >= capacity) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a name has %zu bytes, but at most %zu are allowed", size, capacity - 1);
	}
	*(char *)mempcpy(out, text->data, size) = '\0';
	*text = rt_scan_advance(*text, size);
	return RT_OK;
}

rt_err tr_operations_add(struct tr_operations *operations, enum troupe_kind kind,
	struct rt_bytes text, struct rt_errinfo *info)
{
	if (operations->count == TR_OPERATIONS_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "at most %u operations are allowed", TR_OPERATIONS_MAX);
	}
	struct tr_operation *operation = &operations->at[operations->count++];
	*operation = (struct tr_operation){.kind = kind, .json = true};
	RT_TRY(mix_take_weight(&text, &operation->weight, info));
	size_t size = mix_name_size(text);
	if (size < text.size && text.data[size] == '/') {
		RT_TRY(mix_take_name(&text, operation->type, sizeof(operation->type), info));
		text = rt_scan_advance(text, 1);
	}
	RT_TRY(mix_take_name(&text, operation->name, sizeof(operation->name), info));
	if (text.size > 2 && text.data[0] == '\'' && text.data[text.size - 1] == '\'') {
		text = rt_bytes_of(text.data + 1, text.size - 2); /* quoted as for troupe send */
	}
	if (text.size > 0 && text.data[0] != '{') {
		return rt_scan_expected("a JSON object after the name", text, info);
	}
	return tr_template_read(text, &operation->payload, info);
}

void tr_operations_done(struct tr_operations *operations)
{
	while (operations->count > 0) {
		tr_template_done(&operations->at[--operations->count].payload);
	}
}

/* ---- the mix ---- */

/* Each deposit is of one cent, and its reference pads the payload to `size` bytes. */
void tr_mix_deposits(struct tr_mix *mix, size_t size)
{
	char ref[TR_DEPOSIT_MAX + 1];
	size_t space = size - 2; /* A deposit's amount takes 2 bytes when encoded. */
	size_t length = space - 1 - pr_varint_size(space);
	memset(ref, 'r', length);
	ref[length] = '\0';
	size = cmd_applications_pack_deposit(ref, mix->deposit);
	mix->load.at[mix->load.count++] = (struct tr_operation){.kind = TROUPE_COMMAND,
		.name = "Deposit",
		.weight = 1,
		.payload = {.text = rt_bytes_of(mix->deposit, size)}};
	if (mix->setup.count == 0) {
		mix->setup.at[mix->setup.count++] =
			(struct tr_operation){.kind = TROUPE_COMMAND, .name = "Open"};
	}
}

static void mix_prepare_operations(struct tr_mix *mix, struct tr_operations *operations)
{
	for (uint32_t i = 0; i < operations->count; i++) {
		struct tr_operation *operation = &operations->at[i];
		if (operation->type[0] == '\0') {
			memcpy(operation->type, mix->type, sizeof(mix->type));
		}
		if (operation->payload.pieces != NULL &&
			operation->payload.size_max > mix->size_max) {
			mix->size_max = operation->payload.size_max;
		}
	}
}

rt_err tr_mix_prepare(struct tr_mix *mix, uint32_t entities, struct rt_errinfo *info)
{
	mix_prepare_operations(mix, &mix->setup);
	mix_prepare_operations(mix, &mix->load);
	tr_keys_spread(&mix->keys, entities);
	for (uint32_t i = 0; i < mix->load.count; i++) {
		mix->weights += mix->load.at[i].weight;
	}
	pr_buffer_json_string(&mix->escaped_prefix, rt_bytes_str(mix->prefix));
	if (mix->escaped_prefix.failed || mix->escaped_prefix.size - 2 > PR_ID_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--prefix must have at most %u bytes when escaped for JSON", PR_ID_MAX);
	}
	return mix->weights > 0 ? RT_OK
				: rt_errinfo_set(info, RT_E_INVAL,
					  "all weights are 0; at least one --command or --query "
					  "needs a weight above 0");
}

static uint32_t mix_choose(const struct tr_mix *mix, struct rt_random *random)
{
	double left = tr_keys_random_unit(random) * mix->weights;
	uint32_t chosen = 0;
	for (uint32_t i = 0; i < mix->load.count && left >= 0; i++) {
		chosen = mix->load.at[i].weight > 0 ? i : chosen;
		left -= mix->load.at[i].weight;
	}
	return chosen;
}

void tr_mix_draw(
	const struct tr_mix *mix, bool setup, uint64_t number, char *buffer, struct tr_drawn *out)
{
	struct tr_filling filling = {
		.prefix = rt_bytes_of(mix->escaped_prefix.data + 1, mix->escaped_prefix.size - 2),
		.keys = &mix->keys,
		.number = number};
	uint64_t state = mix->seed;
	state = rt_random_splitmix(&state) + (setup ? ~number : number);
	rt_random_seed(&filling.random, rt_random_splitmix(&state));
	if (setup) {
		out->operation = (uint32_t)(number / mix->keys.count);
		filling.key = (uint32_t)(number % mix->keys.count);
	} else {
		out->operation = mix_choose(mix, &filling.random);
		filling.key = tr_keys_draw(&mix->keys, number, &filling.random);
	}
	const struct tr_operation *operation =
		&(setup ? &mix->setup : &mix->load)->at[out->operation];
	*rt_put_decimal(stpcpy(out->id, mix->prefix), filling.key) = '\0';
	struct rt_bytes payload = tr_template_fill(&operation->payload, &filling, buffer);
	out->call = (struct troupe_call){.kind = operation->kind,
		.type = operation->type,
		.id = out->id,
		.name = operation->name,
		.payload = payload.data,
		.payload_size = payload.size,
		.json = operation->json,
		.expected = -1};
}

void tr_mix_done(struct tr_mix *mix)
{
	tr_operations_done(&mix->setup);
	tr_operations_done(&mix->load);
	pr_buffer_clear(&mix->escaped_prefix);
}
