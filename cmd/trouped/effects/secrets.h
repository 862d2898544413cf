/*
 * secrets.h - the file of --effects-secrets: secret headers and signing keys, each bound to one
 * destination. The syntax is that of cmd/settings/config_file.h:
 *
 *   to = api.mail.example
 *   header = Authorization: Bearer ...
 *   key = whsec_...
 *
 *   to = broker.example:9093
 *   kafka = sasl.password=...
 *
 * Threads:  one.
 * Memory:   secrets are reference-counted, so a request keeps its secrets while the file is
 *           reloaded.
 * Failure:  errors name the line and the cause, and never quote the file.
 */
#ifndef CMD_TROUPED_EFFECTS_SECRETS_H
#define CMD_TROUPED_EFFECTS_SECRETS_H

#include <sys/stat.h>

#include "cmd/trouped/effects/allowlist.h"
#include "runtime/base/err.h"

#define TD_SECRET_KEY_BYTES 64u

struct td_secret {
	char *text; /* "Name: value", or whsec_... */
	uint8_t key[TD_SECRET_KEY_BYTES];
	uint32_t key_size; /* 0 if this secret is a header */
	unsigned line;
	const char *warning; /* why the header may contain a mistake; NULL if it looks right */
};

/* Decodes base64, with or without padding, into the key of a zeroed secret. Returns false if it is
 * malformed or too long. */
bool td_secret_decode(const char *text, struct td_secret *out);

/* A property of librdkafka, for the outlets that publish to a broker. */
struct td_kafka_property {
	char *name;
	const char *value; /* in the same allocation as the name */
	unsigned line;
};

/* The secrets of one destination. They do not change, so any thread may read them. */
struct td_secrets {
	struct td_secrets *next;
	uint32_t users;
	struct td_target to;
	unsigned line;
	bool warned; /* a warning was logged that the host was called on another port */
	struct td_secret *items;
	uint32_t count, cap;
	struct td_kafka_property *kafka;
	uint32_t kafka_count, kafka_cap;
};

/* The loaded secrets file. A zeroed struct means that no file is configured. */
struct td_secrets_file {
	const char *path;
	const struct td_allowlist *allow;
	struct stat seen;
	struct td_secrets *first;
	/* Why the current file could not be loaded; empty if it was loaded. */
	struct rt_errinfo wrong;
	/* The last warning about secrets that are never sent or look wrong; empty if there is
	 * none. */
	struct rt_errinfo warning;
};

/* Loads the file. Returns RT_E_IO if it cannot be read or is open to all users, and RT_E_INVAL if
 * it is malformed. Secrets for a destination that is not in `allow`, which is borrowed, cause a
 * warning. Call td_secrets_file_done whatever the result. */
rt_err td_secrets_file_init(struct td_secrets_file *file, const char *path,
	const struct td_allowlist *allow, struct rt_errinfo *info);
void td_secrets_file_done(struct td_secrets_file *file);
/* Reloads the file if it has changed. If that fails, the previous secrets stay in effect. */
void td_secrets_file_refresh(struct td_secrets_file *file);

/* Returns a new reference to the secrets for a target, or NULL if it has none. The functions below
 * accept NULL. */
struct td_secrets *td_secrets_acquire(struct td_secrets_file *file, const struct td_target *target);
void td_secrets_release(struct td_secrets *secrets);
/* Overwrites the secrets in `text` with asterisks, also where they are JSON- or URL-escaped. Set
 * `cut` if the text was truncated and may end with the start of a secret. Returns true if a secret
 * was found. */
bool td_secrets_mask(const struct td_secrets *secrets, char *text, size_t size, bool cut);

#endif
