/* secrets.c - parses and reloads the secrets file, and masks its secrets in responses and error
 * texts. */
#include "cmd/trouped/effects/secrets.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "actors/module/plans.h"
#include "cmd/trouped/effects/request_headers.h"
#include "cmd/trouped/effects/secret_value_check.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define KEY_PREFIX     "whsec_"
#define KEY_BYTES_MIN  24u /* the minimum of the Standard Webhooks specification */
#define ITEMS_MAX      16u
#define HEADER_MAX     8192u
/* A word of a secret header that is shorter than this is not masked if another word follows it.
 * Such a word is taken to be a scheme such as "Bearer", or a name. */
#define WORD_CHARS_MIN 8u
#define BETWEEN_WORDS  " \t,;=:\""

/* ---- reading ---- */

bool td_secret_decode(const char *text, struct td_secret *out)
{
	static const char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	size_t size = strspn(text, digits), padding = strspn(text + size, "=");
	if (text[size + padding] != '\0' || size % 4 == 1 || size * 3 / 4 > sizeof(out->key) ||
		(padding > 0 && (size + padding) % 4 != 0)) {
		return false;
	}
	uint32_t bits = 0, count = 0;
	for (size_t i = 0; i < size; i++) {
		bits = (bits << 6 | (uint32_t)(strchr(digits, text[i]) - digits)) & 0xffff;
		count += 6;
		if (count >= 8) {
			count -= 8;
			out->key[out->key_size++] = (uint8_t)(bits >> count);
		}
	}
	return true;
}

static const char *secrets_read_key(const char *text, struct td_secret *out)
{
	if (strncmp(text, KEY_PREFIX, strlen(KEY_PREFIX)) != 0 ||
		!td_secret_decode(text + strlen(KEY_PREFIX), out) ||
		out->key_size < KEY_BYTES_MIN) {
		return "a signing key must be " KEY_PREFIX " followed by 24 to 64 bytes in base64";
	}
	out->text = RT_MUST(strdup(text));
	return NULL;
}

static const char *secrets_read_header(const struct cmd_config_line *line, struct td_secret *out)
{
	const char *text = line->value;
	const char *wrong = ac_effect_check_header(text);
	if (wrong != NULL) {
		return wrong;
	}
	int name = (int)strcspn(text, ":");
	struct rt_bytes value = rt_text_trim(rt_bytes_str(text + name + 1));
	if (value.size == 0 || value.size > HEADER_MAX) {
		return "the value of a header must have 1 to 8,192 bytes";
	}
	bool certain = false;
	out->line = line->number;
	out->warning = td_secret_lint(line, &certain);
	if (out->warning != NULL && certain) {
		return out->warning;
	}
	out->text = rt_text_format("%.*s: %.*s", name, text, RT_BYTES_ARG(value));
	return NULL;
}

/* Allows only safe properties: others could break an outlet's guarantees or bypass the
 * allowlist. */
static bool secrets_is_kafka_property(struct rt_bytes name)
{
	static const char *const others[] = {"batch.size", "client.id", "compression.codec",
		"compression.type", "linger.ms", "message.max.bytes"};
	bool known = rt_bytes_has_prefix(name, "sasl.") || rt_bytes_has_prefix(name, "ssl.");
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
		known = known || rt_bytes_is(name, others[i]);
	}
	return known;
}

