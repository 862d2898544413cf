/* certs.c - opens the node's certificate, runs the thread that keeps it current, warns before it
 * expires, and reads and writes the files in DATA/tls/. */
#include <errno.h>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/trouped/alerts/alerts.h"
#include "cmd/trouped/certs/certs_core.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/instant.h"
#include "runtime/base/log.h"
#include "runtime/base/shell.h"

#define IDENTITY       "identity.pem"
#define REFRESH_MS     500u
#define HURRY_MS       20u /* the delay between the first attempts to announce the certificate */
#define HURRY_STEPS    8u
/* attempts to announce the certificate before the node logs why it is still waiting */
#define QUIET_STEPS    (HURRY_STEPS + 6u)
#define HOUR_MS        UINT64_C(3600000)
/* expiry times this close count as equal, as when one script made both certificates */
#define SAME_EXPIRY_MS 60000u
#define WARN_AGAIN_MS  (24 * HOUR_MS)

/* ---- files ---- */

void td_certs_wipe(struct rt_bytes bytes)
{
	if (bytes.data != NULL) {
		explicit_bzero((void *)(uintptr_t)bytes.data, bytes.size);
	}
	rt_bytes_free(bytes);
}

static rt_err certs_read_open(
	int fd, const char *path, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct stat file;
	if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s is not a regular file", path);
	}
	size_t size = (size_t)file.st_size;
	if (size > RT_TLS_PEM_BYTES) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "%s has %zu bytes, but the limit is %u",
			path, size, RT_TLS_PEM_BYTES);
	}
	uint8_t *data = RT_MUST(calloc(1, size + 1));
	rt_err err = ps_file_read_at(fd, path, 0, data, size, info);
	if (err == RT_OK) {
		*out = rt_bytes_of(data, size);
	} else {
		td_certs_wipe(rt_bytes_of(data, size));
	}
	return err;
}

rt_err td_certs_read(const char *path, struct rt_bytes *out, struct rt_errinfo *info)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0) {
		int code = errno;
		rt_err err = ps_file_failed(info, "read", path, -code);
		return code == ENOENT ? RT_E_NOTFOUND : err;
	}
	rt_err err = certs_read_open(fd, path, out, info);
	(void)close(fd);
	return err;
}

rt_err td_certs_load(
	const struct td_certs *certs, const char *name, char **out, struct rt_errinfo *info)
{
	struct rt_bytes bytes = {0};
	char *path = ps_path(certs->dir, name);
	rt_err err = td_certs_read(path, &bytes, info);
	free(path);
	*out = (char *)(uintptr_t)bytes.data;
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

/* Writes and syncs a key or certificate. The file is always created anew: another user may still
 * have the old file open from a time when its mode allowed that. */
static rt_err certs_write(const char *path, const char *text, mode_t mode, struct rt_errinfo *info)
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

rt_err td_certs_save(
	const struct td_certs *certs, const char *name, const char *text, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_make(certs->dir, info));
	char *path = ps_path(certs->dir, name);
	char *fresh = ps_concat(path, ".new");
	rt_err err = certs_write(fresh, text, strcmp(name, TD_CERTS_CA) == 0 ? 0644 : 0600, info);
	if (err == RT_OK) {
		err = ps_dir_rename(certs->dir, fresh, path, info);
	} else {
		(void)unlink(fresh);
	}
	free(fresh);
	free(path);
	return err;
}

/* Loads or creates the node's identity key. A data directory whose store was deleted is a new node,
 * and gets a new key. */
static rt_err certs_open_identity(struct td_certs *certs, struct rt_errinfo *info)
{
	char *pem = NULL;
	if (!sh_node_is_blank(certs->config->data)) {
		RT_TRY(td_certs_load(certs, IDENTITY, &pem, info));
	}
	rt_err err = RT_OK;
	if (pem == NULL) {
		pem = rt_identity_generate();
		err = td_certs_save(certs, IDENTITY, pem, info);
	}
	certs->identity = rt_identity_new(pem);
	rt_secret_free(pem);
	if (certs->identity == NULL) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s/" IDENTITY " does not contain an Ed25519 private key", certs->dir);
	}
	return err;
}

