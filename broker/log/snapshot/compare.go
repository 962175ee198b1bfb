package snapshot

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

// Settings are the parts of a saved stream's configuration that affect its restore.
type Settings struct{ cfg server.StreamConfig }

// SettingsOf parses the configuration of s.
func SettingsOf(s saved.Stream) (*Settings, error) {
	var settings Settings
	if err := json.Unmarshal(s.Config, &settings.cfg); err != nil {
		return nil, fmt.Errorf("the configuration of %s: %w", s.String(), err)
	}
	return &settings, nil
}

// Upstream returns the names of the streams that the stream mirrors or has as sources.
func (s *Settings) Upstream() (names []string) {
	for _, source := range append(slices.Clone(s.cfg.Sources), s.cfg.Mirror) {
		if source != nil {
			names = append(names, source.Name)
		}
	}
	return names
}

// Position returns the last sequence that the stream has taken from one of its Upstream streams.
func (s *Settings) Position(stream *saved.Stream, upstream string) (last geo.Offset) {
	if s.cfg.Mirror != nil {
		return stream.Last
	}
	for source, sequence := range stream.Sources {
		if strings.HasPrefix(source, upstream+" ") {
			last = max(last, geo.Offset(sequence))
		}
	}
	return last
}

// Replicas returns the number of the stream's copies in its cluster.
func (s *Settings) Replicas() int { return s.cfg.Replicas }

// MaxAge returns the stream's age limit, or 0.
func (s *Settings) MaxAge() time.Duration { return s.cfg.MaxAge }

// RemovalReason returns a setting other than MaxAge by which the stream may have removed a message, or "".
func (s *Settings) RemovalReason(m *entry.Entry) string {
	cfg := &s.cfg
	switch {
	case len(entry.Value(m.Header, server.JSMessageTTL)) > 0:
		return "expired by Nats-TTL"
	case cfg.AllowMsgSchedules && len(entry.Value(m.Header, server.JSSchedulePattern)) > 0:
		return "scheduled for a time that has passed"
	case cfg.Retention != server.LimitsPolicy:
		return "needed by no durable consumer"
	case len(s.Upstream()) > 0 && (cfg.MaxMsgs > 0 || cfg.MaxBytes > 0 || cfg.MaxMsgsPer > 0 || cfg.AllowRollup):
		return "displaced by newer messages from the stream's sources"
	}
	return ""
}

// CompareSettings compares the configuration and consumers of a restored stream with those in the backup. It
// returns the differences that a restore makes by design, and all others.
func CompareSettings(want, got saved.Stream) (expected, unexpected []string, err error) {
	if want.Role == "" { // the node configures its own streams when it opens them
		changed, err := changedFields(want.Config, got.Config)
		if err != nil {
			return nil, nil, err
		}
		for _, field := range changed {
			if field == "storage" {
				expected = append(expected, "it was in memory and is now stored in files")
			} else {
				unexpected = append(unexpected, fmt.Sprintf("its setting %s differs", field))
			}
		}
	}
	restored := map[string]server.SnapshotConsumerState{}
	for _, text := range got.Consumers {
		c, err := consumerOf(text)
		if err != nil {
			return nil, nil, err
		}
		restored[nameOf(c)] = c
	}
	for _, text := range want.Consumers {
		c, err := consumerOf(text)
		if err != nil {
			return nil, nil, err
		}
		is, found := restored[nameOf(c)]
		switch {
		case !found && c.InactiveThreshold > 0:
			expected = append(expected, fmt.Sprintf("consumer %s was removed after its inactive_threshold of %s", nameOf(c), c.InactiveThreshold))
			continue
		case !found:
			unexpected = append(unexpected, fmt.Sprintf("consumer %s is missing", nameOf(c)))
			continue
		case c.MemoryStorage:
			expected = append(expected, fmt.Sprintf("consumer %s was in memory and is now stored in files", nameOf(c)))
		}
		// The floor may advance over messages that no longer exist. Those are reported separately.
		if floor := min(c.AckFloor.Stream, uint64(want.Last)); is.Delivered.Stream < floor {
			unexpected = append(unexpected, fmt.Sprintf("consumer %s is at sequence %d instead of %d", nameOf(c), is.Delivered.Stream, floor))
		}
		c.MemoryStorage = false
		if want.Role != "" { // it is a cursor, or becomes one
			c.ConsumerConfig = new(cursors.ImportedConfig(*c.ConsumerConfig))
			is.ConsumerConfig = new(cursors.ImportedConfig(*is.ConsumerConfig))
		}
		before, _ := json.Marshal(c.ConsumerConfig) // both were JSON
		after, _ := json.Marshal(is.ConsumerConfig)
		changed, _ := changedFields(before, after)
		for _, field := range changed {
			unexpected = append(unexpected, fmt.Sprintf("setting %s of consumer %s differs", field, nameOf(c)))
		}
	}
	return expected, unexpected, nil
}

// changedFields lists the fields in which two JSON configurations differ, except those that depend on the brokers.
func changedFields(before, after []byte) (changed []string, err error) {
	var fields [2]map[string]any
	for i, text := range [][]byte{before, after} {
		if err := json.Unmarshal(text, &fields[i]); err != nil {
			return nil, err
		}
		delete(fields[i], "num_replicas")
		delete(fields[i], "placement")
		metadata, _ := fields[i]["metadata"].(map[string]any)
		maps.DeleteFunc(metadata, func(key string, _ any) bool { return strings.HasPrefix(key, "_nats.") })
		if len(metadata) == 0 {
			delete(fields[i], "metadata")
		}
	}
	all := maps.Clone(fields[0])
	maps.Copy(all, fields[1])
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if !reflect.DeepEqual(fields[0][field], fields[1][field]) {
			changed = append(changed, field)
		}
	}
	return changed, nil
}
