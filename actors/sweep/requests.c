/* requests.c - checks retention rules, and requests for sweeps, erasures and redactions. */
#include "actors/sweep/requests.h"

#include "actors/access/access.h"
#include "actors/call/operations.h"
#include "actors/catalog/features.h"
#include "actors/sweep/marks.h"
#include "actors/system/progress.h"
#include "proto/json.h"
#include "proto/json_value.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/text.h"

#define BAD          TROUPE__CODE__CODE_BAD_REQUEST
#define DURATION_MIN 1000u

/* Returns false for the types of the cluster's own entities. */
static bool requests_is_users_type(struct rt_bytes name)
{
	return ac_type_name_is_good(name) && !rt_bytes_is(name, "cluster") &&
	       !rt_bytes_is(name, AC_PROGRESS_TYPE);
}

bool ac_rule_check(
	const struct ac_registry *registry, const Troupe__Sweeps__Rule *rule, struct ac_call *call)
{
	const struct rt_bytes name = rt_bytes_str(rule->type);
	const struct ac_type *type = ac_registry_known(registry, name);
	const bool is_audit_log = rt_bytes_is(name, AC_AUDIT_LOG_TYPE);
	if (is_audit_log &&
		(rule->idle_ms != 0 || !ac_feature_is_on(registry, AC_FEATURE_REMOVALS))) {
		ac_call_fail(call, BAD, "%s",
			rule->idle_ms != 0 ? "field idle_ms: the audit log cannot be deleted"
					   : "field type: " AC_REMOVALS_ARE_OFF);
	} else if ((!is_audit_log && !requests_is_users_type(name)) ||
		   (type == NULL && (rule->keep_ms != 0 || rule->idle_ms != 0))) {
		ac_call_fail(
			call, BAD, "field type: there is no aggregate type \"%.40s\"", rule->type);
	} else if ((rule->keep_ms != 0 && rule->keep_ms < DURATION_MIN) ||
		   (rule->idle_ms != 0 && rule->idle_ms < DURATION_MIN)) {
		ac_call_fail(call, BAD, "field %s: must be at least %u",
			rule->idle_ms != 0 && rule->idle_ms < DURATION_MIN ? "idle_ms" : "keep_ms",
			DURATION_MIN);
	} else if ((rule->keep_ms != 0) != (rule->carry[0] != '\0')) {
		ac_call_fail(call, BAD, "field carry: is needed with keep_ms, and only then");
	} else if (rule->keep_ms != 0 && ac_type_command(type, rt_bytes_str(rule->carry)) < 0) {
		ac_call_fail(call, BAD, "field carry: the type %s has no command \"%.64s\"",
			rule->type, rule->carry);
	} else {
		return true;
	}
	return false;
}

static const char *requests_check_rewrite(const Troupe__Sweeps__Start *start, bool is_rewrite)
{
	const struct rt_bytes why = rt_text_trim(rt_bytes_str(start->why));
	if (is_rewrite != ac_sweep_rewrites(start) ||
		(start->n_subjects > 0 && start->redaction != NULL)) {
		return "the command Rewrite needs either subjects or a redaction, and Start has "
		       "neither";
	}
	if (!is_rewrite) {
		return NULL;
	}
	return !start->now || start->n_rules > 0
		       ? "the command Rewrite needs `now`, and takes no rules"
	       : start->n_subjects > AC_SUBJECTS_MAX ? "field subjects: has more than 4,000 items"
	       : why.size > AC_WHY_MAX || (why.size == 0 && !start->dry_run)
		       ? "field why: must be a reason of up to 200 bytes"
		       : NULL;
}

/* NOLINTNEXTLINE(readability-function-size): a request and what it is checked against */
bool ac_start_check(const struct ac_registry *registry, const Troupe__Sweeps__Start *start,
	uint32_t shard_count, struct ac_call *call)
{
	const char *wrong =
		start->id == 0           ? "field id: must not be 0"
		: start->n_processes > 0 ? "field processes: must be empty"
		: start->n_committed > 0 ? "field committed: must be empty"
		: start->n_marks + start->n_owners + start->n_scheduled > 0
			? "fields marks, owners and scheduled: must be empty"
		: start->frees && !ac_feature_is_on(registry, AC_FEATURE_REMOVALS)
			? "field frees: " AC_REMOVALS_ARE_OFF
		: ac_sweep_is_for_sagas(start) &&
				(!start->now || ac_sweep_rewrites(start) || start->n_rules > 0)
			? "field changed: needs `now`, and no subjects, redaction or rules"
		: start->catalog != 0                   ? "field catalog: must be 0"
		: start->n_rules > 0 && !start->dry_run ? "field rules: needs dry_run"
		: start->n_shards > shard_count
			? "field shards: has too many items"
			: requests_check_rewrite(start, call->operation == AC_OP_SWEEPS_REWRITE);
	for (size_t i = 0; i < start->n_shards; i++) {
		wrong = start->shards[i] >= shard_count ? "field shards: there is no such shard"
							: wrong;
	}
	if (wrong != NULL) {
		ac_call_fail(call, BAD, "%s", wrong);
		return false;
	}
	for (size_t i = 0; i < start->n_rules; i++) {
		if (!ac_rule_check(registry, start->rules[i], call)) {
			return false;
		}
	}
	return true;
}

/* ---- erasures and redactions ---- */

/* Returns true if some field is personal data of this kind of subject. Otherwise `kinds` lists all
 * kinds. */
