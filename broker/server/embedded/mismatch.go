package embedded

import (
	"github.com/nats-io/nats-server/v2/server"
)

// After a power failure, a leader's copy of a stream can have entries that all Raft logs have lost. Its next proposal then
// does not follow the end of a follower's copy. If that proposal is a message, the follower discards its Raft log and catches up
// from the leader's snapshot. If it is a gap, the follower only reports a write error, again at every replay, so geomq discards
// the log for it.

// streamID identifies a stream of any account.
type streamID struct{ account, name string }

// mismatchedGroups returns the Raft groups of the streams for which s has logged a sequence mismatch.
func mismatchedGroups(s *server.Server, log *serverLog) (groups []string) {
	for key := range log.mismatched.Range {
		id := key.(streamID)
		info, err := s.Jsz(&server.JSzOptions{Account: id.account, Streams: true, RaftGroups: true, Limit: 1 << 20})
		if err != nil {
			continue // the next server logs the mismatch again
		}
		for _, account := range info.AccountDetails {
			for _, stream := range account.Streams {
				if stream.Name == id.name && stream.RaftGroup != "" {
					groups = append(groups, stream.RaftGroup)
				}
			}
		}
	}
	log.mismatched.Clear()
	return groups
}