static const char *secrets_read_kafka(
	struct td_secrets *secrets, const struct cmd_config_line *line)
{
	const char *equals = strchr(line->value, '=');
	if (secrets == NULL || secrets->to.port == TD_PORT_WEB) {
		return "a line \"to = HOST:PORT\", with the broker's port, must come before "
		       "Kafka's properties";
	}
	if (equals == NULL || secrets->kafka_count == ITEMS_MAX) {
		return equals == NULL ? "expected kafka = PROPERTY=VALUE"
				      : "a broker can have at most 16 properties";
	}
	const struct rt_bytes name =
		rt_text_trim(rt_bytes_of(line->value, (size_t)(equals - line->value)));
	const struct rt_bytes value = rt_text_trim(rt_bytes_str(equals + 1));
	if (!secrets_is_kafka_property(name) || rt_bytes_is(name, "sasl.jaas.config")) {
		return "the property must be librdkafka's sasl.* (such as sasl.mechanism, "
		       "sasl.username and "
		       "sasl.password), ssl.*, batch.size, client.id, compression.type, linger.ms "
		       "or "
		       "message.max.bytes; for TLS, begin the outlet's URL with kafka+ssl://";
	}
	if (strstr(equals, "${") != NULL && !line->quoted) {
		return "variables are not expanded; if the value is meant as written, quote the "
		       "whole property";
	}
	char *text = rt_text_format("%.*s=%.*s", RT_BYTES_ARG(name), RT_BYTES_ARG(value));
	text[name.size] = '\0';
	RT_ARRAY_GROW(secrets->kafka, secrets->kafka_cap, secrets->kafka_count + 1);
	secrets->kafka[secrets->kafka_count++] =
		(struct td_kafka_property){text, text + name.size + 1, line->number};
	return NULL;
}

static const char *secrets_read_item(struct td_secrets *secrets, const struct cmd_config_line *line)
{
	if (strcasecmp(line->name, "kafka") == 0) {
		return secrets_read_kafka(secrets, line);
	}
	bool key = strcasecmp(line->name, "key") == 0;
	if (!key && strcasecmp(line->name, "header") != 0) {
		return "a line must begin with \"to =\", \"header =\", \"key =\" or \"kafka =\"";
	}
	if (secrets == NULL || secrets->count == ITEMS_MAX) {
		return secrets == NULL
			       ? "a line \"to = HOST[:PORT]\" must come before headers and keys"
			       : "a destination can have at most 16 headers and keys";
	}
	for (uint32_t i = 0; !key && i < secrets->count; i++) {
		if (td_header_is(secrets->items[i].text, line->value)) {
			return "this destination has a header of that name already; join the "
			       "values in one line";
		}
	}
	for (uint32_t i = 0; key && i < secrets->count; i++) {
		if (secrets->items[i].key_size > 0 &&
			strcmp(secrets->items[i].text, line->value) == 0) {
			return NULL; /* A duplicate key is ignored. */
		}
	}
	RT_ARRAY_GROW(secrets->items, secrets->cap, secrets->count + 1);
	struct td_secret *item = &secrets->items[secrets->count];
	*item = (struct td_secret){0};
	const char *wrong =
		key ? secrets_read_key(line->value, item) : secrets_read_header(line, item);
	secrets->count += wrong == NULL;
	return wrong;
}

static bool secrets_overlap(const struct td_target *one, const struct td_target *other)
{
	return td_target_covers(one, other) || td_target_covers(other, one) ||
	       td_target_equal(one, other);
}

static rt_err secrets_read_to(
	struct td_secrets **first, const struct cmd_config_line *line, struct rt_errinfo *info)
{
	struct td_secrets *secrets = RT_MUST(calloc(1, sizeof(*secrets)));
	*secrets = (struct td_secrets){.next = *first, .users = 1, .line = line->number};
	*first = secrets;
	const char *wrong = td_target_read(rt_bytes_str(line->value), &secrets->to);
	if (wrong == NULL && !td_target_is_one_host(&secrets->to)) {
		wrong = "secrets must be for one host, not for a pattern or a network";
	}
	if (wrong != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "expected to = HOST[:PORT]: %s", wrong);
	}
	for (const struct td_secrets *at = secrets->next; at != NULL; at = at->next) {
		if (secrets_overlap(&at->to, &secrets->to)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"line %u names this destination already", at->line);
		}
	}
	return RT_OK;
}

/* Reads one line; line->name is NULL at the end. The errors of config_file.h are not passed on,
 * because they would quote the line. */