/* ---- the active certificate and its expiry ---- */

/* Describes the certificate in `pem`, and frees `pem`. */
static struct rt_certificate_info certs_facts_of(char *pem)
{
	struct rt_certificate_info facts = {0};
	if (pem != NULL && rt_tls_describe(rt_bytes_str(pem), &facts, NULL) != RT_OK) {
		facts = (struct rt_certificate_info){0};
	}
	free(pem);
	return facts;
}

struct rt_certificate_info td_certs_facts(struct rt_tls *tls)
{
	return certs_facts_of(rt_tls_own(tls));
}

/* Writes a time as 2026-01-31 12:00:00 UTC. */
static void certs_format_time(uint64_t ms, char out[32])
{
	char instant[RT_INSTANT_CHARS];
	rt_instant_print(ms, instant);
	snprintf(out, 32, "%.10s %.8s UTC", instant, instant + 11);
}

/* Records which CA of the chain expires first, and when to warn of that. A short-lived CA that
 * outlasts the certificate is replaced by the next renewal, so its warning begins only in the last
 * quarter of its life. */
static void certs_note_issuer(struct rt_tls *tls, struct td_active_cert *active)
{
	struct rt_certificate_info issuer;
	active->issuer.until_ms = active->issuer.warn_ms = UINT64_MAX;
	if (!rt_tls_first_expiring_ca(tls, &issuer)) {
		return;
	}
	uint64_t quarter_ms =
		issuer.until_ms > issuer.from_ms ? (issuer.until_ms - issuer.from_ms) / 4 : 0;
	bool outlasts = issuer.until_ms + SAME_EXPIRY_MS >= active->until_ms;
	uint64_t before_ms = outlasts && quarter_ms < TD_CERTS_WARN_BEFORE_MS
				     ? quarter_ms
				     : TD_CERTS_WARN_BEFORE_MS;
	snprintf(active->issuer.name, sizeof(active->issuer.name), "%s", issuer.subject);
	active->issuer.until_ms = issuer.until_ms;
	active->issuer.warn_ms = issuer.until_ms > before_ms ? issuer.until_ms - before_ms : 0;
}

rt_err td_certs_install(struct td_certs *certs, const struct rt_tls_settings *settings,
	uint64_t warn_before_ms, struct rt_errinfo *info)
{
	char until[32];
	RT_TRY(rt_tls_set(certs->tls, settings, info));
	const struct rt_certificate_info own = td_certs_facts(certs->tls);
	struct td_active_cert active = {.ca = RT_MUST(rt_tls_own_ca(certs->tls)),
		.until_ms = own.until_ms,
		.warn_ms = own.until_ms > warn_before_ms ? own.until_ms - warn_before_ms : 0};
	const struct rt_certificate_info top = certs_facts_of(RT_MUST(strdup(active.ca)));
	memcpy(active.fingerprint, top.fingerprint, sizeof(active.fingerprint));
	certs_note_issuer(certs->tls, &active);
	uv_mutex_lock(&certs->thread.lock);
	certs->announced =
		certs->announced && strcmp(certs->active.fingerprint, active.fingerprint) == 0;
	free(certs->active.ca);
	certs->active = active;
	uv_mutex_unlock(&certs->thread.lock);
	certs->warned_ms = 0;
	certs_format_time(own.until_ms, until);
	rt_log(RT_LOG_INFO, "tls", "using a certificate for %s, valid until %s, from the CA %s",
		own.names, until, active.fingerprint);
	return RT_OK;
}

uint64_t td_certs_expires_ms(const struct td_certs *certs)
{
	const struct td_active_cert *active = &certs->active;
	return active->issuer.until_ms < active->until_ms ? active->issuer.until_ms
							  : active->until_ms;
}

