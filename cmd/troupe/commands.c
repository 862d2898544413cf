/* commands.c - the table of subcommands: the arguments, options, help text and function of each. */
#include "cmd/troupe/commands.h"

const struct tr_command tr_commands[] = {
	{"send", "TYPE/ID COMMAND [JSON] [+ ...]", "send a command, or several together",
		"JSON holds the command's fields (default: {}); - reads it from standard input.\n"
		"Prints {\"ok\":true,\"seq\":...}. With exit code 1 it prints\n"
		"{\"refused\":\"why\"} or {\"conflict\":true,\"seq\":CURRENT}.\n"
		"Up to 8 commands that are joined by + take effect all or none. Each may end\n"
		"with expect=SEQ.\n",
		"troupe send account/alice Deposit '{\"amount\": 1000000}'\n"
		"troupe send account/alice WithdrawAtm '{\"amount\": 5}' + \\\n"
		"  account/bob Deposit '{\"amount\": 5}'\n",
		2, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_SEND | TR_FLAG_JSON, tr_send},
	{"query", "TYPE/ID QUERY [JSON]", "send a read-only query to an entity",
		"A query sees only committed events, and writes nothing.\n",
		"troupe query account/alice Balance\n", 2, 3,
		TR_FLAG_CLIENT | TR_FLAG_READ | TR_FLAG_JSON, tr_query},
	{"events", "TYPE/ID", "read an entity's events",
		"Prints the oldest first. A pipe gets one line of JSON for each event.\n",
		"troupe events account/alice --from 3 --follow\n"
		"troupe events account/alice --backwards --limit 10\n",
		1, 1,
		TR_FLAG_CLIENT | TR_FLAG_FROM | TR_FLAG_LIMIT | TR_FLAG_FOLLOW | TR_FLAG_READ |
			TR_FLAG_BACKWARDS | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_events},
	{"state", "TYPE/ID", "show an entity's state",
		"Shows the current state, or with --at the state after an event or at a time.\n",
		"troupe state account/alice --at 2\n"
		"troupe state account/alice --at 2026-11-29T12:00:00Z\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_AT | TR_FLAG_READ | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_state},
	{"entities", "TYPE", "list the entities of a type",
		"Prints one line per entity, with its id and sequence number, in byte order of\n"
		"ids.\n",
		"troupe entities account --prefix ali\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_ENTITIES | TR_FLAG_WATCH | TR_FLAG_JSON, tr_entities},
	{"feed", "", "read the events of all entities",
		"Prints the events of each shard in commit order. Some lines carry a position:\n"
		"pass the newest one to --from to resume without a gap.\n",
		"troupe feed --type account --from end --follow\n"
		"troupe feed --tag refund --part 0/4\n",
		0, 0,
		TR_FLAG_CLIENT | TR_FLAG_FROM | TR_FLAG_LIMIT | TR_FLAG_FOLLOW | TR_FLAG_FILTER |
			TR_FLAG_NARROW | TR_FLAG_JSON,
		tr_feed},
	{"view", "PROJECTION QUERY [NAME=VALUE]...", "query the view of a projection",
		"A pipe gets the rows as JSON lines. One JSON object may replace the NAME=VALUE\n"
		"parameters.\n"
		"To read your own write, pass the SHARD:OFFSET that send printed to --position.\n"
		"The node waits until the view has applied it. If --timeout expires first, the\n"
		"node reports the view's position.\n",
		"troupe view account_list richest limit=3\n"
		"troupe view account_list account id=alice --position 12:345\n",
		2, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_POSITION | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_view},
	{"queue", "", "push events to receivers, until interrupted",
		"Each receiver (<troupe/queue.h>, or any nng PULL socket: docs/queue.md) gets\n"
		"the whole feed. The sender never waits for a receiver, which reads dropped\n"
		"events from the node.\n"
		"--from takes beginning, end (new events only) or a position. A position in the\n"
		"--state file overrides it.\n",
		"troupe queue --push tcp://127.0.0.1:7490 --type account --from beginning\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_FROM | TR_FLAG_FILTER | TR_FLAG_QUEUE, tr_queue},
	{"outlet add", "NAME", "publish events to Kafka or to a webhook",
		"Each entity's events arrive in order, and none is skipped. The nodes with the\n"
		"role effects do the sending, so their --effects-allow must list the webhook's\n"
		"host, or all brokers. Deleted entities pass --event and --tag too.\n",
		"troupe outlet add orders --to kafka://broker:9092/orders --type order\n"
		"troupe outlet add crm --to https://crm.example/events --event Placed,Closed\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_OUTLET | TR_FLAG_JSON, tr_outlet_add},
	{"outlet list", "", "list the outlets with their state and lag",
		"DONE counts the events since its home shard last changed leader. WAITING counts\n"
		"only the events that have been read ahead.\n",
		"troupe outlet list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_outlet},
	{"outlet status", "NAME", "show an outlet's settings, nodes and position", "",
		"troupe outlet status orders\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH, tr_outlet},
	{"outlet pause", "NAME", "stop publishing until the outlet is resumed", "",
		"troupe outlet pause orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_outlet},
	{"outlet resume", "NAME", "resume a paused outlet", "", "troupe outlet resume orders\n", 1,
		1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_outlet},
	{"outlet skip", "NAME", "leave out the event at which an outlet has stopped",
		"The event is never published. It stays in the event log.\n",
		"troupe outlet skip crm\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_outlet},
	{"outlet take-over", "NAME", "continue an outlet after a restore that lost no events",
		"If the receiver has events that this cluster lacks, remove the outlet and add it\n"
		"again instead.\n",
		"troupe outlet take-over orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_outlet},
	{"outlet remove", "NAME", "stop an outlet and forget its position", "",
		"troupe outlet remove orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_outlet},
	{"inlet add", "NAME", "make commands of messages from Kafka or of webhooks",
		"Each message takes effect once, in the order of its key. For Kafka, the nodes'\n"
		"--effects-allow must list all brokers. For webhooks, their --inlet-secrets must\n"
		"have the inlet's secret. Adding an inlet again changes its rules.\n"
		"A removed Kafka inlet continues from its position. With retention rules, that\n"
		"needs --force after 4 days, since its last messages may take effect again.\n",
		"troupe inlet add orders --from kafka://broker:9092/orders --map rules.json\n"
		"troupe inlet add stripe --from webhook:stripe --mapper payments --type order\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_INLET | TR_FLAG_JSON, tr_inlet_add},
	{"inlet list", "", "list the inlets with their state and lag",
		"DONE counts the messages since shard 0 last changed leader.\n",
		"troupe inlet list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_inlet},
	{"inlet status", "NAME", "show an inlet's settings, node and position", "",
		"troupe inlet status orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_inlet},
	{"inlet pause", "NAME", "take no messages until the inlet is resumed", "",
		"troupe inlet pause orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_inlet},
	{"inlet resume", "NAME", "resume a paused inlet", "", "troupe inlet resume orders\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_JSON, tr_inlet},
	{"inlet parked", "NAME", "list the messages that became no command",
		"With --json, each has its key, value and headers.\n",
		"troupe inlet parked orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_inlet_parked},
	{"inlet redrive", "NAME [MESSAGE]", "handle parked messages again", "",
		"troupe inlet redrive orders --all\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_MESSAGES | TR_FLAG_JSON, tr_inlet},
	{"inlet drop", "NAME [MESSAGE]", "discard parked messages", "",
		"troupe inlet drop orders 3:17\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_MESSAGES | TR_FLAG_JSON, tr_inlet},
	{"inlet skip", "NAME", "go on without the messages that the topic has lost", "",
		"troupe inlet skip orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_inlet},
	{"inlet remove", "NAME", "remove an inlet",
		"If it is added again without --start, it goes on from its position.\n",
		"troupe inlet remove orders\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_inlet},
	{"init", "TEMPLATE", "write a small project with tests",
		"Writes into the current directory. It overwrites no file, and only adds to an\n"
		"existing package.json. The templates are python, typescript, java (with Maven)\n"
		"and java-gradle.\n",
		"troupe init python\n", 1, 1, 0, tr_init},
	{"dev", "FILE", "run a worker on a throw-away node, and reload it",
		"Runs the Python, TypeScript, JavaScript, Java or Kotlin program, and restarts it\n"
		"whenever a source file below the current directory changes. The node's data is\n"
		"removed at the end. Options after -- go to the node.\n",
		"troupe dev app.py\n"
		"troupe dev src/main/java/app/App.java\n"
		"troupe dev app.ts -- --effects-allow 127.0.0.1:8000\n",
		1, 1, TR_FLAG_DEV, tr_dev},
	{"work", "", "run C modules or a program as workers",
		"Serves the modules' aggregates and process managers for all nodes, until\n"
		"interrupted. The nodes need not load the modules, and a crash in a module fails\n"
		"only the command that caused it.\n"
		"Projections, read models and routes are served by trouped --roles view instead.\n"
		"In place of modules, it runs the worker program given after --, in any language,\n"
		"and restarts it after a crash.\n",
		"troupe work --module ./shop.so\n"
		"troupe work --workers auto -- python app.py\n",
		0, 0, TR_FLAG_WORK, tr_work},
	{"rehearse", "", "replay stored history through new code, as a dry run",
		"Starts the worker program given after --. Lists the entities whose history it\n"
		"cannot read, or whose state would differ from that of the running release, and\n"
		"exits with 1 if there are any. Nothing is written. --timeout also applies to\n"
		"the program.\n",
		"troupe rehearse -- python app.py\n"
		"troupe rehearse --sample 5% --type order -- node worker.js\n"
		"troupe rehearse --backup /backup/shop --against 'python old/app.py' -- python "
		"app.py\n"
		"troupe rehearse --module ./shop.so\n",
		0, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_REHEARSE | TR_FLAG_DECRYPT | TR_FLAG_JSON,
		tr_rehearse},
	{"types", "", "list the aggregate types", "Prints one line per type.\n",
		"troupe type list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_types},
	{"describe", "TYPE", "show a type's commands, queries, events and their fields", "",
		"troupe describe account\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_types},
	{"generate", "LANGUAGE [TYPE]...", "write a typed client for python, typescript or java",
		"The module has the commands, queries, replies and events of the types (default:\n"
		"all types that workers run), whatever language they are written in.\n",
		"troupe generate typescript order stock --out src/shop.ts\n"
		"troupe generate java --package com.example.shop --out src/main/java\n"
		"troupe generate python --out shop.py --check\n",
		1, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_GENERATE, tr_generate},
	{"proto", "", "print troupe.proto, the messages for a client that uses nng", "",
		"troupe proto > troupe.proto\n", 0, 0, 0, tr_proto},
	{"release list", "", "list the releases of the types that workers run",
		"A release is one version of the program that implements a type. The newest is\n"
		"listed first. WORKERS are the workers connected to the node that you call, and\n"
		"LABEL is their TROUPE_RELEASE.\n",
		"troupe release list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_release_list},
	{"release drop", "TYPE [RELEASE]", "remove unused releases, or a whole type",
		"RELEASE is a number or a range. A release cannot be dropped while a worker runs\n"
		"it, or while no other release can read the stored events or timers. Without\n"
		"RELEASE the whole type is removed, if it has no events.\n",
		"troupe release drop order 1-17\n"
		"troupe release drop odrer\n",
		1, 2, TR_FLAG_CLIENT | TR_FLAG_FORCE, tr_release_drop},
	{"status", "", "show the cluster's alerts and a node's health",
		"A terminal gets the alerts, the gravest first, and a summary. A pipe gets all\n"
		"counters as one JSON object.\n",
		"troupe status\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH, tr_status},
	{"usage", "", "show what takes a node's disk, by type and by view",
		"Covers the replicas and views of the node that you call. The first run after a\n"
		"start of the node reads all its records, and later runs only the new ones. An\n"
		"interrupted run continues where it stopped.\n",
		"troupe usage --url tcp://10.0.0.2:7470\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH, tr_usage},
	{"delete", "TYPE/ID", "delete an entity and its history",
		"From then on the entity responds with NOT_FOUND. A daily sweep removes its\n"
		"history from all nodes within two days. After 35 days its id can be used again.\n",
		"troupe delete customer/42 --why 'ticket 4711' --now\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_DELETE, tr_delete},
	{"erase", "KIND/ID...", "erase a person's data from all events",
		"Replaces the fields that are marked as this person's, in all entities, and waits\n"
		"until no node has them. \"-\" reads one person from each line of standard input.\n"
		"Exits with 1 if something was not reached, and with 3 if a node still has the\n"
		"data. Run it again once the cause is gone.\n",
		"troupe erase customer/42 --find\n"
		"troupe erase customer/42 --why 'ticket 4711'\n",
		1, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_ERASE | TR_FLAG_FIND,
		tr_erase},
	{"redact", "TYPE/ID SEQ", "replace values in one stored event",
		"The event is changed only if the entity's history still replays. Exits like\n"
		"`troupe erase`.\n",
		"troupe redact account/ann 2 --set ref=removed --why 'a password'\n", 2, 2,
		TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_ERASE | TR_FLAG_REDACT, tr_redact},
	{"keep", "[TYPE DURATION]", "set how long a type's events are kept",
		"Without arguments it lists the rules. DURATION may be \"forever\". A rule "
		"replaces\n"
		"the type's earlier one.\n"
		"The command of --carry has no parameters, and emits events that alone give the\n"
		"entity's state. Sweeps send it to entities with old events. They remove those\n"
		"events only if the state is the same without them.\n",
		"troupe keep meter 90d --carry CarryOver --dry-run\n"
		"troupe keep cart forever --idle 30d\n",
		0, 2, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_KEEP, tr_keep},
	{"sweep", "", "remove what is due to go, and wait until it is gone",
		"Removes the history of deleted entities, events beyond their retention rule, and\n"
		"timers and effects that have ended. The cluster does this daily by itself.\n"
		"Exits with 1 if entities were left alone, and with 3 if a node still has the\n"
		"data.\n",
		"troupe sweep --now --dry-run\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_SWEEP, tr_sweep},
	{"sweep status", "", "show which nodes and projections still have removed data", "",
		"troupe sweep status\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_sweep_status},
	{"cluster status", "", "show the nodes of a cluster and the placement of shards",
		"--shards adds each shard's leader, current and target replicas, and pending\n"
		"changes.\n",
		"troupe cluster status --watch\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_STATUS | TR_FLAG_WATCH | TR_FLAG_JSON, tr_cluster_status},
	{"cluster can-stop", "[NODE]", "check whether a node can be stopped without losing quorum",
		"Exits with 0 if every shard keeps a majority of caught-up replicas without NODE\n"
		"(default: without any one node). Exits with 1 and the reasons if not, and with\n"
		"3 if the cluster does not respond.\n",
		"troupe cluster can-stop n2 --wait 10m && ssh n2 systemctl restart trouped\n", 0, 1,
		TR_FLAG_CLIENT | TR_FLAG_CAN_STOP, tr_cluster_can_stop},
	{"cluster drain", "NODE", "move all shards off a node, which then leaves the cluster",
		"NODE is a node's number or name. The node keeps serving until other nodes have\n"
		"its shards. Interrupting --wait does not stop the drain.\n",
		"troupe cluster drain n3 --wait\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DRAIN | TR_FLAG_WAIT, tr_cluster_drain},
	{"cluster move", "SHARD NODE",
		"make a node the leader of a shard, with a replica if needed",
		"SHARD is a number, or meta.\n", "troupe cluster move 12 n2\n", 2, 2,
		TR_FLAG_CLIENT, tr_cluster_move},
	{"cluster remove", "NODE", "remove a dead or drained node permanently",
		"The node's number is never used again, and it cannot rejoin with its old data.\n",
		"troupe cluster remove n3\n", 1, 1, TR_FLAG_CLIENT, tr_cluster_remove},
	{"cluster configure", "", "change a cluster's settings",
		"Settings that are not given keep their values.\n",
		"troupe cluster configure --replication 5\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_CONFIGURE, tr_cluster_configure},
	{"cluster upgrade", "", "enable the features of the version that all nodes run",
		"This is the last step of an upgrade, also for a single node. It cannot be\n"
		"undone: nodes of older versions are rejected from then on. Exits with 1 if a\n"
		"node is older or unreachable.\n",
		"troupe cluster upgrade\n", 0, 0, TR_FLAG_CLIENT, tr_cluster_upgrade},
	{"cluster check", "", "compare the replicas of all shards",
		"Asks every node for a hash of each replica, up to the end of the shortest one.\n"
		"Exits with 1 if replicas differ or one is damaged, and with 3 if a node could\n"
		"not be asked.\n",
		"troupe cluster check\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_cluster_check},
	{"cluster scrub", "[NODE]", "verify all stored data now, and wait for the result",
		"Begins a new pass of the background scrub on NODE (default: on all nodes).\n"
		"Exits with 1 if it finds damage, and with 3 if something could not be checked.\n"
		"Interrupting the command does not stop the pass.\n",
		"troupe cluster scrub n1\n", 0, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_cluster_scrub},
	{"cluster invite", "", "let a new node join a cluster that uses TLS",
		"Prints the command to run on the new machine. By default the invitation is\n"
		"valid for one node and one hour; troupe token revoke ends it earlier.\n",
		"troupe cluster invite --nodes 2 --expires 30m\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_INVITE, tr_cluster_invite},
	{"cluster authority", "", "print the cluster's CA certificate",
		"Prints the certificate as PEM, and its fingerprint on standard error. TROUPE_CA\n"
		"accepts either.\n",
		"troupe cluster authority > ca.pem\n", 0, 0, TR_FLAG_CLIENT, tr_cluster_authority},
	{"cluster recover", "DIR", "make a new cluster from one node after losing the majority",
		"A shard is unavailable while most of its nodes are down. If they are lost\n"
		"permanently, this command turns the data of the stopped node in DIR into a new\n"
		"cluster. Other nodes join it with empty directories; nodes of the old cluster\n"
		"are rejected.\n"
		"Records that only the lost nodes had are gone, so use the node with the most\n"
		"records. Views that contain lost records are rebuilt automatically.\n",
		"troupe cluster recover ./troupe-data\n", 1, 1, TR_FLAG_RECOVER,
		tr_cluster_recover},
	{"cluster up", "N", "run a cluster of N nodes on this machine",
		"Runs until Ctrl-C, which stops all nodes. Use the same --dir again to restart\n"
		"the same cluster. Options after -- are passed to each trouped.\n",
		"troupe cluster up 3\n"
		"troupe cluster up 5 --dir /tmp/five -- --replication 5 --shards 16\n",
		1, 1, TR_FLAG_UP, tr_cluster_up},
	{"token add", "NAME", "create a token, and show it once",
		"Only the token is printed on standard output. Create the first token on a\n"
		"node's machine, with --data.\n"
		"Permissions: command TYPE/ID [NAME], query TYPE/ID [NAME], events TYPE/ID,\n"
		"feed TYPE/ID, view PROJECTION/QUERY, work TYPE, status, projection NAME,\n"
		"process NAME, inlet NAME, erase TYPE/ID, cluster, timers, audit, tokens, backup,\n"
		"gate, effects (which includes gate). A * at the end of a part matches any\n"
		"suffix.\n",
		"troupe token add admin --preset admin --data ./troupe-data\n"
		"troupe token add shop --allow 'command order/*' --allow 'feed order' --expires "
		"90d\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_TOKEN, tr_token_add},
	{"token list", "", "list the tokens, their permissions and their last use",
		"The list includes invitations. The last use is accurate to a minute.\n",
		"troupe token list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_token_list},
	{"token revoke", "NAME", "revoke a token on all nodes",
		"Reads that are waiting with the token end too.\n", "troupe token remove shop\n", 1,
		1, TR_FLAG_CLIENT, tr_token_revoke},
	{"login", "[ISSUER]", "log in at one of the cluster's OpenID providers",
		"Prints an address and a code, which you confirm in any browser. The login is\n"
		"saved for the context, and renewed as long as the provider allows. Without a\n"
		"context, the JWT is printed, for TROUPE_TOKEN.\n",
		"troupe login staff\n", 0, 1, TR_FLAG_CLIENT, tr_login},
	{"logout", "[CONTEXT]", "remove the saved login of a context",
		"Your session at the provider goes on.\n", "troupe logout\n", 0, 1, 0, tr_logout},
	{"whoami", "", "show the name and permissions of your token",
		"The token comes from --token-file, TROUPE_TOKEN, TROUPE_TOKEN_FILE or the "
		"context.\n"
		"A node at tls+tcp:// is verified with the CA of --ca or TROUPE_CA. Without\n"
		"them, troupe uses the CA that you accepted earlier for the address, then the\n"
		"system's CAs, and otherwise asks you.\n",
		"troupe whoami\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_whoami},
	{"audit", "", "show the audit log: denied calls and operators' actions",
		"Prints one line per entry, oldest first: number, time, outcome, token, address,\n"
		"node and call.\n",
		"troupe audit --from 2h --follow\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_AUDIT | TR_FLAG_LIMIT | TR_FLAG_FOLLOW | TR_FLAG_JSON |
			TR_FLAG_WATCH,
		tr_audit},
	{"context add", "NAME", "save a connection: URLs, CA and token",
		"Without --url, saves TROUPE_URL with the token and the CA of the environment. A\n"
		"context of that name is replaced. Its file, in ~/.config/troupe/contexts, is\n"
		"readable only by you. The libraries do not read contexts.\n",
		"troupe context add prod --url tls+tcp://n1:7470 --ca ca.pem --token-file token\n",
		1, 1, TR_FLAG_CONTEXT, tr_context_change},
	{"context list", "", "list the saved connections",
		"CURRENT marks the one that commands use now. A token is never shown.\n",
		"troupe context list\n", 0, 0, TR_FLAG_JSON, tr_context_list},
	{"context status", "[NAME]", "show a saved connection, or the one that is in use", "",
		"troupe context status\n", 0, 1, TR_FLAG_JSON, tr_context_status},
	{"context select", "NAME", "use a saved connection from now on",
		"The name none ends the selection. --url, --data, --context, TROUPE_URL and\n"
		"TROUPE_CONTEXT override it. A saved token goes only to the URLs saved with it.\n",
		"troupe context select prod\n", 1, 1, 0, tr_context_change},
	{"context remove", "NAME", "forget a saved connection",
		"Its token stays valid until it is revoked.\n", "troupe context remove prod\n", 1,
		1, 0, tr_context_change},
	{"consumer list", "", "list projections, subscriptions, process managers, outlets",
		"Lists the consumers of all workers, and those inside the node that you call.\n",
		"troupe consumer list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_consumer_show},
	{"consumer status", "NAME", "show the details of a consumer",
		"If consumers of several kinds have the name, write KIND/NAME: outlet/orders.\n",
		"troupe consumer status account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON, tr_consumer_show},
	{"consumer pause", "NAME", "pause a consumer until it is resumed",
		"A consumer is a projection, a subscription, a process manager or an outlet.\n",
		"troupe consumer pause account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_consumer_control},
	{"consumer resume", "NAME", "resume a paused or stopped consumer", "",
		"troupe consumer resume account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_consumer_control},
	{"consumer skip", "NAME [EVENT]", "skip the event at which a consumer has stopped",
		"A process manager needs EVENT, as SHARD:OFFSET. A projection parks the event.\n",
		"troupe consumer skip checkout 12:345\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_consumer_control},
	{"consumer remove", "NAME", "remove an outlet, or a consumer that no worker runs", "",
		"troupe consumer remove crm\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_consumer_control},
	{"projection list", "", "list the projections with their state and lag",
		"Shows the lag in events and in milliseconds, events per second, parked events\n"
		"and errors. Lists the projections of all workers, and those inside the node\n"
		"that you call.\n",
		"troupe projection list --watch\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON, tr_projection},
	{"projection status", "NAME", "show the details of a projection", "",
		"troupe projection status account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_WATCH | TR_FLAG_JSON, tr_projection},
	{"projection pause", "NAME", "stop applying events until the projection is resumed",
		"The view still answers queries. The projection stays paused across restarts.\n",
		"troupe projection pause account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection},
	{"projection resume", "NAME", "resume a paused or stopped projection", "",
		"troupe projection resume account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection},
	{"projection reset", "NAME", "move a projection to another position in the feed",
		"A reset to the beginning empties the tables first, unless --keep is given.\n"
		"Queries then see the tables fill again; projection rebuild avoids that by\n"
		"filling new tables beside the old ones.\n",
		"troupe projection reset account_list --to beginning\n"
		"troupe projection reset account_list --to 2026-11-29T12:00:00Z\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_RESET | TR_FLAG_JSON, tr_projection},
	{"projection skip", "NAME", "park the event that stopped a projection, and continue", "",
		"troupe projection skip sales\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection},
	{"projection parked", "NAME", "list the events that could not be applied (dead letters)",
		"Shows each event with its position, its attempts and the error.\n",
		"troupe projection parked account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_LIMIT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_projection},
	{"projection redrive", "NAME [EVENT]", "retry parked events now, one or all",
		"EVENT is SHARD:OFFSET or SHARD:OFFSET:INDEX. Events that fail again stay\n"
		"parked.\n",
		"troupe projection redrive sales 12:345\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_ALL | TR_FLAG_JSON, tr_projection},
	{"projection drop", "NAME [EVENT]", "discard parked events, one or --all",
		"The projection never applies them. They stay in the event log.\n",
		"troupe projection drop sales --all\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_ALL | TR_FLAG_JSON, tr_projection},
	{"projection rebuild", "NAME", "build a new view from all events, then switch to it",
		"The old view answers queries until the new one has caught up, and is kept for\n"
		"swap-back. Interrupting --wait does not stop the rebuild.\n",
		"troupe projection rebuild account_list --wait\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_WAIT | TR_FLAG_JSON,
		tr_projection_rebuild},
	{"projection abort", "NAME", "cancel a rebuild and keep the current view", "",
		"troupe projection abort sales\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection},
	{"projection swap-back", "NAME", "switch back to the view from before the last rebuild", "",
		"troupe projection swap-back account_list\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_projection},
	{"projection drop-old", "NAME", "delete the view from before the last rebuild",
		"Also deletes what an aborted rebuild left. swap-back is no longer possible\n"
		"afterwards.\n"
		"--all also deletes the views that other clusters, such as trial restores, have\n"
		"built in the same database, if those clusters are not running.\n",
		"troupe projection drop-old account_list\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_ALL | TR_FLAG_JSON, tr_projection},
	{"projection take-over", "NAME", "replace the view of a cluster that is permanently lost",
		"After a restore, the database still holds the lost cluster's view. This command\n"
		"replaces it with this cluster's view. A projection in workers instead keeps its\n"
		"rows and continues, so rebuild it if events were lost. The command is refused\n"
		"while the other cluster runs.\n",
		"troupe projection take-over account_list --wait\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_WAIT | TR_FLAG_JSON,
		tr_projection_rebuild},
	{"projection remove", "NAME", "unregister a projection that no worker runs any more",
		"Its tables stay in their database. A worker that has the projection registers\n"
		"it again.\n",
		"troupe projection remove sales\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection},
	{"process list", "", "list the process managers with their state",
		"Lists the process managers of all workers, and those inside the node that you\n"
		"call, for the shards that it leads.\n",
		"troupe process list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_process_list},
	{"process status", "NAME", "show the details of a process manager", "",
		"troupe process status checkout\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON, tr_process_status},
	{"process runs", "[NAME [EVENT]]", "show runs, and what each of them waits for",
		"A run is one process manager handling one event. With EVENT (SHARD:OFFSET) or\n"
		"--entity, each is shown with its commands, steps, sleeps and waits, and their\n"
		"attempts and errors. A pipe gets one line of JSON for each run. Times are UTC.\n",
		"troupe process runs --entity order/17\n"
		"troupe process runs checkout --state stuck\n",
		0, 2, TR_FLAG_CLIENT | TR_FLAG_RUNS | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_process_runs},
	{"process result", "NAME EVENT", "wait for the end of a run, and show its result",
		"EVENT is SHARD:OFFSET, as send printed it. Exits with 1 if the run has failed,\n"
		"or was cancelled or skipped, and with 3 if it has not ended within --timeout.\n",
		"troupe process result checkout 12:345\n", 2, 2, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_process_result},
	{"process cancel", "NAME EVENT", "cancel a run, which may then compensate",
		"The function gets the cancellation at its steps, sleeps and waits. Commands\n"
		"that it has sent still take effect. To end a run without its code, skip it.\n",
		"troupe process cancel checkout 12:345\n", 2, 2, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_process_cancel},
	{"process start", "NAME [beginning|end]", "tell a renamed process manager where to start",
		"A new name with the code of a process manager that has handled events is in the\n"
		"state \"needs start\", and gets no events. With end it handles only new events,\n"
		"and with beginning all old ones too. After a rename, use --after.\n",
		"troupe process start checkout --after chekout\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_START, tr_process_start},
	{"process pause", "NAME", "pause a process manager that runs in workers",
		"It stays paused across restarts of workers and nodes.\n",
		"troupe process pause checkout\n", 1, 1, TR_FLAG_CLIENT, tr_process_control},
	{"process resume", "NAME", "resume a paused process manager", "",
		"troupe process resume checkout\n", 1, 1, TR_FLAG_CLIENT, tr_process_control},
	{"process skip", "NAME EVENT", "skip the event at which a process manager has stalled",
		"EVENT is SHARD:OFFSET, as shown by process list and in the log. The commands\n"
		"for that event are not sent, and other events continue. A run that has begun\n"
		"is ended, even if it has not stalled.\n",
		"troupe process skip checkout 12:345\n", 2, 2, TR_FLAG_CLIENT, tr_process_control},
	{"process continue", "NAME EVENT",
		"continue an event whose run differs from an earlier run",
		"The commands already sent for EVENT stay, and the new ones are sent as well.\n"
		"Check first that no new command repeats an earlier one. If EVENT is all, every\n"
		"event that has stalled for this reason continues.\n",
		"troupe process continue checkout 12:345\n", 2, 2, TR_FLAG_CLIENT,
		tr_process_control},
	{"process remove", "NAME", "unregister a process manager that no worker runs any more",
		"Its progress is kept, so a worker that runs it again resumes from there.\n",
		"troupe process remove checkout\n", 1, 1, TR_FLAG_CLIENT, tr_process_control},
	{"timers", "[TYPE/ID]", "list or clear the timers of one entity, or of all",
		"Without TYPE/ID the timer that is due first is listed first. Times are UTC.\n",
		"troupe timer list order/17\n"
		"troupe timer list --due 1h\n"
		"troupe timers --type order --failing --clear-all\n",
		0, 1, TR_FLAG_CLIENT | TR_FLAG_TIMERS | TR_FLAG_JSON | TR_FLAG_WATCH, tr_timers},
	{"timer remove", "TYPE/ID NAME", "cancel a timer of an entity", "",
		"troupe timer remove cart/17 remind\n", 2, 2, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_timer_remove},
	{"schedule add", "NAME RULE TYPE/ID COMMAND [JSON]",
		"send a command on a recurring schedule",
		"Put RULE in quotes: 'every 15m', 'daily 02:30 ZONE',\n"
		"'weekly mon-fri 09:00 ZONE', 'monthly 1,last 06:00 ZONE' or\n"
		"'cron 30 2 * * 1-5 ZONE'. Without ZONE, times are UTC. JSON is given as for\n"
		"send.\n"
		"An existing schedule of that name is replaced. It stays paused if it was\n"
		"paused, and keeps a run that is already due.\n",
		"troupe schedule add close-day 'daily 02:30 Europe/Berlin' report/daily Close\n", 4,
		5, TR_FLAG_CLIENT | TR_FLAG_SCHEDULE | TR_FLAG_JSON, tr_timers},
	{"schedule list", "", "list the schedules, and when each fires next", "Times are UTC.\n",
		"troupe schedule list\n", 0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_timers},
	{"schedule next", "NAME", "show the next times at which a schedule fires",
		"Shows each time in UTC and in the rule's time zone.\n",
		"troupe schedule next close-day --limit 3\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_TIMES | TR_FLAG_JSON | TR_FLAG_WATCH, tr_timers},
	{"schedule pause", "NAME", "pause a schedule until it is resumed", "",
		"troupe schedule pause close-day\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_timers},
	{"schedule resume", "NAME", "resume a schedule at its next time from now", "",
		"troupe schedule resume close-day\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_timers},
	{"schedule run", "NAME", "send the command of a schedule now",
		"This also works for a paused schedule, and does not change its next time.\n",
		"troupe schedule run close-day\n", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_timers},
	{"schedule remove", "NAME", "remove a schedule", "", "troupe schedule remove close-day\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_timers},
	{"effects list", "[TYPE/ID]", "list the outgoing HTTP requests that are pending or parked",
		"Lists the oldest first, each with the error of its last attempt. Times are UTC.\n",
		"troupe effects list --parked --to api.mail.example:443\n", 0, 1,
		TR_FLAG_CLIENT | TR_FLAG_EFFECTS | TR_FLAG_JSON | TR_FLAG_WATCH, tr_timers},
	{"effects retry", "[KEY]", "retry parked effects: one, --to or --all",
		"Each effect keeps its idempotency key. Its limits on attempts and time start\n"
		"again.\n",
		"troupe effect retry --to api.mail.example:443\n", 0, 1,
		TR_FLAG_CLIENT | TR_FLAG_PARKED | TR_FLAG_JSON, tr_timers},
	{"effects drop", "[KEY]", "discard parked effects: one, --to or --all",
		"With KEY, a pending effect can be discarded too.\n",
		"troupe effect remove --to api.mail.example:443\n", 0, 1,
		TR_FLAG_CLIENT | TR_FLAG_PARKED | TR_FLAG_JSON, tr_timers},
	{"load ssim", "FILE", "load an airline's schedule into the flight example",
		"FILE is a schedule in IATA's SSIM format, chapter 7. All files may be\n"
		"compressed with gzip. Errors are reported line by line, and then nothing is\n"
		"loaded.\n",
		"troupe load ssim summer.ssim.gz --assign rotations.csv --airports airports.csv\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_LOAD | TR_FLAG_JSON, tr_load_ssim},
	{"backup", "BACKUP", "take an incremental backup of a running cluster",
		"Adds the records that are new since the last backup at that path. A new path\n"
		"becomes a file if it has an extension, and a directory otherwise. The backup is\n"
		"throttled while the node is busy.\n"
		"s3://BUCKET/PREFIX needs AWS's environment variables or a profile. A set is\n"
		"a full backup and the incremental ones after it. See also backup list, backup\n"
		"verify, backup expired and restore.\n",
		"troupe backup /backup/shop\n"
		"troupe backup /backup/shop --keep 35d --keys /etc/troupe/backup-keys\n"
		"troupe backup s3://acme/shop --follow --keep 35d --master-key backup.key\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_BACKUP | TR_FLAG_JSON, tr_backup},
	{"backup list", "BACKUP", "list the backups in a directory, file or bucket",
		"Prints one line per backup: its number, its time, and what it added.\n",
		"troupe backup list /backup/shop\n", 1, 1, TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_backup_list},
	{"backup verify", "BACKUP", "read a whole backup and verify its checksums",
		"Exits with 1 if the backup is damaged, and says where on standard error.\n",
		"troupe backup verify /backup/shop\n", 1, 1, TR_FLAG_DECRYPT | TR_FLAG_JSON,
		tr_backup_verify},
	{"backup expired", "DIR", "select the expired files of a backup's remote copy",
		"Reads file names from standard input, one on each line, and prints those of the\n"
		"sets that backup --keep has removed from DIR. It needs only the newest\n"
		"file of DIR, and removes nothing itself.\n",
		"rclone lsf remote:shop | troupe backup expired /backup/shop |\n"
		"  rclone delete --files-from - remote:shop\n",
		1, 1, 0, tr_backup_expired},
	{"restore", "BACKUP", "restore a cluster or one entity to a point in time",
		"Writes the data directory of a new one-node cluster, which other nodes can\n"
		"join. With --only, copies one entity into a running cluster instead.\n"
		"BACKUP may be the directory of a standby, which saves the download.\n",
		"troupe restore /backup/shop --data ./restored\n"
		"troupe restore /backup/shop --data ./restored --at 2026-11-29T12:00:00Z\n"
		"troupe restore /backup/shop --only order/17 --as order/17-copy\n"
		"troupe restore /backup/shop --data ./standby --follow\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_RESTORE | TR_FLAG_DECRYPT | TR_FLAG_JSON,
		tr_restore},
	{"standby status", "DIR", "show how far a standby has followed its backup",
		"DIR is the --data of restore --follow. Exits with 1 if the standby has stopped,\n"
		"is failing or is catching up.\n",
		"troupe standby status ./standby\n", 1, 1, TR_FLAG_JSON | TR_FLAG_WATCH,
		tr_standby_status},
	{"standby promote", "DIR", "turn a standby into the first node of a new cluster",
		"Ends the backup, so that the old cluster can no longer write to it, and restores\n"
		"the rest, whatever --delay says. It does not stop the old cluster. For a drill,\n"
		"use troupe restore DIR --data OTHER instead.\n",
		"troupe standby promote ./standby\n", 1, 1,
		TR_FLAG_PROMOTE | TR_FLAG_DECRYPT | TR_FLAG_JSON, tr_standby_promote},
	{"import", "[FILE]", "import a history of events from JSON or CSV",
		"Reads what `troupe feed` prints, or the same columns as CSV: type, id, seq,\n"
		"event, version, data, timeMs or time, tags, metadata, traceparent. Without\n"
		"FILE, reads standard input. Writes nothing unless every line is valid, and\n"
		"skips the events that the cluster already has, so you can run it again.\n",
		"troupe import events.csv --dry-run\n"
		"troupe feed --url tcp://old:7470 | troupe import\n",
		0, 1, TR_FLAG_CLIENT | TR_FLAG_IMPORT | TR_FLAG_JSON, tr_import},
	{"verify", "DIR", "check the store and the views of a stopped node",
		"Verifies all checksums, and checks the index against the log. Exits with 1 if\n"
		"the store or a view is damaged, and gives the details on standard error. DIR may\n"
		"also be the directory of --view.\n",
		"troupe verify ./troupe-data\n", 1, 1, TR_FLAG_KINDS, tr_verify},
	{"bench", "[compare A B]", "run a load test, or compare the results of two",
		"Without --command or --query it opens accounts named bench-N and deposits to\n"
		"them. JSON may contain the placeholders {{id}}, {{key}}, {{other}}, {{n}},\n"
		"{{uuid}}, {{1..100}}, {{text 20}} and {{a|b}}.\n"
		"With --rate, latency is measured from the time at which a call was due. See\n"
		"docs/load-testing.md.\n",
		"troupe bench --rate 5000 --seconds 1m --keys zipf >> before.json\n"
		"troupe bench --setup Open --command '9 Deposit {\"amount\": {{1..100}}}' --query "
		"Balance\n"
		"troupe bench --stages 10s:20k/s,30s:20k/s --table\n"
		"troupe bench compare before.json after.json\n",
		0, 3, TR_FLAG_CLIENT | TR_FLAG_BENCH | TR_FLAG_JSON, tr_bench},
	{"completion", "bash|zsh|fish", "print the script that completes commands in a shell",
		"The script completes troupe and trouped. Types, entities, commands, queries,\n"
		"consumers and nodes come from the cluster that the options before the cursor or\n"
		"the environment name, if it responds within 2 seconds.\n",
		"troupe completion bash > troupe.bash\n", 1, 1, 0, tr_completion},
	{"version", "", "print the version", "", "troupe version\n", 0, 0, 0, NULL},
	{"help", "[COMMAND]", "explain a command", "With all, explains every command.\n",
		"troupe help cluster drain\n", 0, 2, 0, NULL},
	{0},
};

const struct tr_alias tr_aliases[] = {
	{"entity list", "entities"},
	{"entity status", "state"},
	{"entity remove", "delete"},
	{"event list", "events"},
	{"type list", "types"},
	{"type status", "describe"},
	{"release remove", "release drop"},
	{"node list", "cluster status"},
	{"node status", "status"},
	{"node add", "cluster invite"},
	{"node drain", "cluster drain"},
	{"node remove", "cluster remove"},
	{"token remove", "token revoke"},
	{"audit list", "audit"},
	{"timer list", "timers"},
	{"schedule status", "schedule next"},
	{"effects remove", "effects drop"},
	{"backup add", "backup"},
	{0},
};
