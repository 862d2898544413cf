/*
 * order.c - an intrusive treap. A node's priority is a hash of its address, so the treap needs no
 * random numbers and stores no priorities.
 */
#include "cmd/examples/flight/order.h"

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/hash.h"

/* Returns the node's treap priority: a hash of its address, which looks random and never
 * changes. */
static uint64_t rank_of(const struct flight_node *node)
{
	return rt_hash_mix((uint64_t)(uintptr_t)node);
}

void flight_order_add(struct flight_order *order, struct flight_node *node)
{
	struct flight_node **slot = &order->root;
	while (*slot != NULL && rank_of(*slot) >= rank_of(node)) {
		slot = order->compare(node, *slot) < 0 ? &(*slot)->left : &(*slot)->right;
	}
	/* Split the subtree here into the nodes before the new node and the nodes after it. */
	struct flight_node *at = *slot;
	struct flight_node **before = &node->left;
	struct flight_node **after = &node->right;
	*slot = node;
	while (at != NULL) {
		if (order->compare(at, node) < 0) {
			*before = at;
			before = &at->right;
			at = at->right;
		} else {
			*after = at;
			after = &at->left;
			at = at->left;
		}
	}
	*before = *after = NULL;
}

void flight_order_remove(struct flight_order *order, struct flight_node *node)
{
	struct flight_node **slot = &order->root;
	while (*slot != node) {
		slot = order->compare(node, *slot) < 0 ? &(*slot)->left : &(*slot)->right;
	}
	struct flight_node *left = node->left;
	struct flight_node *right = node->right;
	while (left != NULL && right != NULL) {
		if (rank_of(left) >= rank_of(right)) {
			*slot = left;
			slot = &left->right;
			left = left->right;
		} else {
			*slot = right;
			slot = &right->left;
			right = right->left;
		}
	}
	*slot = left != NULL ? left : right;
}

struct flight_node *flight_order_next(
	const struct flight_order *order, const struct flight_node *key, bool or_at)
{
	struct flight_node *best = NULL;
	struct flight_node *at = order->root;
	while (at != NULL) {
		int side = key == NULL ? -1 : order->compare(key, at);
		if (side < 0 || (side == 0 && or_at)) {
			best = at;
			at = at->left;
		} else {
			at = at->right;
		}
	}
	return best;
}
