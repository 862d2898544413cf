/* The subcommands of troupe: what each takes, says about itself and runs. */
#include "cmd/troupe/commands.h"

const struct tr_command tr_commands[] = {
	{"send", "TYPE/ID COMMAND [JSON]", "send a command to an entity",
		"JSON holds the command's fields; - reads it from standard input, nothing means "
		"{}.\n"
		"Prints {\"ok\":true,\"seq\":...} or, with exit code 1, {\"refused\":\"why\"} or\n"
		"{\"conflict\":true,\"seq\":CURRENT}.\n"
		"  troupe send account/alice Deposit '{\"amount\": 1000000}'\n",
		2, 3, TR_FLAG_CLIENT | TR_FLAG_SEND, tr_send},
	{"query", "TYPE/ID QUERY [JSON]", "ask an entity",
		"Sees only what is committed. Writes nothing.\n"
		"  troupe query account/alice Balance\n",
		2, 3, TR_FLAG_CLIENT | TR_FLAG_READ, tr_query},
	{"events", "TYPE/ID", "read an entity's events",
		"One line per event, oldest first.\n"
		"  troupe events account/alice --from 3 --follow\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_FROM | TR_FLAG_LIMIT | TR_FLAG_FOLLOW | TR_FLAG_READ,
		tr_events},
	{"state", "TYPE/ID", "show an entity's state",
		"Now, after an event, or at a time.\n"
		"  troupe state account/alice --at 2\n"
		"  troupe state account/alice --at 2026-11-29T12:00:00Z\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_AT | TR_FLAG_READ, tr_state},
	{"feed", "", "read the events of all entities",
		"In commit order of each shard. Lines carry a position at times: --from the newest "
		"one\n"
		"goes on without a gap.\n"
		"  troupe feed --type account --from end --follow\n"
		"  troupe feed --tag refund --part 0/4\n",
		0, 0,
		TR_FLAG_CLIENT | TR_FLAG_FROM | TR_FLAG_LIMIT | TR_FLAG_FOLLOW | TR_FLAG_FILTER |
			TR_FLAG_NARROW,
		tr_feed},
	{"view", "PROJECTION QUERY [NAME=VALUE]...", "ask a view",
		"Rows as JSON lines. Instead of NAME=VALUE one JSON object may hold the "
		"parameters. "
		"With\n"
		"--position of what send printed (SHARD:OFFSET) the answer includes it: the node "
		"waits until\n"
		"the view is there, and says where it is when --timeout is over.\n"
		"  troupe view account_list richest limit=3\n"
		"  troupe view account_list account id=alice --position 12:345\n",
		2, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_POSITION | TR_FLAG_JSON, tr_view},
	{"queue", "", "push events to receivers, until interrupted",
		"Each receiver (<troupe/queue.h>, or any nng PULL socket: docs/queue.md) gets "
		"all "
		"of\nthe feed, without anybody waiting for it: what is dropped it reads from the "
		"node.\n--from begin, end (new events only) or a position; a state file goes "
		"before "
		"it.\n"
		"  troupe queue --push tcp://127.0.0.1:7490 --type account --from begin\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_FROM | TR_FLAG_FILTER | TR_FLAG_QUEUE, tr_queue},
	{"work", "", "run modules in a process of their own",
		"Serves their aggregates and process managers for all nodes, until interrupted.\n"
		"The nodes run without these modules. A fault in one fails that command only.\n"
		"Their projections, read models and routes are for trouped --roles view.\n"
		"  troupe work --module ./shop.so\n",
		0, 0, TR_FLAG_WORK, tr_work},
	{"rehearse", "", "run stored history through new code; write nothing",
		"Starts the worker program behind --, and lists the entities that it cannot\n"
		"read, or whose state would differ from that of the running release.\n"
		"Exit code 1: there are some. --timeout is for the program too.\n"
		"  troupe rehearse -- python app.py\n"
		"  troupe rehearse --sample 5% --type order -- node worker.js\n"
		"  troupe rehearse --backup /backup/shop --against 'python old/app.py' -- python "
		"app.py\n"
		"  troupe rehearse --module ./shop.so\n",
		0, TR_WORDS_MAX, TR_FLAG_CLIENT | TR_FLAG_REHEARSE | TR_FLAG_JSON, tr_rehearse},
	{"types", "", "list the aggregate types", "One line per type.\n", 0, 0, TR_FLAG_CLIENT,
		tr_types},
	{"describe", "TYPE", "show a type's commands, queries, events and their fields",
		"  troupe describe account\n", 1, 1, TR_FLAG_CLIENT, tr_describe},
	{"release list", "", "list the releases of the types that workers run",
		"Each different program of a type is a release; the newest is first. WORKERS are "
		"those\n"
		"of the node that is asked, and LABEL is their TROUPE_RELEASE.\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_release_list},
	{"release drop", "TYPE [RELEASE]", "forget unused releases, or a whole type",
		"RELEASE is a number or a range. It is refused while a worker runs it, or while "
		"only it\n"
		"reads stored events or timers. Without RELEASE the type goes, if it has no "
		"events.\n"
		"  troupe release drop order 1-17\n"
		"  troupe release drop odrer\n",
		1, 2, TR_FLAG_CLIENT | TR_FLAG_FORCE, tr_release_drop},
	{"status", "", "show the node's numbers",
		"One JSON object. On a terminal, while somebody has to see to something, it is "
		"said\ninstead what, and which command helps; --json prints the object there "
		"too.\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_status},
	{"cluster status", "", "show the nodes of a cluster and where the shards are",
		"With --shards also who leads each, who holds it, who should, and what is still to "
		"do.\n"
		"  troupe cluster status --watch\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_STATUS | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_cluster_status},
	{"cluster can-stop", "[NODE]", "say whether a node may be stopped now",
		"Exit code 0: every group keeps a majority of caught-up replicas without NODE, or\n"
		"without any one node. 1: not, and it says why. 3: the cluster does not answer.\n"
		"  troupe cluster can-stop n2 --wait 10m && ssh n2 systemctl restart trouped\n",
		0, 1, TR_FLAG_CLIENT | TR_FLAG_CAN_STOP, tr_cluster_can_stop},
	{"cluster drain", "NODE", "take all shards from a node; then it leaves",
		"NODE is its number or name. It goes on serving until others have its shards.\n"
		"Interrupting --wait does not stop the drain.\n"
		"  troupe cluster drain n3 --wait\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_DRAIN | TR_FLAG_WAIT, tr_cluster_drain},
	{"cluster move", "SHARD NODE", "let a node lead a shard, and hold it if it does not",
		"SHARD is a number, or meta.\n  troupe cluster move 12 n2\n", 2, 2, TR_FLAG_CLIENT,
		tr_cluster_move},
	{"cluster remove", "NODE", "give up a dead or drained node for good",
		"Its number is never used again; its data is not let in again.\n"
		"  troupe cluster remove n3\n",
		1, 1, TR_FLAG_CLIENT, tr_cluster_remove},
	{"cluster configure", "", "change a cluster's settings",
		"  troupe cluster configure --replication 5\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_CONFIGURE, tr_cluster_configure},
	{"cluster upgrade", "", "turn on the features of the version that all nodes run",
		"The last step of an upgrade, also of a single node. It cannot be undone: older "
		"versions\n"
		"are refused from then on. Exit code 1: a node is older, or cannot be reached.\n",
		0, 0, TR_FLAG_CLIENT, tr_cluster_upgrade},
	{"cluster check", "", "compare the replicas of all shards",
		"Asks every node for a hash of what it holds, up to where the shortest replica "
		"ends.\n"
		"Exit code 1: some differ. 3: some could not be asked.\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_cluster_check},
	{"cluster invite", "", "let a new node join a cluster with TLS",
		"Prints the line to run on the new machine. It is good once and for an hour;\n"
		"troupe token revoke ends it earlier.\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_INVITE, tr_cluster_invite},
	{"cluster authority", "", "print the certificate that clients trust",
		"As PEM; its fingerprint goes to standard error. Either will do for TROUPE_CA.\n"
		"  troupe cluster authority > ca.pem\n",
		0, 0, TR_FLAG_CLIENT, tr_cluster_authority},
	{"cluster recover", "DIR", "let a stopped node's data go on when most others are lost",
		"A shard serves nobody while most of its nodes are away. When they are gone for "
		"good,\n"
		"this makes a new cluster of the data in DIR, which others join with empty "
		"folders;\n"
		"nodes of the old one are not let in. What only they had is lost: use the data "
		"with\n"
		"the most records. Views that have it are built anew by themselves.\n"
		"  troupe cluster recover ./troupe-data\n",
		1, 1, TR_FLAG_RECOVER, tr_cluster_recover},
	{"cluster up", "N", "run a cluster of N nodes on this machine",
		"Stays until Ctrl-C, which stops all. The same --dir again goes on with the same "
		"cluster.\n"
		"What stands behind -- goes to each trouped.\n"
		"  troupe cluster up 3\n"
		"  troupe cluster up 5 --dir /tmp/five -- --replication 5 --shards 16\n",
		1, 1, TR_FLAG_UP, tr_cluster_up},
	{"token add", "NAME", "make a token, and show it once",
		"The token alone goes to standard output. The first one is made on a node's "
		"machine.\n"
		"Rights: command TYPE/ID [NAME], query TYPE/ID [NAME], events TYPE/ID, feed "
		"TYPE/ID,\n"
		"view PROJECTION/QUERY, work TYPE, status, projection NAME, process NAME, "
		"cluster,\n"
		"timers, audit, tokens, backup. A * at the end of a part stands for any rest.\n"
		"  troupe token add admin --role admin --data ./troupe-data\n"
		"  troupe token add shop --may 'command order/*' --may 'feed order' --expires "
		"90d\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_TOKEN, tr_token_add},
	{"token list", "", "show the tokens, their rights and their last use",
		"Invitations are among them. The last use is kept to a minute.\n", 0, 0,
		TR_FLAG_CLIENT | TR_FLAG_JSON, tr_token_list},
	{"token revoke", "NAME", "end a token on all nodes", "Reads that wait with it end too.\n",
		1, 1, TR_FLAG_CLIENT, tr_token_revoke},
	{"whoami", "", "show who the node takes you for, and what you may",
		"The token is that of --token-file, TROUPE_TOKEN or TROUPE_TOKEN_FILE. A node at\n"
		"tls+tcp:// is trusted by --ca or TROUPE_CA, else by what you answered before, "
		"the\n"
		"authorities of the system, or your answer now.\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_whoami},
	{"audit", "", "show refusals, and what operators did",
		"One line each, oldest first: number, time, token, address, node, call and "
		"outcome.\n"
		"  troupe audit --from 2h --follow\n",
		0, 0,
		TR_FLAG_CLIENT | TR_FLAG_AUDIT | TR_FLAG_LIMIT | TR_FLAG_FOLLOW | TR_FLAG_JSON,
		tr_audit},
	{"projection list", "", "show how projections stand",
		"How far behind each is, in events and in milliseconds; events per second; parked "
		"events; what\n"
		"is wrong. Those of all workers, and those in the node that is asked.\n"
		"  troupe projection list --watch\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON, tr_projection_list},
	{"projection status", "NAME", "show all about a projection", "", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_WATCH | TR_FLAG_JSON,
		tr_projection_status},
	{"projection pause", "NAME", "let a projection apply nothing until it is resumed",
		"Its view still answers. It stays paused when the node starts again.\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection_control},
	{"projection resume", "NAME", "let a paused or stopped projection go on", "", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection_control},
	{"projection reset", "NAME", "let a projection go on from elsewhere",
		"From the beginning its tables are emptied first, unless --keep is given. "
		"Questions "
		"see the\n"
		"tables fill again; projection rebuild fills new ones beside them instead.\n"
		"  troupe projection reset account_list --to beginning\n"
		"  troupe projection reset account_list --to 2026-11-29T12:00:00Z\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_RESET | TR_FLAG_JSON, tr_projection_reset},
	{"projection skip", "NAME", "park the event a projection has stopped at, and go on", "", 1,
		1, TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection_control},
	{"projection parked", "NAME", "show events that could not be applied",
		"Each with its place, what was tried and why it failed.\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_LIMIT | TR_FLAG_JSON,
		tr_projection_parked},
	{"projection redrive", "NAME [EVENT]", "apply parked events now, one or all",
		"EVENT is SHARD:OFFSET or SHARD:OFFSET:INDEX. What fails stays parked.\n"
		"  troupe projection redrive account_list 12:345\n",
		1, 2, TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_ALL | TR_FLAG_JSON,
		tr_projection_redrive},
	{"projection drop", "NAME [EVENT]", "forget parked events, one or --all",
		"They are never applied; the log keeps them.\n", 1, 2,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_ALL | TR_FLAG_JSON, tr_projection_drop},
	{"projection rebuild", "NAME", "fill a new view from all events, then put it in place",
		"The old view answers until the new one has caught up, and is kept for swap-back. "
		"Interrupting\n"
		"--wait does not stop the rebuild.\n"
		"  troupe projection rebuild account_list --wait\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_WAIT | TR_FLAG_JSON,
		tr_projection_rebuild},
	{"projection abort", "NAME", "end a rebuild; the view stays as it is", "", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection_control},
	{"projection swap-back", "NAME", "put the view from before the last rebuild in place", "",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_projection_control},
	{"projection drop-old", "NAME", "free the space of the view from before the last rebuild",
		"Also of an aborted rebuild. swap-back is no longer possible then.\n"
		"--all also drops the views that other clusters, which do not run now, have built\n"
		"beside it, as trial restores do.\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_ALL | TR_FLAG_JSON, tr_projection_drop_old},
	{"projection take-over", "NAME", "take a view from a cluster that is gone for good",
		"After a restore, the database still holds the view of the lost cluster. This "
		"puts\n"
		"this cluster's in its place. It is refused while the other cluster runs.\n"
		"  troupe projection take-over account_list --wait\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_WAIT | TR_FLAG_JSON,
		tr_projection_rebuild},
	{"projection remove", "NAME", "forget a projection whose workers have gone for good",
		"Its tables stay in their database. A worker that has it makes it known again.\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_DATABASE | TR_FLAG_JSON, tr_projection_remove},
	{"process list", "", "show how process managers stand",
		"Those of all workers, and those in the node that is asked, for the shards that it "
		"leads.\n",
		0, 0, TR_FLAG_CLIENT | TR_FLAG_WATCH | TR_FLAG_JSON, tr_process_list},
	{"process pause", "NAME", "pause a process manager that runs in workers",
		"It stays paused when workers and nodes start again.\n", 1, 1, TR_FLAG_CLIENT,
		tr_process_control},
	{"process resume", "NAME", "let a paused process manager go on", "", 1, 1, TR_FLAG_CLIENT,
		tr_process_control},
	{"process skip", "NAME EVENT", "leave out the event that a process manager stands still at",
		"EVENT is SHARD:OFFSET, as process list and the log say it. What the event would "
		"have ordered is\n"
		"not done; others go on. An event that can be seen to is not left out.\n"
		"  troupe process skip transfers 12:345\n",
		2, 2, TR_FLAG_CLIENT, tr_process_control},
	{"process continue", "NAME EVENT",
		"go on with an event whose run differs from an earlier one",
		"The commands that were sent for EVENT stay, and the new ones are sent as well. "
		"Check first\n"
		"that none of them does again what an earlier one did. EVENT all: each one "
		"that\nhas stopped so.\n"
		"  troupe process continue fulfil 12:345\n",
		2, 2, TR_FLAG_CLIENT, tr_process_control},
	{"process remove", "NAME", "forget a process manager whose workers have gone for good",
		"Its progress stays, so a worker that has it again goes on from there.\n", 1, 1,
		TR_FLAG_CLIENT, tr_process_control},
	{"timers", "[TYPE/ID]", "show the timers of an entity, or of all",
		"Those of all entities come the soonest first. Times are UTC.\n"
		"  troupe timers order/17\n"
		"  troupe timers --due 1h\n"
		"  troupe timers order/17 --clear remind\n"
		"  troupe timers --type order --failing --clear-all\n",
		0, 1, TR_FLAG_CLIENT | TR_FLAG_TIMERS | TR_FLAG_JSON, tr_timers},
	{"schedule add", "NAME RULE TYPE/ID COMMAND [JSON]", "send a command again and again",
		"RULE stands in quotes: 'every 15m', 'daily 02:30 ZONE', 'weekly mon-fri 09:00 "
		"ZONE',\n"
		"'monthly 1,last 06:00 ZONE' or 'cron 30 2 * * 1-5 ZONE'; without a zone it is "
		"UTC.\n"
		"JSON as for send. A schedule of that name is replaced; it keeps its pause and a "
		"run that is due.\n"
		"  troupe schedule add close-day 'daily 02:30 Europe/Berlin' report/daily Close\n",
		4, 5, TR_FLAG_CLIENT | TR_FLAG_SCHEDULE | TR_FLAG_JSON, tr_schedule_add},
	{"schedule list", "", "show the schedules, and when each fires next", "Times are UTC.\n", 0,
		0, TR_FLAG_CLIENT | TR_FLAG_JSON, tr_schedule_list},
	{"schedule next", "NAME", "show the next times of a schedule",
		"In UTC, and in the rule's zone.\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_TIMES | TR_FLAG_JSON, tr_schedule_next},
	{"schedule pause", "NAME", "let a schedule send nothing until it is resumed", "", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_JSON, tr_schedule_control},
	{"schedule resume", "NAME", "let a schedule go on with its first time from now", "", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_JSON, tr_schedule_control},
	{"schedule run", "NAME", "send the command of a schedule now",
		"Also of one that is paused. Its next time stays as it is.\n", 1, 1,
		TR_FLAG_CLIENT | TR_FLAG_JSON, tr_schedule_control},
	{"schedule remove", "NAME", "end a schedule", "", 1, 1, TR_FLAG_CLIENT | TR_FLAG_JSON,
		tr_schedule_control},
	{"effects list", "[TYPE/ID]", "show the HTTP requests that wait or are parked",
		"The oldest first, each with why its last try failed. Times are UTC.\n"
		"  troupe effects list --parked --to api.mail.example:443\n",
		0, 1, TR_FLAG_CLIENT | TR_FLAG_EFFECTS | TR_FLAG_JSON, tr_effects_list},
	{"effects retry", "[KEY]", "send parked effects again: one, --to or --all",
		"Each keeps its key, and gets its tries and its time anew.\n", 0, 1,
		TR_FLAG_CLIENT | TR_FLAG_PARKED | TR_FLAG_JSON, tr_effects_control},
	{"effects drop", "[KEY]", "forget parked effects: one, --to or --all",
		"By its KEY also one that waits.\n", 0, 1,
		TR_FLAG_CLIENT | TR_FLAG_PARKED | TR_FLAG_JSON, tr_effects_control},
	{"load ssim", "FILE", "load an airline's schedule",
		"FILE is a schedule of IATA's SSIM, chapter 7; it and the others may be compressed "
		"with gzip.\nWhat is wrong with it is said line by line, and then nothing is "
		"loaded.\n"
		"  troupe load ssim summer.ssim.gz --assign rotations.csv --airports "
		"airports.csv\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_LOAD | TR_FLAG_JSON, tr_load_ssim},
	{"backup", "DIR|FILE", "back up a cluster while it runs",
		"Adds what is new since the last backup there. A new name with an ending is a "
		"file,\n"
		"any other a folder. It rests between its reads while the node is busy.\n"
		"The path is local: copy it to an object store with rclone. It is not encrypted.\n"
		"See also backup list, backup verify and restore.\n"
		"  troupe backup /backup/shop\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_BACKUP | TR_FLAG_JSON, tr_backup},
	{"backup list", "BACKUP", "show the backups in a folder or file",
		"One line each: number, time, and what it added.\n", 1, 1, TR_FLAG_JSON,
		tr_backup_list},
	{"backup verify", "BACKUP", "read all of a backup with its checksums",
		"Exit code 1: it is damaged; standard error says where.\n", 1, 1, TR_FLAG_JSON,
		tr_backup_verify},
	{"restore", "BACKUP", "make a node's data, or one entity, from a backup",
		"The data is that of a new cluster of one node, which others can join.\n"
		"  troupe restore /backup/shop --data ./restored\n"
		"  troupe restore /backup/shop --data ./restored --at 2026-11-29T12:00:00Z\n"
		"  troupe restore /backup/shop --only order/17 --as order/17-copy\n",
		1, 1, TR_FLAG_CLIENT | TR_FLAG_RESTORE | TR_FLAG_JSON, tr_restore},
	{"verify", "DIR", "check the store of a stopped node",
		"Reads everything with its checksums, and checks the index against the log.\n"
		"Exit code 1: something is wrong; standard error says what.\n"
		"  troupe verify ./troupe-data\n",
		1, 1, 0, tr_verify},
	{"bench", "[compare A B]", "put a load on a node and measure it, or compare two results",
		"Without --command or --query it opens accounts named bench-N, then deposits to "
		"them.\n"
		"In JSON stand {{id}}, {{key}}, {{other}}, {{n}}, {{uuid}}, {{1..100}}, {{text "
		"20}}, {{a|b}}.\n"
		"At a --rate latency counts from when a call was due. More: docs/load-testing.md.\n"
		"  troupe bench --rate 5000 --seconds 1m --keys zipf >> before.json\n"
		"  troupe bench --setup Open --command '9 Deposit {\"amount\": {{1..100}}}' "
		"--query Balance\n"
		"  troupe bench --stages 10s:20k/s,30s:20k/s --table\n"
		"  troupe bench compare before.json after.json\n",
		0, 3, TR_FLAG_CLIENT | TR_FLAG_BENCH | TR_FLAG_JSON, tr_bench},
	{"version", "", "print the version", "", 0, 0, 0, NULL},
	{"help", "[COMMAND]", "explain a command", "", 0, 2, 0, NULL},
	{NULL, NULL, NULL, NULL, 0, 0, 0, NULL},
};
