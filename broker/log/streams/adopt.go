package streams

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// rule is a requirement that a stream must meet to be a CommitLog.
type rule struct {
	broken func(*server.StreamConfig) bool
	reason string
}

// everyLog applies to origins and replicas. It ensures that entries keep their content and offsets until they are
// trimmed from the front.
var everyLog = []rule{
	{func(s *server.StreamConfig) bool { return s.Storage != server.FileStorage },
		"it is kept in memory: acknowledged entries must survive a restart (storage: file)"},
	{func(s *server.StreamConfig) bool { return s.Retention == server.WorkQueuePolicy },
		"work-queue retention removes entries that may not have been replicated yet (retention: limits)"},
	{func(s *server.StreamConfig) bool { return s.Retention == server.InterestPolicy },
		"interest retention removes entries that may not have been replicated yet (retention: limits)"},
	{func(s *server.StreamConfig) bool { return s.Discard == server.DiscardNew },
		"it refuses new entries when it is full; only old ones may be discarded (discard: old)"},
	{func(s *server.StreamConfig) bool { return s.AllowMsgTTL || s.SubjectDeleteMarkerTTL > 0 },
		"per-message TTLs leave holes (allow_msg_ttl: false)"},
	{func(s *server.StreamConfig) bool { return s.AllowMsgCounter },
		"a counter stream changes what producers sent (allow_msg_counter: false)"},
	{func(s *server.StreamConfig) bool { return s.AllowMsgSchedules },
		"scheduled messages add and remove entries automatically (allow_msg_schedules: false)"},
	{func(s *server.StreamConfig) bool { return s.Mirror != nil },
		"it is a mirror of another stream: it has no offsets of its own"},
	{func(s *server.StreamConfig) bool { return len(s.Sources) > 0 },
		"it copies entries from other streams (sources)"},
	{func(s *server.StreamConfig) bool { return s.RePublish != nil },
		"it republishes its entries (republish), which could write into another log"},
	{func(s *server.StreamConfig) bool { return s.Sealed }, "it is sealed: nothing can be added"},
	{func(s *server.StreamConfig) bool { return s.NoAck },
		"it sends no acknowledgements, so producers cannot know what is stored (no_ack: false)"},
	{func(s *server.StreamConfig) bool { return s.DenyPurge },
		"it can't be trimmed (deny_purge: false)"},
	{func(s *server.StreamConfig) bool { return s.PersistMode == server.AsyncPersistMode },
		"it acknowledges before entries are written (persist_mode: async)"},
}

// uncompactedLog applies to all logs except those that keep only the newest entries per subject.
var uncompactedLog = []rule{
	{func(s *server.StreamConfig) bool { return s.MaxMsgsPer > 0 },
		"a limit per subject removes entries from the middle (max_msgs_per_subject: -1)"},
	{func(s *server.StreamConfig) bool { return s.AllowRollup },
		"a roll-up removes entries from the middle (allow_rollup_hdrs: false)"},
}

// originDifferences returns the reasons why a stream cannot be the wanted origin. It ignores the settings that can be
// updated: topics, retention, dedupe window, sizes and replicas.
func originDifferences(have, want *server.StreamConfig) []string {
	found := broken(have, want)
	if have.SubjectTransform != nil && !IsFenced(have) && !preservesSubjects(have.SubjectTransform) {
		found = append(found, "it stores entries under other subjects than producers publish to (subject_transform)")
	}
	return found
}

// replicaDifferences returns the reasons why a stream cannot be the wanted replica.
func replicaDifferences(have, want *server.StreamConfig) []string {
	found := broken(have, want)
	if have.Metadata[jsapi.MetaRole] == "" {
		found = append(found, "it was not created as a replica, so its offsets may differ from the origin's")
	}
	if !slices.Equal(have.Subjects, want.Subjects) || !reflect.DeepEqual(have.SubjectTransform, want.SubjectTransform) {
		found = append(found, "its subjects do not match this cluster's secret (was the secret changed?)")
	}
	if have.MaxAge > 0 || have.MaxBytes > 0 || have.MaxMsgs > 0 {
		found = append(found, "it has limits of its own, but a replica is trimmed to its origin's first offset")
	}
	return found
}

