/*
 * secrets.h - the file of --effects-secrets: headers and signing keys, each bound to a destination.
 *
 *   to = api.mail.example                  lines as in the file of --config (connections.h)
 *   header = Authorization: Bearer ...
 *   key = whsec_...
 *
 * Threads: one.
 * Memory:  counted, so that a request keeps what it was sent with while the file changes.
 * Failure: errors name the line and the cause, and show nothing of the file.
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
	uint32_t key_size; /* 0: it is a header */
	unsigned line;
	const char *warning; /* why the header may have a slip; NULL: no reason */
};

/* Those of one destination. */
struct td_secrets {
	struct td_secrets *next;
	uint32_t users;
	struct td_target to;
	unsigned line;
	bool warned; /* that its host was called at another port */
	struct td_secret *items;
	uint32_t count, cap;
};

/* All zero: there is no file. */
struct td_secrets_file {
	const char *path;
	const struct td_allowlist *allow;
	struct stat seen;
	struct td_secrets *first;
	struct rt_errinfo wrong; /* with the file as it is now; empty: nothing */
	struct rt_errinfo
		warning; /* the last about secrets that are not sent or look wrong; empty: none */
};

/* RT_E_IO: it cannot be read, or others can. RT_E_INVAL. Call done in any case. Secrets for a
 * destination that is not in `allow`, which is borrowed, cause a warning. */
RT_NODISCARD rt_err td_secrets_file_init(struct td_secrets_file *file, const char *path,
	const struct td_allowlist *allow, struct rt_errinfo *info);
void td_secrets_file_done(struct td_secrets_file *file);
/* Reads it again if it has changed. If that fails, what it said before still counts. */
void td_secrets_file_refresh(struct td_secrets_file *file);

/* NULL: there are none, which the others take too. */
struct td_secrets *td_secrets_acquire(struct td_secrets_file *file, const struct td_target *target);
void td_secrets_release(struct td_secrets *secrets);
/* Writes stars over them in a text, also where they are escaped as in JSON or a URL. cut: the text
 * went on, so it may end with the beginning of one. True: one was there. */
bool td_secrets_mask(const struct td_secrets *secrets, char *text, size_t size, bool cut);

#endif
