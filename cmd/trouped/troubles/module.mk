# cmd/trouped/troubles: what somebody has to see to, each in a sentence with the command that helps.
cmd_SRCS += \
	cmd/trouped/troubles/findings.c \
	cmd/trouped/troubles/last_backup.c \
	cmd/trouped/troubles/neighbours.c \
	cmd/trouped/troubles/signs.c \
	cmd/trouped/troubles/spells.c \
	cmd/trouped/troubles/troubles.c \
	cmd/trouped/troubles/workers.c
