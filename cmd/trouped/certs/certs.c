#include <errno.h>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/trouped/alerts/troubles.h"
#include "cmd/trouped/certs/certs_core.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define IDENTITY       "identity.pem"
#define TEND_MS        500u
#define HURRY_MS       20u /* between the first steps of a node that has not settled */
#define HURRY_STEPS    8u
#define QUIET_STEPS    (HURRY_STEPS + 6u) /* until it says what it waits for */
#define HOUR_MS        UINT64_C(3600000)
#define SAME_EXPIRY_MS 60000u /* certificates that one script has made for the same time */
#define WARN_AGAIN_MS  (24 * HOUR_MS)

/* ---- files ---- */

void td_keys_forget(struct rt_bytes bytes)
{
	if (bytes.data != NULL) {
		explicit_bzero((void *)(uintptr_t)bytes.data, bytes.size);
	}
	rt_bytes_free(bytes);
}

static rt_err keys_read_open(
	int fd, const char *path, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct stat file;
	if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s is not a plain file", path);
	}
	size_t size = (size_t)file.st_size;
	if (size > RT_TLS_PEM_BYTES) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "%s has %zu bytes; at most %u are read",
			path, size, RT_TLS_PEM_BYTES);
	}
	uint8_t *data = RT_MUST(calloc(1, size + 1));
	rt_err err = ps_file_read_at(fd, path, 0, data, size, info);
	if (err == RT_OK) {
		*out = rt_bytes_of(data, size);
	} else {
		td_keys_forget(rt_bytes_of(data, size));
	}
	return err;
}

rt_err td_keys_read(const char *path, struct rt_bytes *out, struct rt_errinfo *info)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0) {
		int code = errno;
		rt_err err = ps_file_failed(info, "read", path, -code);
		return code == ENOENT ? RT_E_NOTFOUND : err;
	}
	rt_err err = keys_read_open(fd, path, out, info);
	(void)close(fd);
	return err;
}

rt_err td_keys_load(
	const struct td_keys *keys, const char *name, char **out, struct rt_errinfo *info)
{
	struct rt_bytes bytes = {0};
	char *path = ps_path(keys->dir, name);
	rt_err err = td_keys_read(path, &bytes, info);
	free(path);
	*out = (char *)(uintptr_t)bytes.data;
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

/* A new file, so that nobody has it open from a time when others could read it. */
static rt_err keys_write(const char *path, const char *text, mode_t mode, struct rt_errinfo *info)
{
	(void)unlink(path);
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	if (fd < 0) {
		return ps_file_failed(info, "write", path, -errno);
	}
	rt_err err = ps_file_write_at(fd, path, 0, rt_bytes_str(text), info);
	if (err == RT_OK) {
		err = ps_file_sync(fd, path, info);
	}
	(void)close(fd);
	return err;
}

rt_err td_keys_save(
	const struct td_keys *keys, const char *name, const char *text, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_make(keys->dir, info));
	char *path = ps_path(keys->dir, name);
	char *fresh = ps_joined(path, ".new");
	rt_err err = keys_write(fresh, text, strcmp(name, TD_KEYS_CA) == 0 ? 0644 : 0600, info);
	if (err == RT_OK) {
		err = ps_dir_rename(keys->dir, fresh, path, info);
	} else {
		(void)unlink(fresh);
	}
	free(fresh);
	free(path);
	return err;
}

/* A folder whose store was deleted holds another node than before. */
static rt_err keys_open_identity(struct td_keys *keys, struct rt_errinfo *info)
{
	char *pem = NULL;
	if (!sh_node_is_blank(keys->config->data)) {
		RT_TRY(td_keys_load(keys, IDENTITY, &pem, info));
	}
	rt_err err = RT_OK;
	if (pem == NULL) {
		pem = rt_identity_make();
		err = td_keys_save(keys, IDENTITY, pem, info);
	}
	keys->identity = rt_identity_new(pem);
	rt_secret_free(pem);
	if (keys->identity == NULL) {
		return rt_errinfo_set(
			info, RT_E_CORRUPT, "%s/" IDENTITY " holds no key of Ed25519", keys->dir);
	}
	return err;
}

