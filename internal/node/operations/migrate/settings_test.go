package migrate

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
)

func TestEveryStreamSettingHasARule(t *testing.T) {
	var settings []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[server.StreamConfig]()) {
		setting, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if _, ok := rules[setting]; !ok {
			t.Errorf("StreamConfig.%s has no rule: decide whether log take refuses it, warns about it or can ignore it", field.Name)
		}
		settings = append(settings, setting)
	}
	for setting := range rules {
		if !slices.Contains(settings, setting) {
			t.Errorf("StreamConfig has no field %q", setting)
		}
	}
}

func TestSettingsCauseErrorsOrWarnings(t *testing.T) {
	const refused = "refused"
	for config, want := range map[string]string{
		`{}`: "",
		`{"max_msgs":-1,"max_bytes":-1,"max_consumers":-1,"max_msg_size":-1,"max_msgs_per_subject":-1,"num_replicas":1}`: "",
		`{"description":"d","storage":"memory","first_seq":7,"allow_direct":true,"sealed":true,"newer":false}`:           "",
		`{"duplicate_window":120000000000}`: "",

		`{"subject_transform":{"dest":"x.>"}}`: refused,
		`{"max_msg_size":63}`:                  refused,
		`{"no_ack":true}`:                      refused,
		`{"allow_msg_counter":true}`:           refused,
		`{"max_consumers":2}`:                  refused,

		`{"max_consumers":3}`:                       "max_consumers",
		`{"allow_msg_schedules":true}`:              "allow_msg_schedules",
		`{"allow_msg_ttl":true}`:                    "allow_msg_ttl",
		`{"subject_delete_marker_ttl":1}`:           "subject_delete_marker_ttl",
		`{"allow_rollup_hdrs":true}`:                "allow_rollup_hdrs",
		`{"allow_atomic":true}`:                     "allow_atomic",
		`{"republish":{"dest":"x.>"}}`:              "republish",
		`{"max_msgs_per_subject":1}`:                "max_msgs_per_subject",
		`{"discard":"new"}`:                         "discard",
		`{"deny_delete":true,"deny_purge":true}`:    "deny_delete deny_purge",
		`{"consumer_limits":{"max_ack_pending":1}}`: "consumer_limits",
		`{"compression":"s2"}`:                      "compression",
		`{"num_replicas":3}`:                        "num_replicas",
		`{"duplicate_window":600000000000}`:         "duplicate_window",
		`{"max_msg_size":100}`:                      "max_msg_size",
		`{"max_age":1,"max_bytes":1,"max_msgs":1}`:  "max_age max_bytes max_msgs",
		`{"newer":true}`:                            "newer",
	} {
		f := preflight{
			log:   configs.Log{Topics: []geo.Topic{"sales.>"}, DedupeWindow: 2 * time.Minute, Uncompressed: true},
			state: jetstream.StreamState{Consumers: 2}, maxSize: 1 << 20,
		}
		for _, into := range []any{&f.stream, &f.settings} {
			if err := json.Unmarshal([]byte(config), into); err != nil {
				t.Fatal(err)
			}
		}
		got := warnedSettings(f)
		if len(blockers(f)) > 0 {
			got = refused
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", config, got, want)
		}
	}
}

func TestCompressedStreamNeedsNoWarningByDefault(t *testing.T) {
	f := preflight{maxSize: 1 << 20, settings: map[string]json.RawMessage{"compression": []byte(`"s2"`)}}
	f.stream.Compression = jetstream.S2Compression
	if got := warnedSettings(f); got != "" {
		t.Errorf("got warnings for %q", got)
	}
}

func TestMessagesBeyondTheLogsLimitsAreWarnedAbout(t *testing.T) {
	f := preflight{largest: 8 << 20, maxSize: 1 << 20, state: jetstream.StreamState{Msgs: 11, Bytes: 1001, FirstTime: time.Now().Add(-2 * time.Hour)}}
	f.log.Retention = configs.Retention{MaxAge: time.Hour, MaxBytes: 1000, MaxEntries: 10}
	if got := warnedSettings(f); got != "max_age max_bytes max_msg_size max_msgs" {
		t.Errorf("got warnings for %q", got)
	}
}

func TestDifferentRetentionLimitsAreWarnedAbout(t *testing.T) {
	const all = "max_age max_bytes max_msgs"
	for limit, want := range map[int64]string{-1: all, 0: all, 5: all, 10: "", 20: all} {
		f := preflight{stream: jetstream.StreamConfig{MaxAge: time.Duration(limit), MaxBytes: limit, MaxMsgs: limit}}
		f.log.Retention = configs.Retention{MaxAge: 10, MaxBytes: 10, MaxEntries: 10}
		if got := warnedSettings(f); got != want {
			t.Errorf("stream limits of %d: got warnings for %q, want %q", limit, got, want)
		}
	}
}

func warnedSettings(f preflight) string {
	var settings []string
	for _, w := range warnings(f) {
		settings = append(settings, w.setting)
	}
	return strings.Join(settings, " ")
}
