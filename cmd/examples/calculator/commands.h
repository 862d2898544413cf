/*
 * commands.h - the queue of calculator commands that were submitted but not yet executed. There is
 * one queue entity for each value.
 *
 * The entity's events are the queue. CommandSubmitted enqueues a command, in order of arrival, and
 * CommandAccepted or CommandRejected records its result. The process manager executes the commands
 * of one value one at a time, and reports each result back to the queue.
 */
#ifndef CMD_EXAMPLES_CALCULATOR_COMMANDS_H
#define CMD_EXAMPLES_CALCULATOR_COMMANDS_H

#include <troupe/aggregate.h>
#include <troupe/process.h>

#define CALCULATOR_WAITING_MAX 100000u /* maximum number of queued commands for one value */

extern const struct troupe_aggregate calculator_commands_aggregate;
extern const struct troupe_process calculator_process;

#endif
