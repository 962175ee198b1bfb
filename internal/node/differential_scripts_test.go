package node_test

import (
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func onlyOrders(c *configs.Config) {
	c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
}

func TestConsumerScriptsBehaveLikeJetStream(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, onlyOrders, "us-east")
	connect := func() []*nats.Conn { return []*nats.Conn{w.client("us-east").Conn()} }
	restart := func() {
		w.stop("us-east")
		w.start("us-east")
		w.await("us-east")
	}
	compareScripts(t, consumerScripts, connect, restart, "ORDERS@us-east", "ORDERS")
}

// A reply of +NXT goes to the cursor of one queue, but asks for the next message of any.
func TestAckNextReadsAllQueues(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		onlyOrders(c)
		c.Logs[0].Queues = 4
	}, "us-east")
	r := newScriptRunner("ORDERS", "chain")
	r.run(t, []*nats.Conn{w.client("us-east").Conn()}, "publish a b c d e f g h i j k l; durable; pull a", nil)
	queues := map[string]bool{}
	for range r.sequences {
		m := r.next("a")
		queues[must.Get(m.Metadata())(t).Stream] = true
		r.send(m.Reply, "a", "+NXT")
	}
	if len(queues) < 2 {
		t.Errorf("all messages came from %v", queues)
	}
}

