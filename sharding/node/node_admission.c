/* node_admission.c - queues or rejects calls while the node is not serving, because it is opening
 * its store, waiting for a cluster, or waiting for an operator's decision. Also serves the
 * readiness check, and the call "presence", which asks who this node is. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/operations.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/cluster/version.h"
#include "sharding/node/node_core.h"

#define RETRY_MS      500u
#define READY_LOOK_MS 20u

/* ---- presence: the node's identity ---- */

/* Writes the value that identifies this node in the response to "presence". Any caller may make
 * that call, so a TLS node gives its public identity key instead of the key with which it joins. */
void sh_node_alias(const struct sh_node *node, char out[SH_ID_CHARS + 1])
{
	const struct rt_identity *identity = node->options.keys.identity;
	memcpy(out, identity != NULL ? rt_identity_public(identity) : node->self.key, SH_ID_CHARS);
	out[SH_ID_CHARS] = '\0';
}

/* Responds to the call "presence", which asks who this node is. A node without data has no node id
 * yet, and responds with its alias. The caller holds the node's mutex. */
static void admission_presence(struct sh_node *node, struct ac_call *call)
{
	char alias[SH_ID_CHARS + 1];
	Troupe__Cluster__Presence presence = TROUPE__CLUSTER__PRESENCE__INIT;
	if (node->self.node != 0) {
		presence.cluster = node->self.cluster;
		presence.node = node->self.node;
		presence.peer = (char *)(uintptr_t)sh_peers_url(node->membership.peers);
	} else {
		sh_node_alias(node, alias);
		presence.key = alias;
		presence.founder = node->membership.founder;
	}
	ac_call_reply(call, &presence.base);
}

void sh_node_presence(struct sh_node *node, struct ac_call *call)
{
	uv_mutex_lock(&node->mutex);
	admission_presence(node, call);
	uv_mutex_unlock(&node->mutex);
}

/* ---- admission ---- */

static void admission_status(const struct sh_node *node, struct ac_call *call, const char *why)
{
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "{");
	sh_version_add_json(&text);
	pr_json_bool(&text, PR_FIELD(serving), false);
	pr_json_text(&text, PR_FIELD(why), why);
	if (atomic_load(&node->admission.stranded)) {
		pr_json_bool(&text, PR_FIELD(stranded), true);
	}
	pr_buffer_str(&text, "}");
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

static void admission_answer(struct sh_node *node, struct ac_call *call, const char *why)
{
	if (call->operation == AC_OP_CLUSTER_PRESENCE) {
		sh_node_presence(node, call);
	} else if (call->in.kind == TROUPE__KIND__KIND_STATUS) {
		admission_status(node, call, why);
	} else {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS, "%s", why);
	}
	sh_node_return(call);
}

void sh_admission_set(struct sh_node *node, enum sh_admission_state state, const char *why)
{
	struct sh_admission *admission = &node->admission;
	struct ac_call *chain = NULL;
	uv_mutex_lock(&node->mutex);
	snprintf(admission->why, sizeof(admission->why), "%s", why);
	if (state != SH_ADMISSION_QUEUE) {
		chain = admission->waiting.first;
		admission->waiting = (struct ac_calls){0};
	}
	atomic_store_explicit(&admission->state, state, memory_order_release);
	uv_mutex_unlock(&node->mutex);
	if (state == SH_ADMISSION_OPEN && chain != NULL) {
		sh_node_submit(node, chain);
		return;
	}
	for (struct ac_call *next; chain != NULL; chain = next) {
		next = chain->next;
		chain->next = NULL;
		admission_answer(node, chain, why);
	}
}

struct rt_system *sh_node_threads(const struct sh_node *node)
{
	RT_ASSERT(node->running);
	return node->system;
}

bool sh_node_started(const struct sh_node *node)
{
	return atomic_load(&node->admission.state) != SH_ADMISSION_QUEUE &&
	       !atomic_load(&node->admission.stranded);
}

bool sh_node_unavailable(struct sh_node *node, char *why, size_t capacity)
{
	uv_mutex_lock(&node->mutex);
	bool shut = atomic_load_explicit(&node->admission.state, memory_order_relaxed) !=
		    SH_ADMISSION_OPEN;
	snprintf(why, capacity, "%s", node->admission.why);
	uv_mutex_unlock(&node->mutex);
	return shut;
}

/* Queues or rejects one call. Returns false if admission has opened in the meantime. */
static bool admission_take_one(struct sh_node *node, struct ac_call *call)
{
	struct sh_admission *admission = &node->admission;
	char why[sizeof(admission->why)];
	uv_mutex_lock(&node->mutex);
	int state = atomic_load_explicit(&admission->state, memory_order_relaxed);
	memcpy(why, admission->why, sizeof(why));
	/* Respond to the call "presence" while holding the mutex, because a new node may open its
	 * store and get its id as soon as the mutex is released. */
	bool told = call->operation == AC_OP_CLUSTER_PRESENCE &&
		    (state == SH_ADMISSION_CLOSED ||
			    (state == SH_ADMISSION_QUEUE && node->membership.is_checking_join));
	if (state == SH_ADMISSION_QUEUE && !told) {
		ac_calls_add(&admission->waiting, call);
	}
	if (told) {
		admission_presence(node, call);
	}
	uv_mutex_unlock(&node->mutex);
	if (told) {
		sh_node_return(call);
	} else if (state == SH_ADMISSION_CLOSED) {
		admission_answer(node, call, why);
	}
	return state != SH_ADMISSION_OPEN;
}

void sh_admission_take(struct sh_node *node, struct ac_call *chain)
{
	for (struct ac_call *next; chain != NULL; chain = next) {
		next = chain->next;
		chain->next = NULL;
		chain->heap = NULL;
		chain->out = (struct pr_answer){0};
		ac_call_look_up(chain);
		if (!admission_take_one(node, chain)) {
			sh_node_submit(node, chain);
		}
	}
}

/* ---- readiness ---- */

static void admission_count(struct sh_node *node, struct sh_region *region)
{
	atomic_fetch_add(&node->leaderless, sh_region_leaderless(region));
	sh_node_step_done(node);
}

/* Returns true if admission is open, and this node knows the leader of every group. */
static bool admission_ready(struct sh_node *node)
{
	if (atomic_load_explicit(&node->admission.state, memory_order_acquire) !=
		SH_ADMISSION_OPEN) {
		return false;
	}
	atomic_store(&node->leaderless, 0);
	sh_node_on_threads(node, admission_count);
	return atomic_load(&node->leaderless) == 0;
}

bool sh_node_wait_ready(struct sh_node *node, uint32_t timeout_ms)
{
	uint64_t end = rt_clock_now_ns() + timeout_ms * RT_NS_PER_MS;
	while (!admission_ready(node)) {
		if (rt_clock_now_ns() >= end) {
			return false;
		}
		uv_sleep(READY_LOOK_MS);
	}
	return true;
}