/* ---- what is shown ---- */

/* Frees the text. */
static struct rt_tls_facts keys_facts_of(char *pem)
{
	struct rt_tls_facts facts = {0};
	if (pem != NULL && rt_tls_describe(rt_bytes_str(pem), &facts, NULL) != RT_OK) {
		facts = (struct rt_tls_facts){0};
	}
	free(pem);
	return facts;
}

struct rt_tls_facts td_keys_facts(struct rt_tls *tls)
{
	return keys_facts_of(rt_tls_own(tls));
}

/* 2026-01-31 12:00:00 UTC */
static void keys_when(uint64_t ms, char out[32])
{
	struct tm parts = {0};
	time_t seconds = (time_t)(ms / 1000);
	(void)gmtime_r(&seconds, &parts);
	(void)strftime(out, 32, "%Y-%m-%d %H:%M:%S UTC", &parts);
}

/* A short-lived authority that outlasts the certificate is replaced by the next renewal, so it is
 * warned of in the last quarter of its life only. */
static void keys_note_issuer(struct rt_tls *tls, struct td_shown *shown)
{
	struct rt_tls_facts issuer;
	shown->issuer.until_ms = shown->issuer.warn_ms = UINT64_MAX;
	if (!rt_tls_first_expiring_authority(tls, &issuer)) {
		return;
	}
	uint64_t quarter_ms =
		issuer.until_ms > issuer.from_ms ? (issuer.until_ms - issuer.from_ms) / 4 : 0;
	bool outlasts = issuer.until_ms + SAME_EXPIRY_MS >= shown->until_ms;
	uint64_t before_ms = outlasts && quarter_ms < TD_KEYS_WARN_BEFORE_MS
				     ? quarter_ms
				     : TD_KEYS_WARN_BEFORE_MS;
	snprintf(shown->issuer.name, sizeof(shown->issuer.name), "%s", issuer.subject);
	shown->issuer.until_ms = issuer.until_ms;
	shown->issuer.warn_ms = issuer.until_ms > before_ms ? issuer.until_ms - before_ms : 0;
}

rt_err td_keys_show(struct td_keys *keys, const struct rt_tls_settings *settings,
	uint64_t warn_before_ms, struct rt_errinfo *info)
{
	char until[32];
	RT_TRY(rt_tls_set(keys->tls, settings, info));
	const struct rt_tls_facts own = td_keys_facts(keys->tls);
	struct td_shown shown = {.ca = RT_MUST(rt_tls_own_authority(keys->tls)),
		.until_ms = own.until_ms,
		.warn_ms = own.until_ms > warn_before_ms ? own.until_ms - warn_before_ms : 0};
	const struct rt_tls_facts top = keys_facts_of(RT_MUST(strdup(shown.ca)));
	memcpy(shown.fingerprint, top.fingerprint, sizeof(shown.fingerprint));
	keys_note_issuer(keys->tls, &shown);
	uv_mutex_lock(&keys->lock);
	keys->stands = keys->stands && strcmp(keys->shown.fingerprint, shown.fingerprint) == 0;
	free(keys->shown.ca);
	keys->shown = shown;
	uv_mutex_unlock(&keys->lock);
	keys->warned_ms = 0;
	keys_when(own.until_ms, until);
	rt_log(RT_LOG_INFO, "tls", "shows a certificate for %s until %s, of the authority %s",
		own.names, until, shown.fingerprint);
	return RT_OK;
}

uint64_t td_keys_expires_ms(const struct td_keys *keys)
{
	const struct td_shown *shown = &keys->shown;
	return shown->issuer.until_ms < shown->until_ms ? shown->issuer.until_ms : shown->until_ms;
}

