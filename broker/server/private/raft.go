package private

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// RaftNodes returns the server's members of all Raft groups.
func RaftNodes(s *server.Server) ([]server.RaftNode, error) {
	var mu *sync.RWMutex
	var nodes *map[string]server.RaftNode
	parts := reflect.ValueOf(s).Elem()
	if err := errors.Join(fieldPtr(parts, "rnMu", &mu), fieldPtr(parts, "raftNodes", &nodes)); err != nil {
		return nil, err
	}
	mu.RLock()
	defer mu.RUnlock()
	return slices.AppendSeq(make([]server.RaftNode, 0, len(*nodes)), maps.Values(*nodes)), nil
}

// PostponeHeartbeat suppresses a leader's own heartbeats for one second, as an appended entry does. It returns false
// without waiting if the node is busy.
func PostponeHeartbeat(node server.RaftNode) (bool, error) {
	var mu *sync.RWMutex
	var active *time.Time
	parts := reflect.ValueOf(node).Elem()
	if err := errors.Join(fieldPtr(parts, "RWMutex", &mu), fieldPtr(parts, "active", &active)); err != nil || !mu.TryLock() {
		return false, err
	}
	defer mu.Unlock()
	*active = time.Now()
	return true, nil
}

// ApplyPaused reports whether a follower has paused applying entries while it fetches its stream from the leader. It
// returns false without waiting if the node is busy.
func ApplyPaused(node server.RaftNode) (bool, error) {
	var mu *sync.RWMutex
	var paused *bool
	parts := reflect.ValueOf(node).Elem()
	if err := errors.Join(fieldPtr(parts, "RWMutex", &mu), fieldPtr(parts, "paused", &paused)); err != nil || !mu.TryRLock() {
		return false, err
	}
	defer mu.RUnlock()
	return *paused, nil
}
