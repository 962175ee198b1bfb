package logdef

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

var (
	secret = []byte("secret")
	topics = []geo.Topic{"orders.>"}
	orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	queue  = geo.CommitLog{Log: "ORDERS", Queue: 1, Origin: "us-east"}
)

func TestFencedOriginCapturesNoTopics(t *testing.T) {
	for _, cfg := range []LogConfig{
		{ID: orders, Topics: topics},
		{ID: queue, Topics: topics, Spread: geo.Spread{Queues: 2}},
	} {
		open := OfOrigin(cfg, secret)
		fenced := Fence(open)
		if !slices.Equal(TopicsOf(&open), topics) || TopicsOf(&fenced) != nil || fenced.Subjects != nil {
			t.Errorf("the topics are %v while open, and %v at %v while fenced", TopicsOf(&open), TopicsOf(&fenced), fenced.Subjects)
		}
	}
}

func TestLogKeepsItsRole(t *testing.T) {
	origin := OfOrigin(LogConfig{ID: orders, Topics: topics}, secret)
	replica := OfReplica(ReplicaConfig{ID: orders})
	for _, pair := range [][2]server.StreamConfig{{origin, replica}, {replica, origin}} {
		_, conflicts := Updated(&server.StreamInfo{Config: pair[0]}, &pair[1])
		if len(conflicts) == 0 || !strings.Contains(conflicts[0], jsapi.MetaRole) {
			t.Errorf("the conflicts are %q, want the role", conflicts)
		}
	}
}

func TestFenceSuspendsLimitsUntilUnfence(t *testing.T) {
	open := OfOrigin(LogConfig{ID: orders, Topics: topics, MaxEntries: 10, MaxBytes: 2000, MaxMsgSize: 300, History: 4}, secret)
	fenced := Fence(Fence(open)) // the second call must keep the saved limits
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

// update returns the new definition of an origin with the offsets 1 to 10. Updating that again must change nothing.
func update(t *testing.T, have server.StreamConfig, cfg LogConfig) server.StreamConfig {
	t.Helper()
	want := OfOrigin(cfg, secret)
	info := server.StreamInfo{Config: have, State: server.StreamState{FirstSeq: 1, LastSeq: 10}}
	for _, wantChange := range []bool{true, false} {
		next, conflicts := Updated(&info, &want)
		if differs := !reflect.DeepEqual(next, info.Config); differs != wantChange || len(conflicts) > 0 {
			t.Fatalf("differs is %t, want %t; conflicts: %q", differs, wantChange, conflicts)
		}
		info.Config = next
	}
	return info.Config
}

func TestUpdatedOriginTakesNewSettingsAndKeepsItsState(t *testing.T) {
	epochs := append(geo.FirstEpochs(), geo.Epoch{Number: 2, PrevEnd: 3, First: 5})
	cfg := LogConfig{ID: queue, Topics: topics, Spread: geo.Spread{Queues: 2}, Epochs: epochs}
	have := WithMetadata(OfOrigin(cfg, secret), EscapedKey, "8-20")
	cfg.Epochs = nil
	cfg.MaxEntries = 100

	open := update(t, have, cfg)
	if open.MaxMsgs != 100 || open.Metadata[EpochsKey] != epochs.String() || !slices.Equal(open.Subjects, have.Subjects) {
		t.Errorf("got %+v, want the new limit with the old epochs and subjects", open)
	}
	if escaped := open.Metadata[EscapedKey]; escaped != "8-10" {
		t.Errorf("the offsets %s are escaped, but producers write those after 10", escaped)
	}
	fenced := update(t, Fence(have), cfg)
	if !IsFenced(&fenced) || Unfence(fenced).MaxMsgs != 100 || fenced.Metadata[EscapedKey] != "8-20" {
		t.Errorf("got %+v, want the fence, the new limit and all escaped offsets", fenced)
	}
}