static void keys_warn_of_issuer(const struct td_keys *keys, uint64_t now_ms, char *out, size_t room)
{
	const struct td_config_safety *safety = &keys->config->safety;
	bool ended = now_ms >= keys->shown.issuer.until_ms;
	char until[32];
	struct td_word file = {"troupe cluster authority"};
	keys_when(keys->shown.issuer.until_ms, until);
	if (safety->certificate != NULL) {
		td_word_of(safety->certificate, &file);
	}
	snprintf(out, room,
		"the certificate of the authority '%s', on which that of this node rests, %s %s, "
		"and "
		"%snobody can connect; %s%.400s",
		keys->shown.issuer.name, ended ? "has ended at" : "ends at", until,
		ended ? "" : "then ",
		safety->certificate != NULL
			? "put a renewed one in its place, in --tls-ca and at the clients if it is "
			  "there "
			  "too; no restart is needed: cp NEW.pem "
			: "change the cluster's authority as docs/tls.md says; which it is now: ",
		file.text);
}

bool td_keys_warning(const struct td_keys *keys, char *out, size_t room)
{
	char until[32];
	const struct td_shown *shown = &keys->shown;
	uint64_t now_ms = rt_clock_wall_ms();
	if (shown->ca != NULL && now_ms >= shown->issuer.warn_ms &&
		(shown->issuer.until_ms <= shown->until_ms || now_ms < shown->warn_ms)) {
		keys_warn_of_issuer(keys, now_ms, out, room);
		return true;
	}
	keys_when(keys->shown.until_ms, until);
	if (keys->shown.ca == NULL || now_ms < keys->shown.warn_ms) {
		return false;
	}
	struct td_word file = {"journalctl -u trouped -g module=tls"};
	bool given = keys->config->safety.certificate != NULL;
	if (given) {
		td_word_of(keys->config->safety.certificate, &file);
	}
	snprintf(out, room, "the certificate of this node %s %s, and %s; %s%s",
		now_ms < keys->shown.until_ms ? "ends at" : "has ended at", until,
		now_ms < keys->shown.until_ms ? "then nobody can connect" : "nobody can connect",
		given ? "replace its file, and that of its key if it is another; no restart is "
			"needed: cp NEW.pem "
		      : "it could not be renewed, which is tried again and again, and the log says "
			"why: ",
		file.text);
	return true;
}

/* ---- the thread ---- */

/* Each day, and when the end has come. */
static void keys_warn(struct td_keys *keys)
{
	char text[TD_KEYS_WARNING];
	uint64_t now_ms = rt_clock_wall_ms();
	uint64_t until_ms = td_keys_expires_ms(keys);
	bool ended = now_ms >= until_ms;
	if ((now_ms >= keys->warned_ms + WARN_AGAIN_MS || (ended && keys->warned_ms < until_ms)) &&
		td_keys_warning(keys, text, sizeof(text))) {
		keys->warned_ms = now_ms;
		rt_log(ended ? RT_LOG_ERROR : RT_LOG_WARN, "tls", "%s", text);
	}
}

static void keys_trouble(struct td_keys *keys, const struct rt_errinfo *info)
{
	uv_mutex_lock(&keys->lock);
	keys->trouble = *info;
	uv_mutex_unlock(&keys->lock);
}

static void keys_tend(struct td_keys *keys)
{
	struct rt_errinfo info = {0};
	uv_mutex_lock(&keys->tending);
	rt_err err = keys->config->safety.certificate != NULL ? td_keys_files_tend(keys, &info)
							      : td_keys_auto_tend(keys, &info);
	if (err != RT_OK && err != RT_E_AGAIN && strcmp(keys->said, info.text) != 0) {
		rt_log(RT_LOG_WARN, "tls", "%s%s", info.text,
			keys->shown.ca != NULL ? "; the certificate stays as it is" : "");
	}
	if (err != RT_E_AGAIN) {
		snprintf(keys->said, sizeof(keys->said), "%s", err == RT_OK ? "" : info.text);
		uv_mutex_lock(&keys->lock);
		snprintf(keys->renewal_error, sizeof(keys->renewal_error), "%s",
			keys->shown.ca != NULL ? keys->said : "");
		uv_mutex_unlock(&keys->lock);
	}
	keys_warn(keys);
	uv_mutex_unlock(&keys->tending);
	if (err != RT_OK && !keys->config->writes) {
		keys_trouble(keys, &info);
	}
}

static rt_err keys_given(void *arg, const char *authority, struct rt_errinfo *info)
{
	struct td_keys *keys = arg;
	uv_mutex_lock(&keys->tending);
	rt_err err = td_keys_auto_adopt(keys, authority, info);
	uv_mutex_unlock(&keys->tending);
	return err;
}

