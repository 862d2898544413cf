/*
 * refill.pml - node 0 loses its term, its vote and the end of its log, at any moment, and knows it.
 *
 * Candidates keep the votes that it gave before, and leaders its acknowledgements. A vote and a round
 * of replication to one node are one step each. The members do not change.
 *
 * Claims:  one leader per term; entries committed at one index are one entry; a leader holds all that
 *          was committed in earlier terms.
 * Faults:  -DVOTES       a node with amnesia votes
 *          -DACKS        it acknowledges entries before its fence is committed
 *          -DOLD_FENCE   the fence is an entry that the leader has already
 */
#ifndef N
#define N 3
#endif
#ifndef TERMS
#define TERMS 2
#endif
#define ENTRIES 3

typedef node_state {
	byte term;
	byte size;
	byte votes;            /* candidate: who has voted for it */
	bit leads;
	byte commit;
	byte fence;            /* leader: the size of its log with the fence of node 0; or 0 */
	byte entry[ENTRIES];   /* term */
	byte ack[ENTRIES];     /* leader: who has stored this entry */
}
node_state node[N];
byte committed[ENTRIES];   /* term of what was ever committed here, 0: nothing */
byte committed_in[ENTRIES];
bit was_led[TERMS + 1];
bit has_lost, amnesia;
byte floor_term, floor_size; /* of node 0 */

#define BIT(i)     (1 << (i))
#define COUNT(m)   (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define QUORUM(m)  (2 * COUNT(m) > N)
#define LAST(i)    (node[i].size == 0 -> 0 : node[i].entry[node[i].size - 1 + (node[i].size == 0)])
#define REACHES(i,t,n) (LAST(i) > (t) || (LAST(i) == (t) && node[i].size >= (n)))
#ifdef VOTES
#define BACKS(v,i) (v != 0 || REACHES(i, floor_term, floor_size))
#else
#define BACKS(v,i) (v != 0 || (!amnesia && REACHES(i, floor_term, floor_size)))
#endif
#ifdef OLD_FENCE
#define FENCE(i) node[i].size
#else
#define FENCE(i) node[i].size + 1
#endif

inline enter(v, newer)
{
	node[v].term = newer;
	node[v].votes = 0;
	node[v].leads = 0;
	node[v].commit = 0;
	node[v].fence = 0;
	for (k : 0 .. ENTRIES - 1) { node[v].ack[k] = 0 }
}

inline cut(v, n)
{
	node[v].size = n;
	for (j : n .. ENTRIES - 1) { node[v].entry[j] = 0 }
}

inline append()
{
	node[i].entry[node[i].size] = node[i].term;
	node[i].ack[node[i].size] = BIT(i);
	node[i].size++
}

inline advance()
{
	for (k : node[i].commit .. node[i].size - 1) {
		if
		:: node[i].entry[k] == node[i].term && QUORUM(node[i].ack[k]) ->
			for (j : 0 .. k) {
				assert(committed[j] == 0 || committed[j] == node[i].entry[j]);
				committed_in[j] = (committed[j] == 0 -> node[i].term : committed_in[j]);
				committed[j] = node[i].entry[j]
			};
			node[i].commit = k + 1;
			printf("node %d commits entry %d of term %d\n", i, k, node[i].term)
		:: else
		fi
	}
}

inline vote()
{
	j = node[i].term; enter(to, j);
	node[i].votes = node[i].votes | BIT(to);
	if
	:: QUORUM(node[i].votes) ->
		printf("node %d leads term %d, votes %d\n", i, node[i].term, node[i].votes);
		assert(!was_led[node[i].term]);
		was_led[node[i].term] = 1;
		for (k : 0 .. ENTRIES - 1) {
			assert(committed[k] == 0 || committed_in[k] > node[i].term || node[i].entry[k] == committed[k])
		};
		node[i].votes = 0;
		node[i].leads = 1;
		append()
	:: else
	fi
}

/* The next entry that `to` lacks. */
inline replicate()
{
	k = 0;
	do
	:: k < node[i].size && node[to].entry[k] == node[i].entry[k] -> k++
	:: else -> break
	od;
	if
	:: k < node[i].size ->
		printf("node %d has entry %d of term %d from node %d\n", to, k, node[i].entry[k], i);
		node[to].entry[k] = node[i].entry[k];
		k++;
		cut(to, k)
	:: else
	fi;
	for (j : 0 .. k - 1) { node[i].ack[j] = node[i].ack[j] | BIT(to) };
	advance()
}

inline meet_amnesia()
{
	if
	:: node[i].fence == 0 ->
		node[i].fence = FENCE(i);
		for (k : 0 .. ENTRIES - 1) { node[i].ack[k] = node[i].ack[k] & ~1 }
	:: node[i].fence != 0 && node[i].commit >= node[i].fence ->
		printf("node 0 is fenced by node %d\n", i);
		amnesia = 0;
		floor_term = node[i].term;
		floor_size = node[i].commit
	:: else ->
#ifdef ACKS
		replicate()
#else
		skip
#endif
	fi
}

active proctype group()
{
	byte i, to;
	short j, k;
	do
	:: atomic {
		select(i : 0 .. N - 1);
		select(to : 0 .. N - 1);
		if
		:: to == i && node[i].term < TERMS && node[i].size < ENTRIES && BACKS(i, i) ->
			d_step { j = node[i].term + 1; enter(i, j); node[i].votes = BIT(i) }
		:: node[i].votes != 0 && node[to].term < node[i].term && BACKS(to, i) &&
			REACHES(i, LAST(to), node[to].size) -> d_step { vote(); skip }
		:: to == i && node[i].leads && node[i].size < ENTRIES -> d_step { append() }
		:: to != i && node[i].leads && node[to].term <= node[i].term ->
			d_step {
				j = node[i].term; enter(to, j);
				if
				:: to == 0 && amnesia -> meet_amnesia()
				:: else -> replicate()
				fi;
				skip
			}
		:: !has_lost && i <= node[0].size ->
			d_step {
				printf("node 0 loses all but %d entries\n", i);
				has_lost = 1;
				amnesia = 1;
				cut(0, i);
				j = LAST(0);
				enter(0, j);
				skip
			}
		:: else
		fi;
		i = 0; to = 0; j = 0; k = 0
	}
	od
}
