/* subject_metadata.c - names the subject of a JWT in the metadata of its commands, and removes that
 * key where a caller has set it. Metadata already reaches `decide` in every language, is inherited
 * by timers and sagas, and can be erased. */
#include "actors/consumer/process/positional.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/metadata.h"
#include "runtime/base/assert.h"

/* What a call had before, since a server may submit it again. */
struct subject_stamp {
	struct rt_bytes original;
	void (*done)(struct ac_call *call);
	struct pr_buffer text;
};

static void subject_unstamp(struct ac_call *call)
{
	struct subject_stamp *stamp = call->auth.stamp;
	call->in.metadata = stamp->original;
	call->done = stamp->done;
	pr_buffer_clear(&stamp->text);
	free(stamp);
	call->done(call);
}

void td_subject_stamp(const struct td_principal *principal, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	struct pr_metadata given;
	/* A process manager passes on the subject of its event. authorize.c checks that the caller
	 * may run it. */
	if (ac_positional_is_process_command(in)) {
		return;
	}
	const bool names = principal != NULL && principal->jwt != NULL &&
			   (call->operation == AC_OP_TOGETHER || !ac_type_is_internal(in->type));
	const struct rt_bytes own = names ? principal->jwt->metadata : (struct rt_bytes){0};
	if (in->metadata.size == 0) {
		in->metadata = own;
		return;
	}
	/* Keys have no escapes, and the node rejects metadata that cannot be parsed here. */
	if ((!names && memmem(in->metadata.data, in->metadata.size, PR_METADATA_SUBJECT,
			       strlen(PR_METADATA_SUBJECT)) == NULL) ||
		pr_metadata_parse(in->metadata, &given, NULL) != RT_OK) {
		return;
	}
	struct subject_stamp *stamp = RT_MUST(malloc(sizeof(*stamp)));
	struct pr_buffer *text = &stamp->text;
	*stamp = (struct subject_stamp){.original = in->metadata, .done = call->done};
	pr_buffer_add(text, names ? rt_bytes_chars(own) : "{", names ? own.size - 1 : 1);
	for (uint32_t i = 0; i < given.count; i++) {
		if (!rt_bytes_is(given.keys[i], PR_METADATA_SUBJECT)) {
			pr_buffer_printf(text, "%s\"%.*s\":\"%.*s\"", text->size > 1 ? "," : "",
				RT_BYTES_ARG(given.keys[i]), RT_BYTES_ARG(given.values[i]));
		}
	}
	pr_buffer_str(text, "}");
	RT_ASSERT(!text->failed);
	in->metadata = rt_bytes_of(text->data, text->size);
	call->auth.stamp = stamp;
	call->done = subject_unstamp;
}
