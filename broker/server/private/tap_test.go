package private

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
)

func TestTapAppliesVerdicts(t *testing.T) {
	for _, groupCommit := range []bool{false, true} {
		t.Run(fmt.Sprint("group commit ", groupCommit), func(t *testing.T) {
			s := newSyncedStream(t, jetstream.StreamConfig{}, false)
			verdicts := map[string]Verdict{
				"alias":   {Alias: `a "quoted" alias`},
				"refused": {Refusal: []byte(`{"error":{"code":400,"err_code":1,"description":"the reason"}}`)},
			}
			tap := Tap{OwnInbox: "own.", Check: func(_ string, header func(string) string) Verdict { return verdicts[header(server.JSExpectedStream)] }}
			if err := tap.Install(s.Stream); err != nil {
				t.Fatalf("%v: update tap.go", err)
			}
			if groupCommit {
				if err := EnableGroupCommit(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream, nil); err != nil {
					t.Fatal(err)
				}
			}

			const rounds = 100
			expected := []string{"alias", "refused", stream, "other"}
			want := []string{`stored in a "quoted" alias`, "the reason", "stored in " + stream, "expected stream does not match"}
			var futures []jetstream.PubAckFuture
			for i := range rounds * len(expected) {
				future, err := s.js.PublishAsync("events.a", nil, jetstream.WithExpectStream(expected[i%len(expected)]))
				if err != nil {
					t.Fatal(err)
				}
				futures = append(futures, future)
			}
			var last uint64
			for i, future := range futures {
				var got string
				select {
				case ack := <-future.Ok():
					got = "stored in " + ack.Stream
					last = ack.Sequence
				case err := <-future.Err():
					got = err.Error()
				}
				if !strings.HasSuffix(got, want[i%len(want)]) {
					t.Fatalf("message %d: %s, want %s", i, got, want[i%len(want)])
				}
			}
			if last != 2*rounds {
				t.Errorf("%d messages were stored, want %d", last, 2*rounds)
			}
		})
	}
}
