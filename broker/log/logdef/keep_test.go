package logdef

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

func TestStreamKeepsATopicThatOverlapsPartly(t *testing.T) {
	have := &server.StreamConfig{Subjects: []string{"a.b.*", "moved", "narrow.x"}, Metadata: map[string]string{jsapi.MetaRole: string(Origin)}}
	cfg := LogConfig{Topics: []geo.Topic{"a.*.c", "narrow.>", "new"}, Keep: &Keep{Taken: geo.Topics{"moved"}}}
	if got, want := geo.Topics(cfg.Keeping(have).Topics).String(), "a.b.* narrow.> new"; got != want {
		t.Errorf("got the topics %s, want %s", got, want)
	}
}