static bool requests_has_kind(struct ac_marks *marks, struct rt_bytes kind, struct pr_buffer *kinds)
{
	const struct ac_type *type;
	for (uint32_t i = 0; (type = ac_registry_known_at(marks->registry, i)) != NULL; i++) {
		const struct ac_personal personal =
			ac_marks_of(marks, rt_bytes_str(ac_type_aggregate(type)->name)).personal;
		for (size_t k = 0; k < personal.count; k++) {
			const char *subject = personal.marks[k]->subject;
			if (personal.marks[k]->field[0] == '\0') {
				continue;
			}
			if (rt_bytes_is(kind, subject)) {
				return true;
			}
			if (kinds->size == 0 || memmem(kinds->data, kinds->size, subject,
							strlen(subject)) == NULL) {
				pr_buffer_printf(
					kinds, "%s%s", kinds->size > 0 ? ", " : "", subject);
			}
		}
	}
	return false;
}

static bool requests_check_subjects(const struct ac_registry *registry,
	const Troupe__Sweeps__Start *start, struct ac_call *call)
{
	struct rt_bytes checked = {0};
	struct pr_buffer kinds = {0};
	struct ac_marks marks;
	bool good = true;
	ac_marks_init(&marks, registry, start);
	for (size_t i = 0; good && i < start->n_subjects; i++) {
		const char *subject = start->subjects[i];
		struct rt_bytes kind, id;
		if (!ac_subject_split(subject, &kind, &id)) {
			ac_call_fail(call, BAD, "subject %zu is not KIND/ID, such as customer/42",
				i + 1);
			good = false;
		} else if (!rt_bytes_equal(kind, checked) &&
			   !ac_registry_has_sender_kind(registry, kind) &&
			   !requests_has_kind(&marks, kind, &kinds)) {
			ac_call_fail(call, BAD,
				"no field of an event is marked as personal data of a "
				"\"%.*s\"%s%.*s; see docs/personal-data.md",
				(int)(kind.size < 40 ? kind.size : 40), subject,
				kinds.size > 0 ? ", only of: " : "", (int)kinds.size,
				kinds.size > 0 ? kinds.data : "");
			good = false;
		}
		checked = kind;
	}
	pr_buffer_clear(&kinds);
	ac_marks_done(&marks);
	return good;
}

/* An object can be between the event and the field's own only if the path has three parts. */
static bool requests_is_exact(const Troupe__Work__Personal *mark)
{
	return mark->route[0] != '\0' || ac_mark_by(mark).place != AC_BY_NEAREST ||
	       (mark->by[0] != '\0' && !ac_mark_is_of_metadata(mark) &&
		       strchr(mark->field, '.') != strrchr(mark->field, '.'));
}

bool ac_rewrite_has_exact_marks(
	const struct ac_registry *registry, const Troupe__Sweeps__Start *start)
{
	const struct ac_type *type;
	struct ac_marks marks;
	bool has = false;
	ac_marks_init(&marks, registry, start);
	for (uint32_t i = 0; !has && (type = ac_registry_known_at(registry, i)) != NULL; i++) {
		const struct ac_personal personal =
			ac_marks_of(&marks, rt_bytes_str(ac_type_aggregate(type)->name)).personal;
		for (size_t k = 0; !has && k < personal.count; k++) {
			has = requests_is_exact(personal.marks[k]);
		}
	}
	ac_marks_done(&marks);
	return has;
}

static bool requests_check_replacement(
	const Troupe__Sweeps__Replacement *replacement, struct ac_call *call)
{
	const struct rt_bytes copy = rt_bytes_dup(rt_bytes_str(replacement->value));
	struct rt_bytes line = copy;
	const bool good = replacement->field[0] != '\0' && copy.size > 0 &&
			  pr_json_make_line(&line, NULL) == RT_OK;
	rt_bytes_free(copy);
	if (!good) {
		ac_call_fail(call, BAD, "the new value of the field \"%.80s\" is not JSON",
			replacement->field);
	}
	return good;
}

bool ac_rewrite_check(const struct ac_registry *registry, const Troupe__Sweeps__Start *start,
	struct ac_call *call)
{
	const Troupe__Sweeps__Redaction *redaction = start->redaction;
	if (redaction == NULL) {
		return requests_check_subjects(registry, start, call);
	}
	const struct rt_bytes type = rt_bytes_str(redaction->type);
	if (!requests_is_users_type(type) || ac_registry_known(registry, type) == NULL) {
		ac_call_fail(call, BAD, "there is no aggregate type \"%.40s\"", redaction->type);
		return false;
	}
	if (!ac_id_is_good(rt_bytes_str(redaction->id)) || redaction->seq == 0 ||
		redaction->n_fields == 0) {
		ac_call_fail(
			call, BAD, "a redaction needs a valid id, a sequence number and a field");
		return false;
	}
	for (size_t i = 0; i < redaction->n_fields; i++) {
		if (!requests_check_replacement(redaction->fields[i], call)) {
			return false;
		}
	}
	return true;
}

uint64_t ac_status_id(const struct ac_call *call)
{
	const ProtobufCMessageDescriptor *descriptor = &troupe__sweeps__start__descriptor;
	struct rt_errinfo info = {0};
	struct rt_bytes packed = {0};
	if (call->in.json && pr_json_parse(descriptor, call->in.payload, &packed, &info) != RT_OK) {
		return 0;
	}
	Troupe__Sweeps__Start *start =
		pr_validate_unpack(descriptor, NULL, call->in.json ? packed : call->in.payload);
	const uint64_t id = start != NULL ? start->id : 0;
	troupe__sweeps__start__free_unpacked(start, NULL);
	rt_bytes_free(packed);
	return id;
}
