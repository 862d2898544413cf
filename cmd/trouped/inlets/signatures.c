/* signatures.c - verifies the HMAC-SHA256 of a webhook, in the forms of Standard Webhooks, Stripe
 * and GitHub. No error quotes the file of secrets. */
#include "actors/catalog/registry.h"
#include "cmd/settings/config_file.h"
#include "cmd/trouped/inlets/inlets_core.h"
#include "runtime/base/printable.h"
#include "runtime/base/text.h"
#include "runtime/tls/hmac.h"

#define TOLERANCE_S 300u /* as in the libraries of Standard Webhooks and Stripe */
#define ID_MAX      200u

static bool signatures_are(const struct td_inlet *inlet, const char *kind)
{
	return strcmp(inlet->settings->from + strlen(AC_INLET_WEBHOOK), kind) == 0;
}

static char *signatures_copy(struct rt_arena *arena, struct rt_bytes text)
{
	return RT_MUST(rt_arena_copy(arena, rt_bytes_chars(text), text.size));
}

/* ---- the file ---- */

static const char *signatures_take_line(const struct cmd_config_line *line,
	const struct td_inlet *inlet, struct rt_arena *arena, struct td_inlet_secrets *out)
{
	struct rt_bytes key = rt_bytes_str(line->value);
	struct td_secret decoded = {0};
	if (!ac_type_name_is_good(rt_bytes_str(line->name)) || key.size == 0) {
		return "expected INLET = SECRET";
	}
	if (!line->quoted &&
		(strpbrk(line->value, " \t") != NULL || strstr(line->value, "${") != NULL)) {
		return "put a secret with spaces or ${ in quotes; variables are not expanded";
	}
	if (inlet == NULL || strcmp(line->name, inlet->name) != 0) {
		return NULL;
	}
	if (out->count == TD_INLET_SECRETS) {
		return "an inlet can have at most 4 secrets";
	}
	/* Stripe's secrets have the same prefix, but are used as they are written. */
	if (signatures_are(inlet, "standard")) {
		if (!td_secret_decode(
			    line->value +
				    (rt_bytes_has_prefix(key, "whsec_") ? strlen("whsec_") : 0),
			    &decoded) ||
			decoded.key_size == 0) {
			return "expected whsec_ and up to 64 bytes in base64";
		}
		key = rt_bytes_of(decoded.key, decoded.key_size);
	}
	out->keys[out->count++] = rt_bytes_of(signatures_copy(arena, key), key.size);
	return NULL;
}

rt_err td_inlet_secrets_read(const char *path, const struct td_inlet *inlet, struct rt_arena *arena,
	struct td_inlet_secrets *out, struct rt_errinfo *info)
{
	struct cmd_config_file file;
	struct cmd_config_line line = {.name = ""};
	struct stat status;
	rt_err err = cmd_config_file_open(path, &file, info);
	if (err == RT_OK && stat(path, &status) == 0 &&
		(status.st_mode & (S_IROTH | S_IWOTH)) != 0) {
		err = rt_errinfo_set(info, RT_E_IO, "%s is open to all users: chmod o-rw it", path);
	}
	for (out->count = 0; err == RT_OK && line.name != NULL;) {
		const char *wrong = cmd_config_file_next(&file, &line, NULL) != RT_OK
					    ? "expected INLET = SECRET"
				    : line.name != NULL
					    ? signatures_take_line(&line, inlet, arena, out)
					    : NULL;
		err = wrong == NULL ? RT_OK
				    : rt_errinfo_set(info, RT_E_INVAL, "%s:%u: %s", path,
					      line.number, wrong);
	}
	cmd_config_file_done(&file);
	if (err == RT_OK && inlet != NULL && out->count == 0) {
		err = rt_errinfo_set(
			info, RT_E_INVAL, "%s has no line \"%s = SECRET\"", path, inlet->name);
	}
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "inlet-secrets");
}

/* ---- requests ---- */

struct signed_request {
	struct rt_bytes id, time, signatures;
	const char *label; /* what precedes a signature in its list */
	char separator;
};

/* Takes the list's next item that begins with `label`, and returns the rest of that item. */
static struct rt_bytes signatures_next(struct rt_bytes *list, char separator, const char *label)
{
	while (list->size > 0) {
		const uint8_t *end = memchr(list->data, separator, list->size);
		const size_t size = end != NULL ? (size_t)(end - list->data) : list->size;
		const struct rt_bytes item = rt_text_trim(rt_bytes_of(list->data, size));
		*list = end != NULL ? rt_bytes_of(end + 1, list->size - size - 1)
				    : (struct rt_bytes){0};
		if (item.size > strlen(label) && rt_bytes_has_prefix(item, label)) {
			return rt_bytes_of(item.data + strlen(label), item.size - strlen(label));
		}
	}
	return (struct rt_bytes){0};
}

/* Svix sends Standard Webhooks under header names of its own. */
static struct rt_bytes signatures_header(
	const Troupe__Inlets__Message *message, const char *name, const char *other)
{
	const struct rt_bytes value = ac_inlet_header(message, rt_bytes_str(name));
	return value.size > 0 || other == NULL ? value
					       : ac_inlet_header(message, rt_bytes_str(other));
}