bool td_certs_warning(const struct td_certs *certs, char *out, size_t capacity)
{
	/* Indexed by whether a CA is expiring, then by whether --tls-cert is used. */
	static const char *const advice[2][2] = {
		{"automatic renewal keeps failing, and the log says why: journalctl -u trouped -g "
		 "module=tls",
			"replace the certificate file, and the key file if the key is new; no "
			"restart is needed: cp NEW.pem "},
		{"replace the cluster's CA as docs/tls.md describes; to see the current CA: troupe "
		 "cluster authority",
			"install a renewed CA certificate in the chain, and in --tls-ca and at the "
			"clients if they have the old one; no restart is needed: cp NEW.pem "}};
	const struct td_active_cert *active = &certs->active;
	const char *path = certs->config->security.certificate;
	uint64_t now_ms = rt_clock_wall_ms();
	bool ca = now_ms >= active->issuer.warn_ms &&
		  (active->issuer.until_ms <= active->until_ms || now_ms < active->warn_ms);
	if (active->ca == NULL || (!ca && now_ms < active->warn_ms)) {
		return false;
	}
	uint64_t until_ms = ca ? active->issuer.until_ms : active->until_ms;
	char whose[192] = "this node", until[32];
	struct rt_shell_word file = {""};
	if (ca) {
		snprintf(whose, sizeof(whose),
			"the CA '%s', on which this node's certificate depends,",
			active->issuer.name);
	}
	if (path != NULL) {
		rt_shell_quote(path, &file);
	}
	certs_format_time(until_ms, until);
	snprintf(out, capacity,
		"the certificate of %s %s at %s, and %snobody can connect; %s%.500s", whose,
		now_ms < until_ms ? "expires" : "has expired", until,
		now_ms < until_ms ? "then " : "", advice[ca][path != NULL], file.text);
	return true;
}

/* ---- the renewal thread ---- */

/* Logs the expiry warning once a day, and again at the expiry. */
static void certs_warn(struct td_certs *certs)
{
	char text[TD_CERTS_WARNING];
	uint64_t now_ms = rt_clock_wall_ms();
	uint64_t until_ms = td_certs_expires_ms(certs);
	bool ended = now_ms >= until_ms;
	if ((now_ms >= certs->warned_ms + WARN_AGAIN_MS ||
		    (ended && certs->warned_ms < until_ms)) &&
		td_certs_warning(certs, text, sizeof(text))) {
		certs->warned_ms = now_ms;
		rt_log(ended ? RT_LOG_ERROR : RT_LOG_WARN, "tls", "%s", text);
	}
}

static void certs_set_error(struct td_certs *certs, const struct rt_errinfo *info)
{
	uv_mutex_lock(&certs->thread.lock);
	certs->last_error = *info;
	uv_mutex_unlock(&certs->thread.lock);
}

static void certs_refresh(struct td_certs *certs)
{
	struct rt_errinfo info = {0};
	uv_mutex_lock(&certs->refresh_lock);
	rt_err err = certs->config->security.certificate != NULL
			     ? td_cert_files_refresh(certs, &info)
			     : td_cluster_ca_refresh(certs, &info);
	if (err != RT_OK && err != RT_E_AGAIN && strcmp(certs->reported, info.text) != 0) {
		rt_log(RT_LOG_WARN, "tls", "%s%s", info.text,
			certs->active.ca != NULL ? "; the current certificate stays in use" : "");
	}
	if (err != RT_E_AGAIN) {
		snprintf(certs->reported, sizeof(certs->reported), "%s",
			err == RT_OK ? "" : info.text);
		uv_mutex_lock(&certs->thread.lock);
		snprintf(certs->renewal_error, sizeof(certs->renewal_error), "%s",
			certs->active.ca != NULL ? certs->reported : "");
		uv_mutex_unlock(&certs->thread.lock);
	}
	certs_warn(certs);
	uv_mutex_unlock(&certs->refresh_lock);
	if (err != RT_OK && !certs->config->writes) {
		certs_set_error(certs, &info);
	}
}

static rt_err certs_receive_authority(void *arg, const char *authority, struct rt_errinfo *info)
{
	struct td_certs *certs = arg;
	uv_mutex_lock(&certs->refresh_lock);
	rt_err err = td_cluster_ca_adopt(certs, authority, info);
	uv_mutex_unlock(&certs->refresh_lock);
	return err;
}

