/* hello.c - builds the Hello message that declares a worker's C aggregates. */
#include "cmd/troupe/work/hello.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/module_declaration.h"
#include "actors/catalog/never_alone.h"
#include "actors/catalog/personal.h"
#include "actors/module/module_code.h"
#include "cmd/text.h"
#include "proto/json.h"
#include "proto/work.pb-c.h"
#include "runtime/base/arena.h"

/* Appends a packed Hello. Concatenated protobuf messages parse as one message with the fields of
 * both. */
static void hello_append(struct tr_buffer *hello, const Troupe__Work__Hello *part)
{
	uint8_t *at = tr_buffer_reserve(hello, troupe__work__hello__get_packed_size(part));
	hello->size += troupe__work__hello__pack(part, at);
}

void tr_hello_begin(struct tr_buffer *hello, const char *name, uint32_t patience_ms)
{
	Troupe__Work__Hello part = TROUPE__WORK__HELLO__INIT;
	part.name = cmd_text_field(name);
	part.patience_ms = patience_ms;
	part.language = cmd_text_field("c");
	hello_append(hello, &part);
}

void tr_hello_add(struct tr_buffer *hello, const struct ac_type *from, const char *label)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(from);
	const uint64_t digest = ac_type_code(from);
	char code[sizeof(digest) * 2 + 1];
	struct rt_arena arena;
	Troupe__Work__Hello part = TROUPE__WORK__HELLO__INIT;
	rt_arena_init(&arena, 0, 0);
	Troupe__Work__Type *type = ac_module_declaration(aggregate, &arena);
	if (aggregate->save != NULL) {
		/* In a C module 0 is an ordinary snapshot version, but to the node it means "no
		 * snapshots". */
		type->snapshot_version =
			aggregate->snapshot_version != 0 ? aggregate->snapshot_version : UINT32_MAX;
	}
	snprintf(code, sizeof(code), "%016" PRIx64, digest);
	type->code = code;
	type->personal = ac_type_personal(from).marks;
	type->n_personal = ac_type_personal(from).count;
	ac_type_declare_never_alone(from, type);
	type->label = cmd_text_field(label);
	/* Each event type declares a digest of its `evolve` code. Machine code cannot be split by
	 * event type, so all get the digest of the whole module. */
	for (size_t i = 0; i < type->n_events; i++) {
		type->events[i]->evolve_code = (uint32_t)digest != 0 ? (uint32_t)digest : 1;
	}
	part.types = &type;
	part.n_types = 1;
	hello_append(hello, &part);
	rt_arena_done(&arena);
}

char *tr_hello_print_type(const struct tr_buffer *hello, const char *name)
{
	Troupe__Work__Hello *all =
		RT_MUST(troupe__work__hello__unpack(NULL, hello->size, hello->data));
	struct pr_buffer text = {0};
	for (size_t i = 0; i < all->n_types; i++) {
		const Troupe__Work__Type *type = all->types[i];
		if (strcmp(type->name, name) == 0) {
			pr_json_print_message(&type->base, &text);
			RT_ASSERT(!text.failed);
		}
	}
	troupe__work__hello__free_unpacked(all, NULL);
	json_t *type = cmd_json_take(&text);
	/* An older node would reject these two JSON members. */
	(void)json_object_del(type, "personal");
	(void)json_object_del(type, "neverAlone");
	char *json = json_dumps(type, JSON_COMPACT);
	json_decref(type);
	return json;
}