static struct signed_request signatures_read(
	const struct td_inlet *inlet, const Troupe__Inlets__Message *message)
{
	if (signatures_are(inlet, "standard")) {
		return (struct signed_request){signatures_header(message, "webhook-id", "svix-id"),
			signatures_header(message, "webhook-timestamp", "svix-timestamp"),
			signatures_header(message, "webhook-signature", "svix-signature"), "v1,",
			' '};
	}
	if (signatures_are(inlet, "github")) {
		return (struct signed_request){
			signatures_header(message, "x-github-delivery", NULL), {0},
			signatures_header(message, "x-hub-signature-256", NULL), "sha256=", ','};
	}
	struct signed_request request = {
		.signatures = signatures_header(message, "stripe-signature", NULL),
		.label = "v1=",
		.separator = ','};
	struct rt_bytes list = request.signatures;
	request.time = signatures_next(&list, ',', "t=");
	return request;
}

/* Compares in constant time. */
static bool signatures_include(const struct signed_request *request, struct rt_bytes expected)
{
	bool found = false;
	for (struct rt_bytes list = request->signatures; list.size > 0;) {
		const struct rt_bytes given =
			signatures_next(&list, request->separator, request->label);
		volatile uint8_t difference = given.size != expected.size;
		for (size_t i = 0; i < given.size && i < expected.size; i++) {
			difference |= given.data[i] ^ expected.data[i];
		}
		found |= difference == 0;
	}
	return found;
}

static bool signatures_match(const struct td_inlet *inlet, const struct signed_request *request,
	struct rt_bytes key, struct rt_bytes body)
{
	const struct rt_bytes parts[] = {
		request->id, rt_bytes_str("."), request->time, rt_bytes_str("."), body};
	const size_t first = signatures_are(inlet, "standard") ? 0
			     : signatures_are(inlet, "stripe") ? 2
							       : 4;
	uint8_t mac[RT_HMAC_BYTES];
	char hex[2 * RT_HMAC_BYTES];
	struct pr_buffer quoted = {0};
	rt_hmac(key, parts + first, sizeof(parts) / sizeof(parts[0]) - first, mac);
	rt_put_hex(hex, rt_bytes_of(mac, sizeof(mac)));
	pr_buffer_json_base64(&quoted, rt_bytes_of(mac, sizeof(mac)));
	const bool matches = signatures_include(
		request, first == 0 ? rt_bytes_of(quoted.data + 1, quoted.size - 2)
				    : rt_bytes_of(hex, sizeof(hex)));
	pr_buffer_clear(&quoted);
	return matches;
}

/* Keeps credentials from mappers and parked messages. */
static void signatures_drop_headers(Troupe__Inlets__Message *message)
{
	size_t count = 0;
	for (size_t i = 0; i < message->n_headers; i++) {
		const char *name = message->headers[i]->name;
		message->headers[count] = message->headers[i];
		count += strstr(name, "signature") == NULL &&
			 strstr(name, "authorization") == NULL && strcmp(name, "cookie") != 0;
	}
	message->n_headers = count;
}

const char *td_inlet_verify(const struct td_inlet *inlet, const struct td_inlet_secrets *secrets,
	Troupe__Inlets__Message *message, struct rt_arena *arena)
{
	struct signed_request request = signatures_read(inlet, message);
	const uint64_t now_s = rt_clock_wall_ms() / 1000;
	struct rt_bytes body = rt_bytes_of(message->value.data, message->value.len);
	struct rt_errinfo info;
	uint64_t time_s = now_s;
	bool matches = false;
	for (uint32_t i = 0; !matches && request.signatures.size > 0 && i < secrets->count; i++) {
		matches = signatures_match(inlet, &request, secrets->keys[i], body);
	}
	if (!matches) {
		return request.signatures.size == 0
			       ? "the request has no signature of this inlet's kind"
			       : "the signature does not match";
	}
	if (!signatures_are(inlet, "github") &&
		(!cmd_text_number(signatures_copy(arena, request.time), &time_s) ||
			time_s > now_s + TOLERANCE_S || time_s + TOLERANCE_S < now_s)) {
		return "the signature's time is more than 5 minutes off";
	}
	if (signatures_are(inlet, "stripe") &&
		ac_inlet_value(message, arena, &body, &info) == RT_OK) {
		const struct rt_bytes id = pr_json_child(body, rt_bytes_str("id"), arena);
		request.id = pr_json_begins(id, '"') ? pr_json_plain(id, arena) : request.id;
	}
	if (request.id.size == 0 || request.id.size > ID_MAX ||
		!rt_is_printable_ascii(request.id)) {
		return "the message needs an id of 1 to 200 ASCII characters";
	}
	signatures_drop_headers(message);
	/* Nothing else of what the caller has sent counts. */
	*message = (Troupe__Inlets__Message){
		PROTOBUF_C_MESSAGE_INIT(&troupe__inlets__message__descriptor),
		.id = signatures_copy(arena, request.id), .value = message->value,
		.n_headers = message->n_headers, .headers = message->headers,
		.error = cmd_text_field("")};
	return NULL;
}