static rt_err secrets_read_line(struct cmd_config_file *lines, struct cmd_config_line *line,
	struct td_secrets **first, struct rt_errinfo *info)
{
	if (cmd_config_file_next(lines, line, NULL) != RT_OK) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected name = value; a quoted value must end with its closing quote");
	}
	if (line->name == NULL) {
		return RT_OK;
	}
	if (strcasecmp(line->name, "header") != 0 && strcasecmp(line->name, "kafka") != 0) {
		(void)cmd_config_file_cut_semicolon(lines, line);
	}
	if (strcasecmp(line->name, "to") == 0) {
		return secrets_read_to(first, line, info);
	}
	const char *wrong = secrets_read_item(*first, line);
	return wrong == NULL ? RT_OK : rt_errinfo_set(info, RT_E_INVAL, "%s", wrong);
}

static rt_err secrets_read(const char *path, struct td_secrets **first, struct rt_errinfo *info)
{
	struct cmd_config_file lines;
	struct cmd_config_line line = {.name = ""};
	rt_err err = cmd_config_file_open(path, &lines, info);
	while (err == RT_OK && line.name != NULL) {
		err = secrets_read_line(&lines, &line, first, info);
		if (err != RT_OK) {
			err = rt_errinfo_wrap(info, err, "%s:%u", path, line.number);
		}
	}
	cmd_config_file_done(&lines);
	for (const struct td_secrets *at = *first; err == RT_OK && at != NULL; at = at->next) {
		if (at->count + at->kafka_count == 0) {
			err = rt_errinfo_set(info, RT_E_INVAL,
				"%s:%u: no header or key follows this \"to\" line; each "
				"destination needs its own",
				path, at->line);
		}
	}
	return err;
}

/* ---- the file ---- */

static void secrets_release_all(struct td_secrets *first)
{
	for (struct td_secrets *next; first != NULL; first = next) {
		next = first->next;
		td_secrets_release(first);
	}
}

static void secrets_warn(struct td_secrets_file *file, unsigned line, const char *what)
{
	char text[RT_ERRINFO_TEXT];
	snprintf(text, sizeof(text), "%s:%u: %s", file->path, line, what);
	rt_log(RT_LOG_WARN, "effects", "%s", text);
	memcpy(file->warning.text, text, sizeof(text));
}

static bool secrets_can_be_sent(const struct td_secrets *secrets, const struct td_allowlist *allow)
{
	struct td_target target = secrets->to;
	for (uint32_t i = 0; i < allow->count; i++) {
		const uint32_t ports[] = {80, 443, secrets->to.port, allow->patterns[i].port};
		for (size_t k = 0; k < sizeof(ports) / sizeof(ports[0]); k++) {
			target.port = ports[k];
			if (target.port != TD_PORT_WEB && target.port != TD_PORT_ANY &&
				td_target_covers(&secrets->to, &target) &&
				td_target_covers(&allow->patterns[i], &target)) {
				return true;
			}
		}
	}
	return false;
}

/* Warns of likely mistakes. Omits the destination, since a misplaced secret can look like a
 * host. */
static void secrets_warn_of_slips(struct td_secrets_file *file)
{
	file->warning = (struct rt_errinfo){0};
	for (const struct td_secrets *at = file->first; at != NULL; at = at->next) {
		for (uint32_t i = 0; i < at->count; i++) {
			if (at->items[i].warning != NULL) {
				secrets_warn(file, at->items[i].line, at->items[i].warning);
			}
		}
		if (!secrets_can_be_sent(at, file->allow)) {
			secrets_warn(file, at->line,
				at->to.port == TD_PORT_WEB
					? "these secrets are never sent: --effects-allow does not "
					  "have this host with port 80 or 443; write host and port "
					  "as in the effect's URL"
					: "these secrets are never sent: --effects-allow does not "
					  "have this host and port; write them as in the effect's "
					  "URL");
		}
	}
}

