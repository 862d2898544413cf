/* transport_auth.c - authenticates the other side of a handshake: signs and verifies identities,
 * checks cluster, node id and incarnation, and words the refusals. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "sharding/transport/transport_core.h"

#define REASON_BYTES 512u

/* Each kind of message is signed for its own purpose, so a hello cannot be replayed as a
 * welcome. */
static const char *const purposes[] = {[SH_HELLO] = "troupe node hello",
	[SH_WELCOME] = "troupe node welcome",
	[SH_REFUSAL] = "troupe node refusal"};

bool sh_auth_is_strict(const struct sh_transport *transport)
{
	return transport->options.security.tls != NULL && !transport->options.security.lenient;
}

struct sh_identity sh_auth_self(const struct sh_remote *remote)
{
	const struct sh_transport_options *options = &remote->transport->options;
	struct sh_identity self = options->self;
	if (options->port->recall != NULL) {
		options->port->recall(options->arg, remote->node, self.stamp);
	}
	return self;
}

bool sh_auth_send(
	const struct sh_transport *transport, struct sh_watch *watch, struct sh_handshake *words)
{
	const struct rt_identity *identity = transport->options.security.identity;
	uint8_t binding[RT_TLS_BINDING_BYTES];
	uint8_t buffer[SH_HANDSHAKE_MAX];
	if (watch->tls != NULL && rt_tls_binding(watch->tls, binding)) {
		memcpy(words->who.identity, rt_identity_public(identity), RT_IDENTITY_CHARS + 1);
		rt_identity_sign(identity, purposes[words->kind],
			rt_bytes_of(binding, sizeof(binding)), words->proof);
	}
	const struct iovec whole = {buffer, sh_handshake_encode(words, buffer)};
	return sh_watch_write(watch, &whole, 1) == whole.iov_len;
}

static bool auth_is_proven(struct sh_watch *watch, const struct sh_handshake *words)
{
	uint8_t binding[RT_TLS_BINDING_BYTES];
	return watch->tls != NULL && rt_tls_binding(watch->tls, binding) &&
	       rt_identity_verify(words->who.identity, purposes[words->kind],
		       rt_bytes_of(binding, sizeof(binding)), words->proof);
}

rt_err sh_auth_recv(struct sh_watch *watch, uint8_t *buffer, size_t *have, struct sh_handshake *out,
	const char **why)
{
	const struct iovec capacity = {buffer + *have, SH_HANDSHAKE_MAX - *have};
	ssize_t got = sh_watch_read(watch, &capacity, 1, why);
	if (got <= 0) {
		return got == 0 ? RT_E_AGAIN : RT_E_IO;
	}
	*have += (size_t)got;
	size_t size = SH_HANDSHAKE_HEAD;
	if (*have >= size) {
		RT_TRY(sh_handshake_size(buffer, &size));
	}
	if (*have < size) {
		return RT_E_AGAIN;
	}
	rt_err err = sh_handshake_decode(rt_bytes_of(buffer, *have), out);
	if (err != RT_OK || !auth_is_proven(watch, out)) {
		out->who.identity[0] = '\0';
	}
	return err;
}

/* Returns the URL by which an error text names the node: its URL for clients or, if it serves no
 * clients yet, its URL for other nodes. */
static const char *auth_place_of(const struct sh_identity *who)
{
	if (who->rpc != NULL && who->rpc[0] != '\0') {
		return who->rpc;
	}
	return who->peer != NULL && who->peer[0] != '\0' ? who->peer : "an unknown URL";
}

/* Writes the reason to `why`, followed by which node refuses which. Always returns false. */
RT_PRINTF(4, 5)
static bool auth_refuse(struct sh_transport *transport, const struct sh_identity *whom, char *why,
	const char *format, ...)
{
	const struct sh_identity *self = &transport->options.self;
	char reason[REASON_BYTES];
	va_list args;
	va_start(args, format);
	(void)vsnprintf(reason, sizeof(reason), format, args);
	va_end(args);
	(void)snprintf(why, SH_REFUSAL_MAX + 1,
		"%s (node %" PRIu64 " at %s refuses node %" PRIu64 " at %s)", reason, self->node,
		auth_place_of(self), whom->node, auth_place_of(whom));
	return false;
}

