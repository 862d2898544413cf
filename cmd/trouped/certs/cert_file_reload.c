/* cert_file_reload.c - reloads the operator's certificate files (--tls-cert). Each check reads the
 * files whole and by name, so it does not matter how they are replaced. Changed files are installed
 * once two consecutive checks read the same contents. A certificate that other nodes would reject
 * never replaces an unexpired one that they accept. */
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/certs/certs_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define TRY_STEPS 16u

/* Reads the certificate, key and CA files. Returns RT_E_AGAIN if a certificate is already in use
 * and the files have changed since the last call. */
static rt_err cert_files_read(struct td_certs *certs, struct rt_errinfo *info)
{
	const struct td_config *config = certs->config;
	const char *const paths[TD_CERTS_FILES] = {
		config->security.certificate, config->security.key, config->security.authorities};
	static const char *const options[TD_CERTS_FILES] = {"tls-cert", "tls-key", "tls-ca"};
	bool changed = false;
	for (size_t i = 0; i < TD_CERTS_FILES; i++) {
		struct rt_bytes now = {0};
		rt_err err = paths[i] == NULL ? RT_OK : td_certs_read(paths[i], &now, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "%s", options[i]);
		}
		if (!rt_bytes_equal(now, certs->seen[i])) {
			changed = true;
			certs->taken = false;
		}
		td_certs_wipe(certs->seen[i]);
		certs->seen[i] = now;
		if (paths[i] != NULL && now.size == 0) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "%s: %s is empty", options[i], paths[i]);
		}
	}
	return changed && certs->active.ca != NULL ? RT_E_AGAIN : RT_OK;
}

/* Returns true if another node with the same files would accept the certificate. Tests that by a
 * TLS handshake with itself. */
static bool cert_files_self_test(struct rt_tls *tls, char *why, size_t capacity)
{
	int pair[2];
	snprintf(why, capacity, "cannot create a socket pair to test it");
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0) {
		return false;
	}
	struct rt_tls_stream *sides[2] = {
		rt_tls_connect(tls, pair[0], NULL), rt_tls_accept(tls, pair[1], true)};
	int done = sides[0] != NULL && sides[1] != NULL ? 0 : -1;
	for (uint32_t step = 0; step < TRY_STEPS && done >= 0; step++) {
		done = rt_tls_handshake(sides[step % 2]);
		if (done < 0) {
			snprintf(why, capacity, "%s", rt_tls_end_reason(sides[step % 2]));
		}
	}
	for (size_t i = 0; i < 2; i++) {
		rt_tls_close(sides[i]);
		(void)close(pair[i]);
	}
	return done > 0;
}

static rt_err cert_files_install(struct td_certs *certs, struct rt_tls *trial,
	const struct rt_tls_settings *settings, struct rt_errinfo *info)
{
	char why[256];
	RT_TRY(rt_tls_set(trial, settings, info));
	const struct rt_certificate_info own = td_certs_facts(trial);
	uint64_t now_ms = rt_clock_wall_ms();
	bool fit = cert_files_self_test(trial, why, sizeof(why));
	if (now_ms < td_certs_expires_ms(certs) && certs->fit && !fit) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "other nodes would reject the new certificate: %s", why);
	}
	/* Do not join with a certificate that fails the self-test: this node would become a member
	 * whose connections no other node accepts. */
	if (!fit && certs->config->join.count > 0 && !sh_node_has_data(certs->config->data)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "other nodes would reject this certificate: %s", why);
	}
	uint64_t quarter_ms = own.until_ms > own.from_ms ? (own.until_ms - own.from_ms) / 4 : 0;
	RT_TRY(td_certs_install(certs, settings,
		quarter_ms < TD_CERTS_WARN_BEFORE_MS ? quarter_ms : TD_CERTS_WARN_BEFORE_MS, info));
	if (!fit && certs->config->writes) {
		rt_log(RT_LOG_WARN, "tls",
			"other nodes would reject this certificate: %s. It must be signed by a CA "
			"in --tls-ca, and be valid for servers",
			why);
	}
	certs->fit = fit && certs->config->writes;
	certs->taken = true;
	return RT_OK;
}

rt_err td_cert_files_refresh(struct td_certs *certs, struct rt_errinfo *info)
{
	RT_TRY(cert_files_read(certs, info));
	if (certs->taken) {
		return RT_OK;
	}
	struct rt_tls_settings settings = {.chain = certs->seen[TD_CERTS_CHAIN],
		.key = certs->seen[TD_CERTS_KEY],
		.trust = certs->seen[TD_CERTS_TRUST],
		/* Accept a peer's server certificate as its client certificate: membership is
		 * proved by the peer's identity key. */
		.takes_servers = true};
	struct rt_tls *trial = RT_MUST(rt_tls_new());
	char *top = NULL;
	/* Without --tls-ca, trust the CA of this node's own certificate, so other nodes must have
	 * the same CA. */
	if (settings.trust.size == 0 && rt_tls_set(trial, &settings, NULL) == RT_OK) {
		top = RT_MUST(rt_tls_own_ca(trial));
		settings.trust = rt_bytes_str(top);
	}
	rt_err err = cert_files_install(certs, trial, &settings, info);
	free(top);
	rt_tls_free(trial);
	return err == RT_OK ? err
			    : rt_errinfo_wrap(info, err, "tls-cert %s",
				      certs->config->security.certificate);
}