static rt_err secrets_load(struct td_secrets_file *file, struct rt_errinfo *info)
{
	if (stat(file->path, &file->seen) != 0) {
		file->seen = (struct stat){0};
		return rt_errinfo_set(info, RT_E_IO, "%s: %m", file->path);
	}
	if (!S_ISREG(file->seen.st_mode)) {
		return rt_errinfo_set(info, RT_E_IO, "%s is not a regular file", file->path);
	}
	if ((file->seen.st_mode & (S_IROTH | S_IWOTH)) != 0) {
		return rt_errinfo_set(info, RT_E_IO,
			"%s is open to all users (mode %03o): chmod o-rw it", file->path,
			file->seen.st_mode & 0777u);
	}
	struct td_secrets *first = NULL;
	rt_err err = secrets_read(file->path, &first, info);
	/* The file is empty for a moment while an editor saves it. */
	if (err == RT_OK && file->seen.st_size == 0 && file->first != NULL) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s is empty; to have no secrets, leave a comment in it", file->path);
	}
	secrets_release_all(err == RT_OK ? file->first : first);
	file->first = err == RT_OK ? first : file->first;
	if (err == RT_OK) {
		secrets_warn_of_slips(file);
	}
	return err;
}

rt_err td_secrets_file_init(struct td_secrets_file *file, const char *path,
	const struct td_allowlist *allow, struct rt_errinfo *info)
{
	*file = (struct td_secrets_file){.path = path, .allow = allow};
	rt_err err = path != NULL ? secrets_load(file, info) : RT_OK;
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "effects-secrets");
}

void td_secrets_file_done(struct td_secrets_file *file)
{
	secrets_release_all(file->first);
	*file = (struct td_secrets_file){0};
}

static bool secrets_have_changed(const struct td_secrets_file *file)
{
	struct stat now;
	if (stat(file->path, &now) != 0) {
		return file->seen.st_mode != 0;
	}
	return now.st_ino != file->seen.st_ino || now.st_size != file->seen.st_size ||
	       now.st_mode != file->seen.st_mode ||
	       now.st_ctim.tv_sec != file->seen.st_ctim.tv_sec ||
	       now.st_ctim.tv_nsec != file->seen.st_ctim.tv_nsec;
}

void td_secrets_file_refresh(struct td_secrets_file *file)
{
	if (file->path == NULL || !secrets_have_changed(file)) {
		return;
	}
	file->wrong = (struct rt_errinfo){0};
	if (secrets_load(file, &file->wrong) == RT_OK) {
		rt_log(RT_LOG_INFO, "effects", "reloaded the secrets file %s", file->path);
	} else {
		rt_log(RT_LOG_WARN, "effects", "%s. The previous secrets stay in use",
			file->wrong.text);
	}
}

/* ---- the secrets of one destination ---- */

/* Warns if a request goes to another port of a host whose secrets apply only to ports 80 and 443.
 * With an allowlist entry such as HOST:*, a port that was forgotten in the secrets file cannot be
 * detected until a request is made. */
static void secrets_warn_of_other_port(struct td_secrets_file *file, const struct td_target *target)
{
	for (struct td_secrets *at = file->first; at != NULL; at = at->next) {
		if (!at->warned && at->to.port == TD_PORT_WEB &&
			strcmp(at->to.name, target->name) == 0 &&
			memcmp(&at->to.ip, &target->ip, sizeof(target->ip)) == 0) {
			char what[160];
			snprintf(what, sizeof(what),
				"a request to port %u of this host went without these secrets, "
				"which are for ports 80 and 443; if it needs them, add :%u",
				target->port, target->port);
			secrets_warn(file, at->line, what);
			at->warned = true;
		}
	}
}

