/* moments.c - sorts the operations of a history topologically, and gives each its earliest moment. */
#include "tests/clustersim/moments.h"

#include <stdlib.h>

#include "runtime/base/array.h"
#include "runtime/base/assert.h"

struct moments_graph {
	struct moments_node {
		uint32_t first_edge, waits_for;
	} *nodes;
	struct moments_edge {
		uint32_t to, next;
	} *edges; /* [0] ends a list */
	uint32_t edge_count;
};

uint32_t cs_moments_add(struct cs_moments *moments, struct cs_moment moment)
{
	RT_ARRAY_GROW(moments->all, moments->cap, moments->count + 1);
	moments->all[moments->count] = moment;
	return (uint32_t)moments->count++;
}

void cs_moments_access(struct cs_moments *moments, struct cs_access access)
{
	RT_ARRAY_GROW(moments->accesses, moments->access_cap, moments->access_count + 1);
	moments->accesses[moments->access_count++] = access;
}

/* The reads of a version come before the write that replaces it. */
static int moments_compare(const void *left, const void *right)
{
	const struct cs_access *a = left, *b = right;
	if (a->entity != b->entity) {
		return a->entity < b->entity ? -1 : 1;
	}
	if (a->seq != b->seq) {
		return a->seq < b->seq ? -1 : 1;
	}
	return (a->events > b->events) - (a->events < b->events);
}

static void moments_link(struct moments_graph *graph, uint32_t from, uint32_t to)
{
	graph->edges[++graph->edge_count] =
		(struct moments_edge){to, graph->nodes[from].first_edge};
	graph->nodes[from].first_edge = graph->edge_count;
	graph->nodes[to].waits_for++;
}

static void moments_link_all(struct cs_moments *moments, struct moments_graph *graph)
{
	const struct cs_access *all = moments->accesses;
	size_t from = 0; /* the entity's last write, or its first access */
	for (size_t i = 0; i < moments->access_count; i++) {
		from = all[from].entity == all[i].entity ? from : i;
		if (all[i].events > 0) {
			for (; from < i; from++) {
				moments_link(graph, all[from].moment, all[i].moment);
			}
		} else if (all[from].events > 0) {
			moments_link(graph, all[from].moment, all[i].moment);
		}
	}
}

const struct cs_moment *cs_moments_check(struct cs_moments *moments)
{
	struct moments_graph graph = {RT_MUST(calloc(moments->count + 1, sizeof(*graph.nodes))),
		RT_MUST(calloc(2 * moments->access_count + 1, sizeof(*graph.edges))), 0};
	uint32_t *sorted = RT_MUST(calloc(moments->count + 1, sizeof(*sorted))), count = 0;
	const struct cs_moment *wrong = NULL;
	if (moments->access_count > 0) {
		qsort(moments->accesses, moments->access_count, sizeof(struct cs_access),
			moments_compare);
	}
	moments_link_all(moments, &graph);
	for (uint32_t i = 0; i < moments->count; i++) {
		sorted[count] = i;
		count += graph.nodes[i].waits_for == 0;
	}
	for (uint32_t i = 0; i < count && wrong == NULL; i++) {
		const struct cs_moment *moment = &moments->all[sorted[i]];
		wrong = moment->earliest > moment->latest ? moment : NULL;
		for (uint32_t at = graph.nodes[sorted[i]].first_edge; at != 0;
			at = graph.edges[at].next) {
			const uint32_t to = graph.edges[at].to;
			if (moments->all[to].earliest < moment->earliest) {
				moments->all[to].earliest = moment->earliest;
			}
			sorted[count] = to;
			count += --graph.nodes[to].waits_for == 0;
		}
	}
	for (uint32_t i = 0; i < moments->count && wrong == NULL; i++) {
		wrong = graph.nodes[i].waits_for > 0 ? &moments->all[i] : NULL; /* a cycle */
	}
	free(sorted);
	free(graph.nodes);
	free(graph.edges);
	return wrong;
}

void cs_moments_done(struct cs_moments *moments)
{
	free(moments->all);
	free(moments->accesses);
}