/* Announces the node's CA to the cluster. *reported is the last problem that was logged. */
static void certs_announce(
	struct td_certs *certs, struct sh_node *node, bool quiet, struct rt_errinfo *reported)
{
	struct rt_errinfo info = {0};
	char fingerprint[RT_TLS_FINGERPRINT];
	uv_mutex_lock(&certs->thread.lock);
	bool holds = certs->authority != NULL && certs->active.ca != NULL;
	memcpy(fingerprint, certs->active.fingerprint, sizeof(fingerprint));
	uv_mutex_unlock(&certs->thread.lock);
	enum sh_identity_step standing =
		sh_node_sync_identity(node, holds ? fingerprint : NULL, &info);
	if (standing == SH_IDENTITY_MAKE_CA) {
		(void)certs_receive_authority(certs, NULL, &info);
	}
	uv_mutex_lock(&certs->thread.lock);
	certs->announced = standing == SH_IDENTITY_DONE;
	uv_mutex_unlock(&certs->thread.lock);
	certs_set_error(certs, &info);
	if (info.code != RT_OK && !quiet && strcmp(reported->text, info.text) != 0) {
		*reported = info;
		bool cut_off = !holds && certs->config->security.certificate == NULL &&
			       !certs->config->security.lenient;
		rt_log(RT_LOG_WARN, "tls",
			"cannot sync this node's identity key and CA with its cluster yet: %s%s",
			info.text,
			cut_off ? ". A member receives the CA while all nodes run with "
				  "--insecure-listen-anywhere, or you can copy "
				  "tls/" TD_CERTS_AUTHORITY " from another member"
				: "");
	}
}

static void certs_run(void *arg)
{
	struct td_certs *certs = arg;
	struct rt_errinfo reported = {0};
	uint32_t steps = 0;
	(void)prctl(PR_SET_NAME, "td-certs");
	uv_mutex_lock(&certs->thread.lock);
	while (!certs->thread.stopping) {
		struct sh_node *node = certs->announced ? NULL : certs->node;
		uv_mutex_unlock(&certs->thread.lock);
		certs_refresh(certs);
		if (node != NULL) {
			certs_announce(certs, node, ++steps < QUIET_STEPS, &reported);
		}
		uv_mutex_lock(&certs->thread.lock);
		bool hurry = certs->node != NULL && !certs->announced && steps < HURRY_STEPS;
		if (!certs->thread.stopping) {
			(void)uv_cond_timedwait(&certs->thread.wake, &certs->thread.lock,
				(hurry ? HURRY_MS : REFRESH_MS) * RT_NS_PER_MS);
		}
	}
	uv_mutex_unlock(&certs->thread.lock);
}

/* ---- life cycle ---- */

/* Returns the CA to trust when joining, as a fingerprint or a file name. The invitation's
 * fingerprint applies only until the node is a member, because the CA may be replaced later. */
static char *certs_join_ca(const struct td_certs *certs)
{
	const struct td_config_security *security = &certs->config->security;
	bool invited = security->fingerprint[0] != '\0' && !sh_node_has_data(certs->config->data);
	if (invited && (security->automatic ||
			       strcmp(security->fingerprint, certs->active.fingerprint) == 0)) {
		return RT_MUST(strdup(security->fingerprint));
	}
	if (security->authorities != NULL) {
		return RT_MUST(strdup(security->authorities));
	}
	return certs->active.ca != NULL ? RT_MUST(strdup(certs->active.fingerprint)) : NULL;
}

static rt_err certs_build(struct td_certs *certs, struct rt_errinfo *info)
{
	const struct td_config *config = certs->config;
	if (config->writes && !config->create && !sh_node_has_data(config->data)) {
		return rt_errinfo_set(
			info, RT_E_NOTFOUND, "no store in %s, and --create is no", config->data);
	}
	RT_TRY(config->security.certificate != NULL ? td_cert_files_refresh(certs, info)
						    : td_cluster_ca_open(certs, info));
	if (config->writes) {
		RT_TRY(certs_open_identity(certs, info));
	}
	certs->join_ca = certs_join_ca(certs);
	return rt_background_start(&certs->thread, certs_run, certs)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM,
				 "tls: cannot start the thread that renews the certificate");
}