struct td_secrets *td_secrets_acquire(struct td_secrets_file *file, const struct td_target *target)
{
	struct td_secrets *secrets = file->first;
	/* The IP address must match exactly. Its NAT64 or 6to4 form gets no secrets, because a
	 * request to that form passes through other machines. */
	while (secrets != NULL &&
		!(td_target_covers(&secrets->to, target) &&
			memcmp(&secrets->to.ip, &target->ip, sizeof(target->ip)) == 0)) {
		secrets = secrets->next;
	}
	if (secrets != NULL) {
		secrets->users++;
	} else {
		secrets_warn_of_other_port(file, target);
	}
	return secrets;
}

void td_secrets_release(struct td_secrets *secrets)
{
	if (secrets == NULL || --secrets->users > 0) {
		return;
	}
	for (uint32_t i = 0; i < secrets->count; i++) {
		free(secrets->items[i].text);
	}
	for (uint32_t i = 0; i < secrets->kafka_count; i++) {
		free(secrets->kafka[i].name);
	}
	free(secrets->kafka);
	free(secrets->items);
	free(secrets);
}

/* Returns how many bytes at the start of `text` encode `wanted`, plain or escaped; 0 if none do. */
static size_t secrets_match_char(const char *text, size_t size, unsigned char wanted)
{
	char forms[3][8];
	if (text[0] != '%' && text[0] != '\\') {
		return tolower((unsigned char)text[0]) == tolower(wanted);
	}
	snprintf(forms[0], sizeof(forms[0]), "%%%02x", wanted);
	snprintf(forms[1], sizeof(forms[1]), "\\u%04x", wanted);
	snprintf(forms[2], sizeof(forms[2]), "\\%c", wanted);
	for (size_t i = 0; i < 3; i++) {
		size_t length = strnlen(forms[i], size);
		if (strncasecmp(text, forms[i], length) == 0) {
			return length;
		}
	}
	return (unsigned char)text[0] == wanted;
}

/* Returns how many bytes at the start of `text` encode `word`, each character plain or escaped; 0
 * if there is no match. `cut` says that the text was truncated, so a match may end inside the
 * word. */
static size_t secrets_match(const char *text, size_t size, struct rt_bytes word, bool cut)
{
	size_t at = 0, matched = 0;
	if (size >= word.size && memcmp(text, word.data, word.size) == 0) {
		return word.size;
	}
	for (size_t step; matched < word.size && at < size &&
			  (step = secrets_match_char(text + at, size - at, word.data[matched])) > 0;
		matched++) {
		at += step;
	}
	return matched == word.size || (cut && at == size) ? at : 0;
}

static bool secrets_mask_word(struct rt_bytes word, char *text, size_t size, bool cut)
{
	bool found = false;
	for (size_t at = 0; at < size; at++) {
		size_t length = secrets_match(text + at, size - at, word, cut);
		memset(text + at, '*', length);
		found = found || length > 0;
	}
	return found;
}

/* Masks a secret's value in `text`, and also its individual words: the receiver of an effect may
 * echo a token without its scheme (such as "Bearer"), or one cookie of several. */
static bool secrets_mask_value(const char *value, char *text, size_t size, bool cut)
{
	bool found = secrets_mask_word(rt_bytes_str(value), text, size, cut);
	for (const char *at = value + strspn(value, BETWEEN_WORDS); *at != '\0';) {
		struct rt_bytes word = rt_bytes_of(at, strcspn(at, BETWEEN_WORDS));
		at += word.size + strspn(at + word.size, BETWEEN_WORDS);
		if (word.size >= (*at == '\0' ? WORD_CHARS_MIN / 2 : WORD_CHARS_MIN)) {
			found = secrets_mask_word(word, text, size, cut) || found;
		}
	}
	return found;
}

bool td_secrets_mask(const struct td_secrets *secrets, char *text, size_t size, bool cut)
{
	bool found = false;
	for (uint32_t i = 0; secrets != NULL && i < secrets->count; i++) {
		const struct td_secret *item = &secrets->items[i];
		size_t head =
			item->key_size > 0 ? strlen(KEY_PREFIX) : strcspn(item->text, ":") + 2;
		found = secrets_mask_value(item->text + head, text, size, cut) || found;
	}
	return found;
}
