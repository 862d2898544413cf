# cmd/trouped/troubles: what somebody has to see to, each in a sentence with the command that helps.