rt_err td_certs_open(const struct td_config *config, const char *feed, struct td_certs **out,
	struct rt_errinfo *info)
{
	if (!config->security.encrypts) {
		*out = NULL;
		return RT_OK;
	}
	struct td_certs *certs = RT_MUST(calloc(1, sizeof(*certs)));
	certs->config = config;
	certs->feed = feed;
	certs->dir = ps_path(config->data, "tls");
	certs->tls = RT_MUST(rt_tls_new());
	uv_mutex_init(&certs->refresh_lock);
	rt_background_init(&certs->thread);
	rt_err err = certs_build(certs, info);
	if (err != RT_OK) {
		td_certs_free(certs);
		return err;
	}
	*out = certs;
	return RT_OK;
}

struct rt_tls *td_certs_tls(const struct td_certs *certs)
{
	return certs == NULL ? NULL : certs->tls;
}

static char *certs_authority(void *arg)
{
	struct td_certs *certs = arg;
	uv_mutex_lock(&certs->thread.lock);
	char *copy = certs->authority == NULL ? NULL : RT_MUST(strdup(certs->authority));
	uv_mutex_unlock(&certs->thread.lock);
	return copy;
}

struct sh_node_keys td_certs_for_node(struct td_certs *certs)
{
	if (certs == NULL) {
		return (struct sh_node_keys){0};
	}
	const char *token = certs->config->security.token;
	return (struct sh_node_keys){.tls = certs->tls,
		.identity = certs->identity,
		.lenient = certs->config->security.lenient,
		.shares = certs->config->security.certificate == NULL,
		.invitation = token[0] != '\0' ? token : NULL,
		.bootstraps = certs->config->security.bootstrap != NULL,
		.ca = certs->join_ca,
		.authority = certs_authority,
		.given = certs_receive_authority,
		.arg = certs};
}

void td_certs_attach(struct td_certs *certs, struct sh_node *node)
{
	if (certs != NULL) {
		uv_mutex_lock(&certs->thread.lock);
		certs->node = node;
		uv_cond_signal(&certs->thread.wake);
		uv_mutex_unlock(&certs->thread.lock);
	}
}

rt_err td_certs_ready(struct td_certs *certs, struct rt_errinfo *info)
{
	if (certs == NULL) {
		return RT_OK;
	}
	uv_mutex_lock(&certs->thread.lock);
	bool settled = certs->active.ca != NULL && (certs->announced || !certs->config->writes);
	*info = certs->last_error;
	uv_mutex_unlock(&certs->thread.lock);
	if (settled) {
		return RT_OK;
	}
	return info->code == RT_E_INVAL || info->code == RT_E_VERSION ? info->code : RT_E_AGAIN;
}

bool td_certs_fingerprint(struct td_certs *certs, char out[RT_TLS_FINGERPRINT])
{
	uv_mutex_lock(&certs->thread.lock);
	memcpy(out, certs->active.fingerprint, RT_TLS_FINGERPRINT);
	uv_mutex_unlock(&certs->thread.lock);
	return out[0] != '\0';
}

void td_certs_stop(struct td_certs *certs)
{
	if (certs != NULL) {
		rt_background_stop(&certs->thread);
	}
}

void td_certs_leave(struct td_certs *certs)
{
	struct rt_errinfo info = {0};
	if (certs != NULL && ps_file_remove(certs->dir, TD_CERTS_AUTHORITY, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "tls",
			"cannot delete the CA's private key after leaving the cluster: %s",
			info.text);
	}
}

void td_certs_free(struct td_certs *certs)
{
	if (certs == NULL) {
		return;
	}
	td_certs_stop(certs);
	for (size_t i = 0; i < TD_CERTS_FILES; i++) {
		td_certs_wipe(certs->seen[i]);
	}
	rt_secret_free(certs->authority);
	rt_identity_free(certs->identity);
	rt_tls_free(certs->tls);
	rt_background_done(&certs->thread);
	uv_mutex_destroy(&certs->refresh_lock);
	free(certs->active.ca);
	free(certs->join_ca);
	free(certs->dir);
	free(certs);
}
