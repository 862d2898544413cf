#include "cmd/trouped/troubles/troubles.h"

#include <jansson.h>
#include <string.h>

#include "runtime/base/assert.h"

const char *const td_trouble_kinds[TD_TROUBLE_KINDS] = {"majority_lost", "disk_full", "node_down",
	"node_slow", "overloaded", "process_stopped", "projection_stuck", "quarantined",
	"certificate_ending", "clock_off"};

static enum td_trouble_kind troubles_kind_of(const char *sentence)
{
	return strstr(sentence, "The process manager ") == sentence ? TD_PROCESS_STOPPED
	       : strstr(sentence, "the certificate ") == sentence   ? TD_CERTIFICATE_ENDING
								    : TD_QUARANTINED;
}

void td_troubles_tell(struct td_troubles *troubles, struct rt_bytes status, struct pr_text *out)
{
	(void)troubles;
	json_t *old = json_loadb((const char *)status.data, status.size, JSON_ALLOW_NUL, NULL);
	json_t *attention = json_object_get(old, "attention");
	if (json_array_size(attention) == 0) {
		pr_text_add(out, (const char *)status.data, status.size);
		json_decref(old);
		return;
	}
	json_t *list = json_array();
	for (size_t i = 0; i < json_array_size(attention); i++) {
		const char *text = json_string_value(json_array_get(attention, i));
		json_array_append_new(
			list, json_pack("{ssss}", "kind", td_trouble_kinds[troubles_kind_of(text)],
				      "text", text));
	}
	json_t *all = RT_MUST(json_pack("{sOso}", "attention", attention, "troubles", list));
	json_object_update_missing(all, old);
	char *text = RT_MUST(json_dumps(all, JSON_COMPACT));
	pr_text_str(out, text);
	free(text);
	json_decref(all);
	json_decref(old);
}
