# cmd/trouped/troubles: what somebody has to see to, each in a sentence with the command that helps.
cmd_SRCS += \
	cmd/trouped/troubles/troubles.c
