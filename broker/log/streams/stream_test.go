package streams

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

var (
	secret = []byte("secret")
	topics = []geo.Topic{"orders.>"}
	orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	queue  = geo.CommitLog{Log: "ORDERS", Queue: 1, Origin: "us-east"}
)

func captures(c server.StreamConfig, subject string) bool {
	return slices.ContainsFunc(c.Subjects, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
}

// storedSubject applies a stream's subject transform as the server does.
func storedSubject(t *testing.T, c server.StreamConfig, subject string) string {
	t.Helper()
	if c.SubjectTransform == nil {
		return subject
	}
	transform := must.Get(server.NewSubjectTransform(c.SubjectTransform.Source, c.SubjectTransform.Destination))(t)
	if stored, err := transform.Match(subject); err == nil {
		return stored
	}
	return subject
}

// A broker of a cluster may store a message after the fence has changed.
func TestFenceChangesTheWriterButNotTheStoredSubject(t *testing.T) {
	for _, cfg := range []LogConfig{
		{ID: orders, Topics: topics, Replicas: 3},
		{ID: queue, Topics: topics, Spread: geo.Spread{Queues: 2}},
		{ID: queue, Topics: topics, Spread: geo.Spread{Queues: 2, Header: "Customer"}},
	} {
		open := OfOrigin(cfg, secret)
		fenced := Fence(open, cfg.ID, secret)
		for _, subject := range []string{"orders.new", "orders.with.more.tokens.than.any.prefix"} {
			published := subject
			if cfg.Spread.Several() {
				published = QueuesPrefix("ORDERS", cfg.Spread, secret) + "1." + gate.BothEntrances + subject
			}
			appended := FencePrefix(cfg.ID, secret) + subject
			if !captures(open, published) || captures(open, appended) {
				t.Errorf("the open stream captures %v, want only producers", open.Subjects)
			}
			if captures(fenced, published) || !captures(fenced, appended) {
				t.Errorf("the fenced stream captures %v, want only appenders", fenced.Subjects)
			}
			for _, arrived := range []string{published, appended} {
				whileOpen, whileFenced := storedSubject(t, open, arrived), storedSubject(t, fenced, arrived)
				if whileOpen != subject || whileFenced != subject {
					t.Errorf("%s is stored as %s while open, and as %s while fenced", arrived, whileOpen, whileFenced)
				}
			}
		}
		if !slices.Equal(TopicsOf(&open), topics) || TopicsOf(&fenced) != nil {
			t.Errorf("the topics are %v while open, and %v while fenced", TopicsOf(&open), TopicsOf(&fenced))
		}
	}
}

func TestFenceSuspendsLimitsUntilUnfence(t *testing.T) {
	open := OfOrigin(LogConfig{ID: orders, Topics: topics, MaxEntries: 10, MaxBytes: 2000, MaxMsgSize: 300, History: 4}, secret)
	fenced := Fence(Fence(open, orders, secret), orders, secret) // the second call must keep the saved limits
	if max(fenced.MaxMsgs, fenced.MaxBytes, fenced.MaxMsgsPer, int64(fenced.MaxMsgSize)) != jsapi.Unlimited {
		t.Errorf("the fenced stream has limits: %+v", fenced)
	}
	restored := Unfence(fenced)
	restored.Subjects = open.Subjects
	if !reflect.DeepEqual(restored, open) {
		t.Errorf("got %+v, want %+v", restored, open)
	}
	if IsFenced(&open) || !IsFenced(&fenced) {
		t.Error("Fence or Unfence has changed its argument")
	}
}

func TestStreamThatCouldLoseOrChangeEntriesIsNotAdopted(t *testing.T) {
	want := OfOrigin(LogConfig{ID: orders, Topics: topics}, secret)
	for reason, change := range map[string]func(*server.StreamConfig){
		"in memory":            func(c *server.StreamConfig) { c.Storage = server.MemoryStorage },
		"work-queue":           func(c *server.StreamConfig) { c.Retention = server.WorkQueuePolicy },
		"interest":             func(c *server.StreamConfig) { c.Retention = server.InterestPolicy },
		"allow_msg_ttl":        func(c *server.StreamConfig) { c.AllowMsgTTL = true },
		"allow_rollup_hdrs":    func(c *server.StreamConfig) { c.AllowRollup = true },
		"max_msgs_per_subject": func(c *server.StreamConfig) { c.MaxMsgsPer = 1 },
		"persist_mode":         func(c *server.StreamConfig) { c.PersistMode = server.AsyncPersistMode },
		"republish":            func(c *server.StreamConfig) { c.RePublish = &server.RePublish{} },
		"subject_transform":    func(c *server.StreamConfig) { c.SubjectTransform = ingestTransform("orders.") },
		`is "replica"`:         func(c *server.StreamConfig) { *c = OfReplica(ReplicaConfig{ID: orders}, secret) },
	} {
		have := server.StreamInfo{Config: want}
		change(&have.Config)
		if _, _, found := AdoptOrigin(&have, &want, secret); !strings.Contains(strings.Join(found, "\n"), reason) {
			t.Errorf("got the conflicts %q, want %q", found, reason)
		}
	}
}

// adopt returns the new configuration of an origin with the offsets 1 to 10. Adopting that again must change nothing.
func adopt(t *testing.T, have server.StreamConfig, cfg LogConfig) server.StreamConfig {
	t.Helper()
	want := OfOrigin(cfg, secret)
	info := server.StreamInfo{Config: have, State: server.StreamState{FirstSeq: 1, LastSeq: 10}}
	for _, wantChange := range []bool{true, false} {
		next, differs, found := AdoptOrigin(&info, &want, secret)
		if differs != wantChange || len(found) > 0 {
			t.Fatalf("differs is %t, want %t; conflicts: %q", differs, wantChange, found)
		}
		info.Config = next
	}
	return info.Config
}

func TestAdoptedOriginTakesNewSettingsAndKeepsItsState(t *testing.T) {
	epochs := append(geo.FirstEpochs(), geo.Epoch{Number: 2, PrevEnd: 3, First: 5})
	cfg := LogConfig{ID: queue, Topics: topics, Spread: geo.Spread{Queues: 2}, Epochs: epochs}
	have := WithMetadata(OfOrigin(cfg, secret), EscapedKey, "8-20")
	have.Subjects = ByEntrance(have.Subjects, Entrances[1])
	cfg.Epochs = nil
	cfg.MaxEntries = 100

	open := adopt(t, have, cfg)
	if open.MaxMsgs != 100 || open.Metadata[EpochsKey] != epochs.String() || !slices.Equal(open.Subjects, have.Subjects) {
		t.Errorf("got %+v, want the new limit with the old epochs and entrance", open)
	}
	if escaped := open.Metadata[EscapedKey]; escaped != "8-10" {
		t.Errorf("the offsets %s are escaped, but producers write those after 10", escaped)
	}
	fenced := adopt(t, Fence(have, queue, secret), cfg)
	if !captures(fenced, FencePrefix(queue, secret)+"x") || Unfence(fenced).MaxMsgs != 100 || fenced.Metadata[EscapedKey] != "8-20" {
		t.Errorf("got %+v, want the fence, the new limit and all escaped offsets", fenced)
	}
}

func TestReplicaIsAdoptedOnlyWithItsSecretAndWithoutLimits(t *testing.T) {
	want := OfReplica(ReplicaConfig{ID: orders}, secret)
	own := OwnIngest(orders, secret)
	for name, c := range map[string]struct {
		ingest    string
		maxAge    time.Duration
		clustered bool
		want      string // the ingest prefix afterwards, or "" for a conflict
	}{
		"appender's subject":         {ingest: own, want: own},
		"the same in a cluster":      {ingest: own, clustered: true, want: IngestPrefix(orders, secret)},
		"another secret":             {ingest: IngestPrefix(orders, []byte("other"))},
		"appender of another secret": {ingest: OwnIngest(orders, []byte("other"))},
		"retention limit":            {ingest: own, maxAge: time.Hour},
	} {
		have := server.StreamInfo{Config: want}
		have.Config.Subjects = []string{c.ingest + ">"}
		have.Config.MaxAge = c.maxAge
		next, _, found := AdoptReplica(&have, &want, secret, c.clustered)
		got := ""
		if len(found) == 0 {
			got = strings.TrimSuffix(next.Subjects[0], ">")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q; conflicts: %q", name, got, c.want, found)
		}
	}
	if got := storedSubject(t, want, own+"orders.new"); got != "orders.new" {
		t.Errorf("an appender's entry is stored as %s", got)
	}
}
