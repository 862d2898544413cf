/*
 * calculator.h - the aggregate "calculator". Each entity holds one IEEE double, which commands
 * create, add to or multiply.
 *
 * Rules: Create is refused if the value exists, and Update if it does not. Operands and results
 *        that are not finite are refused. Each event names the command that caused it in parent_id.
 */
#ifndef CMD_EXAMPLES_CALCULATOR_CALCULATOR_H
#define CMD_EXAMPLES_CALCULATOR_CALCULATOR_H

#include <troupe/aggregate.h>

extern const struct troupe_aggregate calculator_aggregate;

#endif
