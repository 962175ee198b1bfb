package leaderinfo

import (
	"context"
	"encoding/json"
	"hash/fnv"
	"reflect"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
)

const (
	// maxHandlers limits the requests that are answered concurrently. A handler blocks while a stream waits for the disk.
	maxHandlers = 16
	// responseBytes is the approximate size at which a response is split, and stateBytes that of one stream in it.
	responseBytes = 32 << 10
	stateBytes    = 400
)

// Responder answers the queries for the streams that its broker leads.
type Responder struct {
	Broker string
	// Local returns the info of a stream that the broker leads, and otherwise nil.
	Local func(stream string, withFollowers bool) *server.StreamInfo

	mu      sync.Mutex
	configs map[string]*hashedConfig
	reading map[string]time.Time // when the calls of Local that are in progress began
}

// hashedConfig is a stream's configuration and the hash of its encoding. It is immutable.
type hashedConfig struct {
	server.StreamConfig
	hash uint64
}

// Serve starts answering queries, until conn is closed.
func (r *Responder) Serve(conn *nats.Conn) error {
	r.configs = map[string]*hashedConfig{}
	r.reading = map[string]time.Time{}
	return rpc.Serve(context.Background(), conn, subject, maxHandlers, r.answer) // the sender repeats a dropped query
}

func (r *Responder) answer(m *nats.Msg, req request) {
	resp := response{Seq: req.Seq, Broker: r.Broker, Followers: req.Followers}
	size := 0
	flush := func() {
		rpc.Reply(m, resp)
		resp.Streams = nil
		size = 0
	}
	for stream, known := range req.Streams {
		info := r.read(stream, req.Followers)
		if info == nil {
			continue
		}
		state := stateOf(info)
		state.Hash = r.hash(&info.Config)
		if state.Hash != known {
			state.Config = encodeConfig(&info.Config)
		}
		resp.Streams = append(resp.Streams, state)
		size += stateBytes + len(state.Config)
		if size >= responseBytes {
			flush()
		}
	}
	if size > 0 {
		flush()
	}
}

// read calls Local, unless an earlier call for the stream is blocked. The repeated queries for one stream that waits for
// the disk would otherwise occupy all handlers.
func (r *Responder) read(stream string, withFollowers bool) *server.StreamInfo {
	r.mu.Lock()
	since, busy := r.reading[stream]
	if !busy {
		r.reading[stream] = time.Now()
	}
	r.mu.Unlock()
	if busy && time.Since(since) > minRetry/2 {
		return nil
	}
	info := r.Local(stream, withFollowers)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.reading, stream)
	return info
}

// hash returns the hash of a configuration. It encodes the configuration only if that has changed.
func (r *Responder) hash(cfg *server.StreamConfig) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.configs[cfg.Name]; last != nil && reflect.DeepEqual(&last.StreamConfig, cfg) {
		return last.hash
	}
	if len(r.configs) >= maxConfigs {
		clear(r.configs)
	}
	h := fnv.New64a()
	h.Write(encodeConfig(cfg))
	r.configs[cfg.Name] = &hashedConfig{*cfg, h.Sum64()}
	return h.Sum64()
}

func encodeConfig(cfg *server.StreamConfig) []byte {
	text, _ := json.Marshal(cfg) // cannot fail: the server stores it in this form
	return text
}