/* said: what the log has of it. */
static void keys_stand(
	struct td_keys *keys, struct sh_node *node, bool quiet, struct rt_errinfo *said)
{
	struct rt_errinfo info = {0};
	char fingerprint[RT_TLS_FINGERPRINT];
	uv_mutex_lock(&keys->lock);
	bool holds = keys->authority != NULL && keys->shown.ca != NULL;
	memcpy(fingerprint, keys->shown.fingerprint, sizeof(fingerprint));
	uv_mutex_unlock(&keys->lock);
	enum sh_standing standing = sh_node_stand(node, holds ? fingerprint : NULL, &info);
	if (standing == SH_STANDING_MAKE) {
		(void)keys_given(keys, NULL, &info);
	}
	uv_mutex_lock(&keys->lock);
	keys->stands = standing == SH_STANDING_GOOD;
	uv_mutex_unlock(&keys->lock);
	keys_trouble(keys, &info);
	if (info.code != RT_OK && !quiet && strcmp(said->text, info.text) != 0) {
		*said = info;
		bool cut_off = !holds && keys->config->safety.certificate == NULL &&
			       !keys->config->safety.lenient;
		rt_log(RT_LOG_WARN, "tls",
			"the keys of this node are not settled with its cluster: %s%s", info.text,
			cut_off ? ". A member gets the authority while all nodes run with "
				  "--insecure-listen-anywhere, or as a copy of "
				  "tls/" TD_KEYS_AUTHORITY " of another"
				: "");
	}
}

static void keys_keep(void *arg)
{
	struct td_keys *keys = arg;
	struct rt_errinfo said = {0};
	uint32_t steps = 0;
	(void)prctl(PR_SET_NAME, "td-keys");
	uv_mutex_lock(&keys->lock);
	while (!keys->stopping) {
		struct sh_node *node = keys->stands ? NULL : keys->node;
		uv_mutex_unlock(&keys->lock);
		keys_tend(keys);
		if (node != NULL) {
			keys_stand(keys, node, ++steps < QUIET_STEPS, &said);
		}
		uv_mutex_lock(&keys->lock);
		bool hurry = keys->node != NULL && !keys->stands && steps < HURRY_STEPS;
		if (!keys->stopping) {
			(void)uv_cond_timedwait(&keys->woken, &keys->lock,
				(hurry ? HURRY_MS : TEND_MS) * RT_NS_PER_MS);
		}
	}
	uv_mutex_unlock(&keys->lock);
}

/* ---- life ---- */

/* An invitation says whom to trust only until the node is a member: the authority may change. */
static char *keys_join_ca(const struct td_keys *keys)
{
	const struct td_config_safety *safety = &keys->config->safety;
	bool invited = safety->token[0] != '\0' && !sh_node_has_data(keys->config->data);
	if (invited &&
		(safety->automatic || strcmp(safety->fingerprint, keys->shown.fingerprint) == 0)) {
		return RT_MUST(strdup(safety->fingerprint));
	}
	if (safety->authorities != NULL) {
		return RT_MUST(strdup(safety->authorities));
	}
	return keys->shown.ca != NULL ? RT_MUST(strdup(keys->shown.fingerprint)) : NULL;
}

static rt_err keys_build(struct td_keys *keys, struct rt_errinfo *info)
{
	const struct td_config *config = keys->config;
	if (config->writes && !config->create && !sh_node_has_data(config->data)) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "no store in %s", config->data);
	}
	RT_TRY(config->safety.certificate != NULL ? td_keys_files_tend(keys, info)
						  : td_keys_auto_open(keys, info));
	if (config->writes) {
		RT_TRY(keys_open_identity(keys, info));
	}
	keys->join_ca = keys_join_ca(keys);
	keys->running = uv_thread_create(&keys->thread, keys_keep, keys) == 0;
	return keys->running ? RT_OK : rt_errinfo_set(info, RT_E_NOMEM, "tls: no thread");
}

