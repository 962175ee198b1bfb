package leaderinfo

import (
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
	"geomq/internal/testkit/natstest"
)

// connect returns a View of one broker, whose streams local provides.
func connect(t *testing.T, local func(stream string) *server.StreamInfo) *View {
	t.Parallel()
	s := natstest.Start(t, &server.Options{DontListen: true, MaxPayload: 64 << 10})
	conn := natstest.Connect(t, s, nats.CustomInboxPrefix(rpc.InboxPrefix))
	responder := &Responder{Broker: "b1", Local: func(stream string, _ bool) *server.StreamInfo { return local(stream) }}
	if err := responder.Serve(conn); err != nil {
		t.Fatal(err)
	}
	v, err := NewView(conn)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func infoOf(stream string, last uint64) *server.StreamInfo {
	at := func(second int64) time.Time { return time.Unix(second, 1).UTC() }
	return &server.StreamInfo{
		Config:  server.StreamConfig{Name: stream, Storage: server.FileStorage, Metadata: map[string]string{"half": fmt.Sprint(last / 2)}},
		Created: at(1), TimeStamp: at(2),
		State:   server.StreamState{FirstSeq: 1, LastSeq: last, Msgs: 3, Bytes: 4, NumSubjects: 5, NumDeleted: 6, Consumers: 7, LastTime: at(3)},
		Cluster: &server.ClusterInfo{Leader: "b1", RaftGroup: "g", LeaderSince: new(at(4)), Replicas: []*server.PeerInfo{{Peer: "p", Active: 8, Lag: 9}}},
	}
}

func query(t *testing.T, v *View, streams ...string) (infos []*server.StreamInfo) {
	v.Query(t.Context(), Query{Streams: streams, Followers: true, Timeout: time.Minute}, func(info *server.StreamInfo) { infos = append(infos, info) })
	if len(infos) != len(streams) {
		t.Errorf("got %d of %d infos", len(infos), len(streams))
	}
	return infos
}

// The queries overlap, so each of them sees responses to earlier requests arrive.
func TestResultIsReadAfterTheQueryBegan(t *testing.T) {
	var last atomic.Uint64
	v := connect(t, func(stream string) *server.StreamInfo {
		defer time.Sleep(time.Millisecond)
		return infoOf(stream, last.Load())
	})
	var queries sync.WaitGroup
	for range 8 {
		queries.Go(func() {
			for range 50 {
				written := last.Add(1)
				for _, got := range query(t, v, "A") {
					if got.State.LastSeq < written || !reflect.DeepEqual(got, infoOf("A", got.State.LastSeq)) {
						t.Errorf("after offset %d was written: %+v", written, got)
						return
					}
				}
			}
		})
	}
	queries.Wait()
}

func TestManyStreamsShareFewMessages(t *testing.T) {
	v := connect(t, func(stream string) *server.StreamInfo { return infoOf(stream, 1) })
	var streams []string
	for i := range 1000 {
		streams = append(streams, fmt.Sprint("LOG", i))
	}
	query(t, v, streams...)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.sent > 200 || len(v.waiters) > 0 {
		t.Errorf("%d requests, and %d streams still have waiters", v.sent, len(v.waiters))
	}
}

func TestQueryIsRepeatedUntilThereIsALeader(t *testing.T) {
	var attempts atomic.Int32
	v := connect(t, func(stream string) *server.StreamInfo {
		if stream == "MISSING" || attempts.Add(1) < 3 {
			return nil
		}
		return infoOf(stream, 1)
	})
	query(t, v, "ELECTING")
	v.Query(t.Context(), Query{Streams: []string{"MISSING"}, Timeout: minRetry}, func(*server.StreamInfo) { t.Error("a missing stream has an info") })
}

func TestBlockedStreamDoesNotBlockOthers(t *testing.T) {
	v := connect(t, func(stream string) *server.StreamInfo {
		if stream == "BLOCKED" {
			<-t.Context().Done()
		}
		return infoOf(stream, 1)
	})
	for range 2 * maxHandlers {
		v.Query(t.Context(), Query{Streams: []string{"BLOCKED"}, Timeout: minRetry / 4}, nil)
	}
	query(t, v, "OTHER")
}