bool sh_auth_version(struct sh_transport *transport, const struct sh_handshake *hello, char *why)
{
	return auth_refuse(transport, &hello->who, why,
		"this node speaks versions %u to %u of the protocol between nodes, not %u to %u",
		SH_VERSION_MIN, SH_VERSION_MAX, hello->version_min, hello->version_max);
}

static bool auth_running(struct sh_transport *transport, const struct sh_identity *old,
	const struct sh_identity *new, char *why)
{
	return auth_refuse(transport, new, why,
		"node %" PRIu64 SH_REFUSAL_RUNNING " (instance %016" PRIx64
		", %s; this one is instance %016" PRIx64 ")",
		old->node, old->instance, auth_place_of(old), new->instance);
}

static bool auth_check_who(
	struct sh_transport *transport, const struct sh_handshake *words, char *why)
{
	const struct sh_identity *who = &words->who;
	char reason[REASON_BYTES] = "";
	if (sh_auth_is_strict(transport) && who->identity[0] == '\0') {
		return auth_refuse(transport, who, why, "the peer has not proven an identity");
	}
	if (!transport->options.port->known(transport->options.arg, who, reason, sizeof(reason))) {
		reason[sizeof(reason) - 1] = '\0';
		if (reason[0] != '\0') {
			return auth_refuse(transport, who, why, "%s", reason);
		}
		return auth_refuse(
			transport, who, why, "node %" PRIu64 " is not known here", who->node);
	}
	const struct sh_remote *remote = sh_transport_remote(transport, who->node);
	if (words->version_max < SH_VERSION_STAMPS && remote != NULL &&
		who->incarnation < remote->incarnation) {
		return auth_refuse(transport, who, why,
			"the peer runs on an old copy of the data of node %" PRIu64
			": incarnation %" PRIu64 ", but %" PRIu64 " has connected before",
			who->node, who->incarnation, remote->incarnation);
	}
	return true;
}

bool sh_auth_hello(struct sh_transport *transport, const struct sh_handshake *hello, char *why)
{
	const struct sh_transport_port *port = transport->options.port;
	const struct sh_identity *self = &transport->options.self;
	const struct sh_identity *who = &hello->who;
	if (strcmp(self->cluster, who->cluster) != 0) {
		/* The peer claims to be of another cluster. A node that requires TLS cannot verify
		 * that claim, so it does not pass it to port->foreign. */
		if (port->foreign != NULL && !sh_auth_is_strict(transport)) {
			port->foreign(transport->options.arg, who, hello->target);
		}
		return auth_refuse(transport, who, why, SH_REFUSAL_OTHER "%s, not %s",
			self->cluster, who->cluster);
	}
	if (hello->target != self->node) {
		return auth_refuse(transport, who, why,
			SH_REFUSAL_NODE "%" PRIu64 ", this is node %" PRIu64, hello->target,
			self->node);
	}
	if (who->node == self->node) {
		return auth_running(transport, self, who, why);
	}
	return auth_check_who(transport, hello, why);
}

bool sh_auth_welcome(const struct sh_remote *remote, const struct sh_handshake *welcome, char *why)
{
	struct sh_transport *transport = remote->transport;
	const struct sh_identity *self = &transport->options.self;
	const struct sh_identity *who = &welcome->who;
	if (welcome->version_min != welcome->version_max || welcome->version_min < SH_VERSION_MIN ||
		welcome->version_min > SH_VERSION_MAX) {
		return sh_auth_version(transport, welcome, why);
	}
	if (strcmp(self->cluster, who->cluster) != 0) {
		return auth_refuse(transport, who, why, "the peer belongs to cluster %s, not %s",
			who->cluster, self->cluster);
	}
	if (who->node != remote->node) {
		return auth_refuse(transport, who, why,
			"wanted node %" PRIu64 ", found node %" PRIu64, remote->node, who->node);
	}
	return auth_check_who(transport, welcome, why);
}

void sh_auth_duplicate(const struct sh_inbound *old, const struct sh_handshake *hello, char *why)
{
	RT_ASSERT(old->hello->who.instance != hello->who.instance);
	(void)auth_running(old->transport, &old->hello->who, &hello->who, why);
}