func broken(have, want *server.StreamConfig) []string {
	var found []string
	rules := everyLog
	if !want.AllowRollup {
		rules = slices.Concat(everyLog, uncompactedLog)
	}
	for _, r := range rules {
		if r.broken(have) {
			found = append(found, r.reason)
		}
	}
	for _, key := range []string{jsapi.MetaRole, FormKey, jsapi.MetaVersion} {
		if is := have.Metadata[key]; is != "" && is != want.Metadata[key] {
			found = append(found, fmt.Sprintf("its %s is %q, not %q", key, is, want.Metadata[key]))
		}
	}
	return found
}

// changed returns have with the updatable settings of want, and reports whether that differs from have.
func changed(have, want *server.StreamConfig) (server.StreamConfig, bool) {
	next := *have
	next.Subjects = want.Subjects
	next.MaxAge = want.MaxAge
	next.MaxBytes = want.MaxBytes
	next.MaxMsgs = want.MaxMsgs
	next.MaxMsgSize = want.MaxMsgSize
	next.Duplicates = want.Duplicates
	next.Replicas = want.Replicas
	next.AllowDirect = want.AllowDirect
	next.AllowBatchPublish = true
	next.MaxMsgsPer = want.MaxMsgsPer
	next.AllowRollup = want.AllowRollup
	next.Metadata = maps.Clone(have.Metadata)
	if next.Metadata == nil {
		next.Metadata = map[string]string{}
	}
	for key, value := range want.Metadata {
		// An existing epoch table is authoritative.
		if key != EpochsKey || next.Metadata[key] == "" {
			next.Metadata[key] = value
		}
	}
	return next, !sameSettings(have, &next)
}

// sameSettings compares the settings that changed updates.
func sameSettings(a, b *server.StreamConfig) bool {
	return Same(a, b) && maps.Equal(a.Metadata, b.Metadata)
}

// Same is sameSettings without the metadata.
func Same(a, b *server.StreamConfig) bool {
	type settings struct {
		subjects           string
		age, window        time.Duration
		bytes, msgs, each  int64
		size               int32
		replicas           int
		direct, fastIngest bool
		home               string
	}
	of := func(s *server.StreamConfig) settings {
		return settings{strings.Join(s.Subjects, " "), s.MaxAge, s.Duplicates, s.MaxBytes, s.MaxMsgs, s.MaxMsgsPer, s.MaxMsgSize, s.Replicas, s.AllowDirect, s.AllowBatchPublish, HomeOf(s.Placement)}
	}
	return of(a) == of(b)
}

// AdoptOrigin returns the updated configuration for an existing origin and whether it differs, or the conflicts that
// prevent adoption. A fenced stream stays fenced and keeps its announced ranges. Otherwise escaped ranges outside the
// log are dropped, so that new entries are not mistaken for escaped ones.
func AdoptOrigin(have *server.StreamInfo, want *server.StreamConfig, secret []byte) (next server.StreamConfig, differs bool, found []string) {
	if found := originDifferences(&have.Config, want); len(found) > 0 {
		return server.StreamConfig{}, false, found
	}
	wanted := *want
	wanted.Subjects = bySameEntrance(&have.Config, want)
	if id, err := geo.ParseCommitLog(want.Name); err == nil && IsFenced(&have.Config) {
		wanted = Fence(wanted, id, secret)
	}
	next, differs = changed(&have.Config, &wanted)
	next.SubjectTransform = wanted.SubjectTransform
	if IsFenced(&have.Config) {
		return next, differs, nil
	}
	cut, err := WithRangesCut(next, EscapedKey, geo.Range{First: geo.Offset(have.State.FirstSeq), Last: geo.Offset(have.State.LastSeq)})
	if err != nil {
		return next, false, []string{err.Error()}
	}
	return cut, differs || cut.Metadata[EscapedKey] != next.Metadata[EscapedKey], nil
}

// AdoptReplica is AdoptOrigin for a replica.
func AdoptReplica(have *server.StreamInfo, want *server.StreamConfig, secret []byte, clustered bool) (next server.StreamConfig, differs bool, found []string) {
	normalized, wanted := withOwnIngest(&have.Config, want, secret, clustered)
	next, differs = changed(&have.Config, &wanted)
	return next, differs, replicaDifferences(&normalized, want)
}
