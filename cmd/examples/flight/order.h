/*
 * order.h - an ordered set, for lists that are paginated from any key. The set is an intrusive
 * treap: each element embeds its struct flight_node.
 *
 * Cost:    Adding, removing and finding the successor of a key take O(log n). The key need not be
 *          in the set. Each element needs two pointers.
 * Threads: Either one thread writes, or any number of threads read.
 */
#ifndef CMD_EXAMPLES_FLIGHT_ORDER_H
#define CMD_EXAMPLES_FLIGHT_ORDER_H

struct flight_node {
	struct flight_node *left, *right;
};
struct flight_order {
	struct flight_node *root;
	/* Returns a negative number, 0 or a positive number, like strcmp. Keys must be unique: the
	 * result is 0 only for a node and itself, or a node and a copy of its key. */
	int (*compare)(const struct flight_node *a, const struct flight_node *b);
};

void flight_order_add(struct flight_order *order, struct flight_node *node);
void flight_order_remove(struct flight_order *order, struct flight_node *node);
/* Returns the first node that is greater than key, or greater than or equal to key if or_at is set.
 * If key is NULL, returns the first node of the set. Returns NULL if there is no such node. */
struct flight_node *flight_order_next(
	const struct flight_order *order, const struct flight_node *key, bool or_at);

#endif
