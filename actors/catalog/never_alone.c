/* never_alone.c - keeps the names of the commands that may only be sent as part of a
 * transaction. */
#include "actors/catalog/never_alone.h"

#include "actors/catalog/declared_core.h"
#include "runtime/base/array.h"
#include "runtime/base/search.h"

void ac_type_declare_never_alone(const struct ac_type *type, Troupe__Work__Type *out)
{
	out->never_alone = type->never_alone;
	out->n_never_alone = type->never_alone_count;
}

bool ac_type_is_never_alone(const struct ac_type *type, struct rt_bytes command)
{
	return rt_search_strings(type->never_alone, type->never_alone_count, command);
}

rt_err ac_registry_add_never_alone(struct ac_registry *registry,
	const struct troupe_never_alone *table, struct rt_errinfo *info)
{
	for (; table->type != NULL; table++) {
		const struct ac_type *found = ac_registry_find(registry, rt_bytes_str(table->type));
		if (found == NULL || table->command == NULL ||
			ac_type_command(found, rt_bytes_str(table->command)) < 0) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"troupe_never_alone: there is no aggregate type \"%.40s\" with the "
				"command \"%.64s\"",
				table->type, table->command != NULL ? table->command : "");
		}
		struct ac_type *type = &registry->types[found - registry->types];
		RT_ARRAY_GROW(
			type->never_alone, type->never_alone_cap, type->never_alone_count + 1);
		type->never_alone[type->never_alone_count++] = (char *)(uintptr_t)table->command;
	}
	return RT_OK;
}

rt_err ac_never_alone_check(const Troupe__Work__Type *type, struct rt_errinfo *info)
{
	if (type->n_never_alone > type->n_commands) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "never_alone: has more names than commands");
	}
	for (size_t i = 0; i < type->n_never_alone; i++) {
		size_t at = 0;
		while (at < type->n_commands &&
			strcmp(type->commands[at]->name, type->never_alone[i]) != 0) {
			at++;
		}
		if (at == type->n_commands) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"never_alone: there is no command \"%.64s\"", type->never_alone[i]);
		}
	}
	return RT_OK;
}
