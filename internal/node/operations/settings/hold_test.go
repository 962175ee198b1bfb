package settings

import (
	"reflect"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
)

func TestValueThatKeepsMostDataStands(t *testing.T) {
	type logs = []configs.Log
	topics := func(name geo.LogName, all ...geo.Topic) configs.Log { return configs.Log{Name: name, Topics: all} }
	limits := func(name geo.LogName, age time.Duration, bytes configs.Bytes, entries int64) configs.Log {
		return configs.Log{Name: name, Retention: configs.Retention{MaxAge: age, MaxBytes: bytes, MaxEntries: entries}}
	}
	file := func(all logs) *configs.Config {
		cfg := &configs.Config{Region: "us-east", Broker: configs.Broker{Brokers: 5}}
		for _, log := range all {
			log.Regions = []geo.Region{cfg.Region}
			cfg.Logs = append(cfg.Logs, log)
		}
		return cfg
	}
	for name, c := range map[string]struct{ own, other, want logs }{
		"each limit counts separately": {logs{limits("A", 1, 9, 1)}, logs{limits("A", 2, 3, 4)}, logs{limits("A", 2, 9, 4)}},
		"no limit is the highest":      {logs{limits("A", 1, 1, 0)}, logs{limits("A", 0, 0, 4)}, logs{limits("A", 0, 0, 0)}},
		"an implicit dead-letter log":  {logs{limits("A-DLQ", 1, 1, 1)}, logs{limits("A", 2, 2, 2)}, logs{limits("A-DLQ", 2, 2, 2)}},
		"a log of only this file":      {logs{limits("A", 1, 1, 1)}, nil, logs{limits("A", 1, 1, 1)}},
		"a removed topic":              {logs{topics("A", "a")}, logs{topics("A", "b", "a")}, logs{topics("A", "a", "b")}},
		"a narrowed topic":             {logs{topics("A", "a.b", "c")}, logs{topics("A", "a.>")}, logs{topics("A", "c", "a.>")}},
		"a widened topic":              {logs{topics("A", "a.>")}, logs{topics("A", "a.b")}, logs{topics("A", "a.>")}},
		"a moved topic": {
			logs{topics("A", "a"), topics("B", "b")}, logs{topics("A", "a", "b")}, logs{topics("A", "a"), topics("B", "b")},
		},
		"a view":       {logs{{Name: "A"}}, logs{{Name: "A", View: true}}, logs{{Name: "A", View: true}}},
		"fewer copies": {logs{{Name: "A", Copies: 3}}, logs{{Name: "A"}}, logs{{Name: "A", Copies: 5}}},
	} {
		own := file(c.own)
		got, holds := peerFiles{"us-east-2": keptLogs(file(c.other))}.apply(own)
		if !reflect.DeepEqual(got.Logs, file(c.want).Logs) {
			t.Errorf("%s: got %+v, want %+v", name, got.Logs, c.want)
		}
		if held := !reflect.DeepEqual(c.own, c.want); held != (len(holds) > 0) {
			t.Errorf("%s: the reported settings are %v", name, holds)
		}
		if !reflect.DeepEqual(own, file(c.own)) {
			t.Errorf("%s: the file was modified", name)
		}
	}
}

func TestLogsOfOnlyOtherFilesAreFound(t *testing.T) {
	own := &configs.Config{Region: "us-east", Logs: []configs.Log{
		{Name: "A", Regions: []geo.Region{"us-east"}}, {Name: "B", Regions: []geo.Region{"eu-west"}},
	}}
	got := peerFiles{"us-east-2": {"A": {}, "A-DLQ": {}}, "us-east-3": {"A-DLQ": {}, "B": {}}}.omissions(own)
	if want := map[geo.LogName]string{"A-DLQ": "us-east-2", "B": "us-east-3"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOmittedLaterIsAnOmittedLog(t *testing.T) {
	file := func(later time.Duration) *configs.Config {
		return &configs.Config{Region: "us-east", Logs: []configs.Log{{Name: "A", Regions: []geo.Region{"us-east"}, Later: later}}}
	}
	got := peerFiles{"us-east-2": keptLogs(file(time.Hour))}.omissions(file(0))
	if want := map[geo.LogName]string{"A-LATER": "us-east-2"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// If a node counted that lacks one of the own logs, two nodes could hand the master's role back and forth.
func TestOnlyASupersetCountsAsMoreLogs(t *testing.T) {
	own := &configs.Config{Region: "us-east", Logs: []configs.Log{{Name: "A", Regions: []geo.Region{"us-east"}}}}
	files := peerFiles{"equal": {"A": {}}, "other": {"B": {}, "C": {}}, "more": {"A": {}, "B": {}}}
	if got := files.withMoreLogs(own); !reflect.DeepEqual(got, []string{"more"}) {
		t.Errorf("got %v", got)
	}
}

func TestTopicThatOverlapsPartlyIsReportedAndBlocksDeletions(t *testing.T) {
	own := &configs.Config{Region: "us-east", Logs: []configs.Log{
		{Name: "A", Topics: []geo.Topic{"a.*.eu"}, Regions: []geo.Region{"us-east"}},
		{Name: "B", Topics: []geo.Topic{"b"}, Regions: []geo.Region{"us-east"}},
	}}
	files := peerFiles{"us-east-2": {"A": {Topics: []geo.Topic{"a.created.*"}}, "B": {Topics: []geo.Topic{"b"}}}}
	now, holds := files.apply(own)
	if want := []hold{{field: "logs[A].topics", node: "us-east-2"}}; !reflect.DeepEqual(holds, want) {
		t.Errorf("the reported settings are %v, want %v", holds, want)
	}
	if got := files.disputed(now); !got["A"] || got["B"] {
		t.Errorf("the disputed logs are %v", got)
	}
}