rt_err td_keys_open(const struct td_config *config, const char *feed, struct td_keys **out,
	struct rt_errinfo *info)
{
	if (!config->safety.encrypts) {
		*out = NULL;
		return RT_OK;
	}
	struct td_keys *keys = RT_MUST(calloc(1, sizeof(*keys)));
	keys->config = config;
	keys->feed = feed;
	keys->dir = ps_path(config->data, "tls");
	keys->tls = RT_MUST(rt_tls_new());
	uv_mutex_init(&keys->tending);
	uv_mutex_init(&keys->lock);
	uv_cond_init(&keys->woken);
	rt_err err = keys_build(keys, info);
	if (err != RT_OK) {
		td_keys_free(keys);
		return err;
	}
	*out = keys;
	return RT_OK;
}

struct rt_tls *td_keys_tls(const struct td_keys *keys)
{
	return keys == NULL ? NULL : keys->tls;
}

static char *keys_authority(void *arg)
{
	struct td_keys *keys = arg;
	uv_mutex_lock(&keys->lock);
	char *copy = keys->authority == NULL ? NULL : RT_MUST(strdup(keys->authority));
	uv_mutex_unlock(&keys->lock);
	return copy;
}

struct sh_node_keys td_keys_of_node(struct td_keys *keys)
{
	if (keys == NULL) {
		return (struct sh_node_keys){0};
	}
	const char *token = keys->config->safety.token;
	return (struct sh_node_keys){.tls = keys->tls,
		.identity = keys->identity,
		.lenient = keys->config->safety.lenient,
		.shares = keys->config->safety.certificate == NULL,
		.invitation = token[0] != '\0' ? token : NULL,
		.ca = keys->join_ca,
		.authority = keys_authority,
		.given = keys_given,
		.arg = keys};
}

void td_keys_use(struct td_keys *keys, struct sh_node *node)
{
	if (keys != NULL) {
		uv_mutex_lock(&keys->lock);
		keys->node = node;
		uv_cond_signal(&keys->woken);
		uv_mutex_unlock(&keys->lock);
	}
}

rt_err td_keys_settled(struct td_keys *keys, struct rt_errinfo *info)
{
	if (keys == NULL) {
		return RT_OK;
	}
	uv_mutex_lock(&keys->lock);
	bool settled = keys->shown.ca != NULL && (keys->stands || !keys->config->writes);
	*info = keys->trouble;
	uv_mutex_unlock(&keys->lock);
	if (settled) {
		return RT_OK;
	}
	return info->code == RT_E_INVAL || info->code == RT_E_VERSION ? info->code : RT_E_AGAIN;
}

bool td_keys_fingerprint(struct td_keys *keys, char out[RT_TLS_FINGERPRINT])
{
	uv_mutex_lock(&keys->lock);
	memcpy(out, keys->shown.fingerprint, RT_TLS_FINGERPRINT);
	uv_mutex_unlock(&keys->lock);
	return out[0] != '\0';
}

void td_keys_stop(struct td_keys *keys)
{
	if (keys == NULL || !keys->running) {
		return;
	}
	uv_mutex_lock(&keys->lock);
	keys->stopping = true;
	uv_cond_signal(&keys->woken);
	uv_mutex_unlock(&keys->lock);
	(void)uv_thread_join(&keys->thread);
	keys->running = false;
}

void td_keys_leave(struct td_keys *keys)
{
	struct rt_errinfo info = {0};
	if (keys != NULL && ps_file_remove(keys->dir, TD_KEYS_AUTHORITY, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "tls", "the authority's key is still here: %s", info.text);
	}
}

void td_keys_free(struct td_keys *keys)
{
	if (keys == NULL) {
		return;
	}
	td_keys_stop(keys);
	for (size_t i = 0; i < TD_KEYS_FILES; i++) {
		td_keys_forget(keys->seen[i]);
	}
	rt_secret_free(keys->authority);
	rt_identity_free(keys->identity);
	rt_tls_free(keys->tls);
	uv_cond_destroy(&keys->woken);
	uv_mutex_destroy(&keys->lock);
	uv_mutex_destroy(&keys->tending);
	free(keys->shown.ca);
	free(keys->join_ca);
	free(keys->dir);
	free(keys);
}