// consumerScripts have no expected results, because nats-server provides them. No result depends on a step being fast.
//
//	durable, ephemeral FIELDS     create or update the consumer; by default it has explicit acks and an ack wait of an hour
//	api VERB BODY; info; listed   send other requests about it
//	await [no] TEXT               wait until its info contains the text, or lacks it
//	publish KEYS; fill N SIZE     publish small or large messages
//	pull INBOX BODY               send a pull request
//	subscribe INBOX [QUEUE]       subscribe to $PUSH
//	watch KIND                    subscribe to advisories, in an inbox of that name
//	read INBOX [N]                wait for messages; heartbeat waits for a heartbeat, and quiet for a short time
//	ack, send, next MESSAGE BODY  reply with a confirmation, without one, or with +NXT for inbox a; 2.1 is the first delivery of 2
//	mark; elapsed DURATION        check the least time between two steps
//	restart                       restart the server
//	part: STEP                    skip the step on the whole log
var consumerScripts = map[string]string{
	"pull-forms": `publish a b c d e f g h; durable; info; pull a; read a; pull a 2; read a 2; pull a junk; read a; pull a {}; read a
		pull a {"batch":-1}; read a; pull a {"batch":1,"unknown":1}; read a; pull a {"batch":5,"no_wait":true}; read a 2
		pull a {"no_wait":true}; read a; info; quiet a`,
	"pull-refusals": `durable "max_batch":2,"max_expires":1h,"max_bytes":1000; pull a 3; read a; pull a {"expires":2h}; read a
		pull a {"max_bytes":1001}; read a; pull a {"expires":1s,"idle_heartbeat":600ms}; read a; pull a {"idle_heartbeat":1s}; read a
		pull a {"min_pending":1}; read a; pull a {"id":"x"}; read a; pull a {"priority":10}; read a; pull a {"batch":; read a; info`,
	"pull-expiry": `durable; mark; pull a {"batch":3,"max_bytes":5000,"expires":300ms}; read a; elapsed 300ms; pull a {"expires":-1s}; read a
		mark; pull a {"no_wait":true,"expires":300ms}; read a; elapsed 300ms
		pull a {"batch":3,"no_wait":true,"expires":1h}; await "num_waiting":1; publish a; read a 2; info`,
	"pull-heartbeat": `publish a; durable; pull a {"batch":2,"expires":1h,"idle_heartbeat":100ms}; read a; heartbeat a; heartbeat a; info
		unsubscribe a; await "num_waiting":0; publish b; pull b; read b`,
	"pull-max-bytes": `fill 4 1000; durable; pull a {"batch":5,"max_bytes":500}; read a; pull a {"batch":5,"max_bytes":2500}; read a 3; info
		pull a {"batch":1,"max_bytes":2500}; read a 2; pull a {"batch":1,"max_bytes":-1}; read a; info`,
	"pull-turns": `durable; pull a 2; await "num_waiting":1; pull b 2; await "num_waiting":2
		publish a; read a; publish b; read b; publish c; read a; publish d; read b; info`,
	"max-waiting": `durable "max_waiting":1; pull a; await "num_waiting":1; pull b; read b; pull b {"expires":1h,"idle_heartbeat":60s}; quiet b
		pull b {"no_wait":true}; read b; info; publish a; read a`,
	"headers-only": `fill 2 10000; durable "headers_only":true; pull a {"batch":2,"max_bytes":4096}; read a 3; info`,
	"max-ack-pending": `publish a b c d; durable "max_ack_pending":2; pull a 4; read a 2; quiet a; info; ack 2; read a
		durable "max_ack_pending":-1; read a; info; durable "max_ack_pending":1000000`,
	"deletion": `watch CREATED; watch DELETED; durable; part: read CREATED; listed; pull a; await "num_waiting":1
		api DELETE; read a; part: read DELETED; listed; info; api DELETE`,
	"missing": `pull a; quiet a 1s; api UNPIN {"group":"x"}; durable; api UNPIN {"group":"x"}`,

	"acks": `publish a b c d e f; durable; watch MSG_TERMINATED; pull a 6; read a 6; ack 2 +ACK; info; ack 1; info; ack 1 +ACK; ack 1 -NAK; ack 1 +WPI
		ack 3 +OK; ack 4 +TERM; ack 5 +TERM no such order; read MSG_TERMINATED 2; ack 6 junk; info; pull a {"no_wait":true}; read a; ack 6; info`,
	"ack-all": `publish a b c d; durable "ack_policy":"all"; pull a 4; read a 4; ack 2; await "num_ack_pending":2; info; ack 1; ack 3 -NAK; pull a; read a
		info; ack 4 +TERM; await "num_ack_pending":0; info`,
	"ack-all-exhausted": `publish a b; durable "ack_policy":"all","max_deliver":1; watch MAX_DELIVERIES; pull a 3; read a 2; ack 1 -NAK; read MAX_DELIVERIES; ack 2; await "num_ack_pending":0; info`,
	"ack-none":          `publish a b c; durable "ack_policy":"none"; pull a 2; read a 2; info; pull a; read a; info`,
	"ack-next":          `publish a b c d; durable; pull a; read a; next 1; read a; next 2 2; read a 2; next 3 {"no_wait":true}; read a; info`,
	"nak": `publish a b c; durable; watch MSG_NAKED; pull a 2; read a 2; ack 2 -NAK; ack 2 -NAK; read MSG_NAKED 2; info; pull a 2; read a 2; info
		ack 1 -NAK junk; pull a; read a; ack 3 -NAK; ack 3; pull a {"no_wait":true}; read a; info; ack 1.1; info; ack 2; info`,
	"nak-delay": `publish a; durable; pull a 3; read a; mark; ack 1 -NAK 300ms; read a; elapsed 300ms
		mark; ack 1 -NAK {"delay":300ms}; read a; elapsed 300ms; ack 1 -NAK; ack 1 -NAK 1h; pull a; await "num_waiting":1; quiet a; info`,
	"progress-for-an-earlier-delivery": `publish a; durable; pull a 3; read a; ack 1 -NAK; read a; send 1.2 -NAK 1s; send 1.1 +WPI; quiet a 1300ms; info`,
	"ack-wait":                         `publish a; durable "ack_wait":300ms; mark; pull a 3; read a 3; elapsed 600ms; info; ack 1.1; info`,
	"backoff": `publish a; durable "backoff":[100000000,400000000],"max_deliver":4; watch MAX_DELIVERIES; mark; pull a 5; read a 4; elapsed 900ms
		read MAX_DELIVERIES; elapsed 1300ms; quiet a`,
	"max-deliver": `publish a b; durable "max_deliver":2,"max_ack_pending":1; watch MAX_DELIVERIES; pull a 3; read a; ack 1 -NAK; read a; ack 1 -NAK
		read a; read MAX_DELIVERIES; ack 2; part: info`,
	"sampling": `publish a b c; durable "sample_freq":"100%"; watch ACK; pull a 3; read a 3; ack 2; read ACK; ack 2; ack 1 +TERM; quiet ACK
		durable "sample_freq":"0","max_ack_pending":9; ack 3; quiet ACK; durable "sample_freq":"x"`,
	"update-ack-wait":    `publish a; durable; pull a 2; read a; durable "ack_wait":300ms; read a`,
	"update-max-deliver": `publish a; durable; watch MAX_DELIVERIES; pull a 3; read a; ack 1 -NAK; read a; durable "max_deliver":2,"max_ack_pending":9; ack 1 -NAK; read MAX_DELIVERIES; quiet a`,

	"start-last":     `publish a b a; durable "deliver_policy":"last"; info; pull a; read a; info; ack 3; info`,
	"start-new":      `publish a; durable "deliver_policy":"new"; info; publish b; pull a; read a; info`,
	"start-sequence": `publish a b c; durable "opt_start_seq":$SEQ2,"deliver_policy":"by_start_sequence"; info; pull a; read a; info`,
	"start-time":     `publish a; durable "deliver_policy":"by_start_time","opt_start_time":now+0s; publish b; pull a; read a; info`,
	"last-per-subject": `publish c a b a b; durable "deliver_policy":"last_per_subject"; info; publish d e; await "num_pending":5; pull a 2; read a 2; info
		restart; info; pull a 3; read a 3; info`,
	"filters": `publish a b c a; durable "filter_subjects":["$TOPIC.a","$TOPIC.c"]; pull a; read a; info
		durable "filter_subject":"$TOPIC.b"; info; pull a; read a`,
	"replay-original": `publish a; sleep 400ms; publish b; durable "replay_policy":"original"; mark; pull a 2; read a 2; elapsed 400ms; info`,
	"pause-until":     `publish a; mark; durable "pause_until":now+500ms; pull a; read a; elapsed 500ms; info`,
	"paused":          `publish a; durable "pause_until":now+1h; pull a {"no_wait":true}; read a; pull a {"expires":100ms}; read a; durable; info; restart; info`,
	"pause-advisory":  `watch PAUSE; durable "pause_until":now+2s; part: read PAUSE 2`,
	"replicas":        `durable "num_replicas":5; ephemeral "ack_policy":"none","num_replicas":5; durable "num_replicas":1,"mem_storage":true`,
	"inactive": `mark; ephemeral "ack_policy":"none","inactive_threshold":2s; pull a {"expires":500ms}; read a
		await "err_code":10014; elapsed 2500ms`,
	// The name makes the consumer local although it has acknowledgements.
	"stream_pager_inactive": `publish a; ephemeral "inactive_threshold":2s,"ack_wait":1s; mark; pull a; read a; await "err_code":10014; elapsed 3s`,
	"local":                 `publish a b a; ephemeral "ack_policy":"none","deliver_policy":"last_per_subject","inactive_threshold":1h; listed; pull a; read a; info`,
	"local-replay":          `publish a; sleep 400ms; publish b; ephemeral "ack_policy":"none","inactive_threshold":1h,"replay_policy":"original"; mark; pull a 2; read a 2; elapsed 400ms`,

	"push": `publish a b; durable "deliver_subject":"$PUSH"; info; pull b; read b; subscribe a; read a 2; info; durable "deliver_subject":"$PUSH.2"
		ack 1 -NAK; read a; unsubscribe a; await no push_bound; publish c; await "num_pending":1; info; restart; subscribe a; read a; info`,
	"push-queue": `publish a; durable "deliver_subject":"$PUSH","deliver_group":"q"; subscribe c; quiet c; info; unsubscribe c
		subscribe a q; read a; subscribe b q; unsubscribe a; publish b; read b; info`,
	"push-heartbeat": `publish a; subscribe a; durable "deliver_subject":"$PUSH","idle_heartbeat":100ms,"headers_only":true; read a; heartbeat a; heartbeat a`,
	"push-flow-control": `fill 12 500000; subscribe a; ephemeral "ack_policy":"none","deliver_subject":"$PUSH","flow_control":true,"idle_heartbeat":100ms
		stall a 12; info`,
	"push-rate-limit":     `fill 4 500000; subscribe a; mark; durable "deliver_subject":"$PUSH","rate_limit_bps":8000000; read a 4; elapsed 400ms`,
	"push-local-deletion": `subscribe a; ephemeral "ack_policy":"none","deliver_subject":"$PUSH"; publish a; read a; api DELETE; quiet a`,
	"push-inactive": `subscribe a; ephemeral "ack_policy":"none","deliver_subject":"$PUSH","inactive_threshold":1s; publish a; read a; sleep 1100ms; info
		mark; unsubscribe a; await "err_code":10014; elapsed 1s`,
	"push-paused":  `publish a; subscribe a; durable "deliver_subject":"$PUSH","idle_heartbeat":100ms,"pause_until":now+1h; heartbeat a; info`,
	"push-update":  `publish a; subscribe a; durable "deliver_subject":"$PUSH"; read a; durable "deliver_subject":"$PUSH","headers_only":true,"max_ack_pending":9; publish b; read a`,
	"push-resumed": `publish a; subscribe a; durable "deliver_subject":"$PUSH","idle_heartbeat":300ms; read a; restart; subscribe a; part: heartbeat a`,

	"priority-pinned": `durable "priority_policy":"pinned_client","priority_groups":["x"],"priority_timeout":1h; watch PINNED; watch UNPINNED; info
		pull a {}; read a; pull a {"group":"y"}; read a; pull a {"group":"x"}; await "num_waiting":1; pull b {"group":"x"}; await "num_waiting":2
		publish a; read a; publish b; await "num_pending":1; read PINNED; quiet b; info; pull c {"group":"x","id":"other"}; read c; pull a {"group":"x","id":"$PIN1"}; read a
		api UNPIN {"group":"y"}; api UNPIN {}; api UNPIN {"group":"x"}; read UNPINNED; info; publish c; read b; read PINNED
		pull a {"group":"x","id":"$PIN1"}; read a; info`,
	"priority-timeout": `publish a b; durable "priority_policy":"pinned_client","priority_groups":["x"],"priority_timeout":400ms; watch UNPINNED
		mark; pull a {"group":"x"}; read a; pull b {"group":"x"}; read b; elapsed 400ms; read UNPINNED`,
	"priority-overflow": `durable "priority_policy":"overflow","priority_groups":["x"]; publish a b; pull a {"group":"x","min_pending":3,"batch":5}; quiet a
		publish c; read a; quiet a; pull b {"group":"x","min_ack_pending":2}; quiet b; pull c {"group":"x"}; read c; read b; info`,
	"priority-prioritized": `durable "priority_policy":"prioritized","priority_groups":["x"]; pull a {"group":"x","priority":5}; await "num_waiting":1
		pull b {"group":"x","priority":1,"batch":2}; await "num_waiting":2; pull c {"group":"x","priority":3}; await "num_waiting":3
		publish a; read b; publish b; read b; publish c; read c; publish d; read a; info`,
	"priority-settings": `durable "priority_policy":"overflow"; durable "priority_groups":["x"]; durable "priority_policy":"overflow","priority_groups":["a b"]
		durable "priority_policy":"overflow","priority_groups":["x"],"deliver_subject":"$PUSH"; durable "priority_policy":"pinned_client","priority_groups":["x"]`,
	"priority-local": `publish a b; ephemeral "ack_policy":"none","inactive_threshold":1h,"priority_policy":"pinned_client","priority_groups":["x"]
		pull a {"group":"x"}; read a; pull b {"group":"x"}; await "num_waiting":1; quiet b; api UNPIN {"group":"x"}; read b; info`,
	"priority-standby": `publish a b; durable "priority_policy":"pinned_client","priority_groups":["x"]; pull a {"group":"x","max_bytes":5}; read a; info
		pull a {"group":"x"}; read a; pull b {"group":"x","no_wait":true}; read b; pull b; await "num_waiting":1; quiet b; info`,
	"priority-stale-pin": `publish a; durable "priority_policy":"pinned_client","priority_groups":["x"]; pull a {"group":"x","id":"stale","batch":2}; read a; info`,

	"restart": `publish a b c d e; durable "max_deliver":5; pull a 4; read a 4; ack 2; ack 3 -NAK; pull a; read a; ack 4 -NAK 1h; info
		restart; info; ack 1; pull a 2; read a; quiet a; ack 3 -NAK; read a; info`,
	"ephemeral-restart": `publish a b; ephemeral "inactive_threshold":1h; pull a; read a; restart; info; pull a; read a`,
	"memory-restart":    `ephemeral "ack_policy":"none","inactive_threshold":1h,"mem_storage":true; restart; info`,
}
