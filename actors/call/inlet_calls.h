/* inlet_calls.h - the names and limits of calls about inlets (proto/inlets.proto). */
#ifndef ACTORS_CALL_INLET_CALLS_H
#define ACTORS_CALL_INLET_CALLS_H

#define AC_INLETS_TYPE         "$inlets"
#define AC_INLETS_SHARD        0u /* the shard that stores all inlets */
#define AC_INLETS_LOADING      "the leader of shard 0 has not read the inlets yet"
#define AC_INLETS_MAX          32u
#define AC_INLET_WEBHOOK       "webhook:"     /* the prefix of the sources that are not Kafka */
#define AC_INLET_MESSAGE_BYTES (240u * 1024u) /* the largest message that is parked whole */
#define AC_INLET_RETRY_DAYS    4u /* The senders of webhooks retry for a little over 3. */
/* A built-in command of every entity, which changes nothing, and whose reply is its first payload.
 * For a mapper, its `content` is a hash of the chosen entity, so a repeat with another one fails. */
#define AC_PIN_COMMAND         "$Pin"
/* The prefix of the ids of "$journal" that get a pin for each webhook. Sweeps keep these. */
#define AC_INLET_ARRIVALS      "arrivals-"
#define AC_INLET_BY            "inlet:"
/* The error of a message that is parked because of its pin. A redrive of all messages leaves it. */
#define AC_INLET_PINNED                                                                   \
	"the message has come before, and may have taken effect in another entity or in " \
	"events that have expired; redrive it by its id only if it has not"

#endif
