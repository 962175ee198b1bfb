package tenants_test

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestClientsCannotChangeALog(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	for _, user := range []string{"", "shop"} {
		c := login(t, b, user)
		for endpoint, alternative := range map[string]string{
			"STREAM.PURGE.":      "geomq log purge",
			"STREAM.DELETE.":     "geomq log retire",
			"STREAM.MSG.DELETE.": "geomq log delete",
			"STREAM.UPDATE.":     "geomq config reference",
			"STREAM.SNAPSHOT.":   "geomq --help",
		} {
			c.wantReply("$JS.API."+endpoint+orders, "", alternative)
		}
		must.Get(c.stream(orders).GetMsg(t.Context(), 1))(t)
	}
}

func TestClientStreamsCannotUseReservedSubjects(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	plain, team := login(t, b, ""), login(t, b, "shop")
	const create = "$JS.API.STREAM.CREATE.MINE"
	for settings, refusal := range map[string]string{
		`"subjects":["payments.new"]`:                     "which geomq reserves",
		`"subjects":["mine","geomq.to.*"]`:                "which geomq reserves",
		`"subjects":["_INBOX.>"]`:                         "which geomq reserves",
		`"republish":{"dest":"payments.new"}`:             "would republish",
		`"republish":{}`:                                  "would republish",
		`"sources":[{"name":"X","external":{"api":"x"}}]`: "through another account",
		`"subjects":`:                                     "invalid JSON",
	} {
		plain.wantReply(create, `{"name":"MINE",`+settings+`}`, refusal)
		team.wantReply(create, `{"name":"MINE",`+settings+`}`, refusal)
	}
	plain.wantReply(create, `{"name":"MINE","mirror":{"name":"ORDERS@us-east"}}`, "use it as a source")
	team.wantReply(create, `{"name":"MINE","sources":[{"name":"ORDERS@us-east"}]}`, "outside your team")

	must.NoError(t, team.createStream("MINE", "mine"))
	team.wantReply("$JS.API.STREAM.UPDATE.MINE", `{"name":"MINE","subjects":["orders.>"]}`, "which geomq reserves")
}

func TestBlockedClientStreamsCanStillBePurged(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	clients := []client{login(t, b, ""), login(t, b, "shop")}
	for _, c := range clients {
		must.NoError(t, c.createStream("JOBS", "jobs.>"))
	}
	streams := must.Get(b.OwnStreams(t.Context()))(t)
	must.NoError(t, b.BlockOwn("the disk is full", streams))
	for _, c := range clients {
		c.wantNoResponders("jobs.new")
		c.wantReply("$JS.API.STREAM.CREATE.MORE", `{"name":"MORE"}`, "the disk is full")
		must.NoError(t, c.stream("JOBS").Purge(t.Context()))
	}
	must.NoError(t, b.AdmitOwn(streams))
	for _, c := range clients {
		c.wantStored("jobs.new", 1)
	}
}

var bucketLog = logdef.LogConfig{
	ID:     geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: "us-east"},
	Topics: []geo.Topic{"$KV.conf.>"}, History: 1, First: 100,
}

func TestReplicatedBucketHasOffsetsAsRevisions(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	b := openBroker(t)
	c := login(t, b, "")
	must.Get(b.OpenOrigin(ctx, bucketLog))(t)
	c.wantStored("$KV.conf.color", 100)
	must.NoError(t, b.Buckets().Open(ctx, bucketLog.ID))

	kv := must.Get(c.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "conf"}))(t) // as applications do at every start
	if revision := must.Get(kv.Get(ctx, "color"))(t).Revision(); revision != 100 {
		t.Errorf("the revision is %d, want 100", revision)
	}
	c.wantReply("$JS.API.STREAM.DELETE.KV_conf", "", "geomq bucket delete conf")
	for truncated, want := range map[geo.Range]bool{{First: 1, Last: 99}: false, {First: 99, Last: 100}: true} {
		if stale := must.Get(b.Buckets().Stale(ctx, bucketLog.ID, geo.Ranges{truncated}))(t); stale != want {
			t.Errorf("after the truncation of %s: stale is %t, want %t", truncated, stale, want)
		}
	}
}

func TestReplicatedBucketDoesNotReplaceAClientsBucket(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	b := openBroker(t)
	c := login(t, b, "")
	must.Get(c.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "conf"}))(t)
	id := bucketLog.ID
	id.Origin = "eu-west"
	must.Get(b.OpenReplica(ctx, logdef.ReplicaConfig{ID: id, History: 1}))(t)

	var conflict *jsapi.ConflictError
	if err := b.Buckets().Open(ctx, id); !errors.As(err, &conflict) {
		t.Errorf("got %v, want a conflict", err)
	}
	must.NoError(t, b.Buckets().Close(ctx, "conf"))
	c.wantStored("$KV.conf.color", 1)
}
