package settings

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/scrub"
)

// Reloadable fields take effect, the others are reported, and an invalid file changes nothing.
func TestReload(t *testing.T) {
	file := configs.Defaults()
	file.Region, file.Data = "us-east", t.TempDir()
	file.FillDefaults()
	var log bytes.Buffer
	free := diskspace.New(diskspace.Config{Limits: file.Disk, Measure: func(string) (diskspace.Usage, error) { return diskspace.Usage{Free: 1, Total: 1}, nil }, Log: slog.New(slog.DiscardHandler)})
	var events eventTexts
	f := New(Deps{
		Disk: free, ScrubLimiter: scrub.NewRateLimiter(1), Log: slog.New(slog.NewTextHandler(&log, nil)), Membership: fixedMembership{},
		Events: &events,
	}, &file)
	next := file
	next.Disk, next.Scrub.Rate = configs.Disk{StopReplicas: 20, FenceOrigins: 2}, 1<<20
	next.Broker.MaxStore = 1 << 30
	f.Reload(&next, nil)
	free.Check()
	if disk := free.Now(); disk.StopReplicas != 20 || disk.FenceOrigins != 2 {
		t.Errorf("%+v", disk)
	}
	says := func(text string) {
		t.Helper()
		if got := f.Problems("us-east-1"); len(got) != 1 || !strings.Contains(got[0], text) {
			t.Errorf("%+v, want %q", got, text)
		}
	}
	says("us-east-1 must be restarted to apply the changes to broker.max_store")
	f.Reload(nil, errors.New("geomq.yaml is not a valid configuration:\nline 7: a tab\nline 8: another"))
	says("keeps the previous one: geomq.yaml is not a valid configuration: line 7: a tab; line 8: another; fix the file")
	if running := f.Running(); running.Disk != next.Disk {
		t.Errorf("%+v", running)
	}
	next.Broker.MaxStore = 0
	f.Reload(&next, nil)
	if got := f.Problems("us-east-1"); got != nil {
		t.Errorf("%+v", got)
	}
	if len(events) != 3 || !strings.Contains(events[0], "node us-east-1 reloaded its configuration, and applied disk.stop_replicas") || !strings.Contains(events[0], "restarted for broker.max_store") {
		t.Errorf("%q", events)
	}
	for _, text := range []string{`taken="disk.stop_replicas, disk.fence_origins, scrub.rate" restart_for=broker.max_store`, "keeps the previous one"} {
		if !strings.Contains(log.String(), text) {
			t.Errorf("%q isn't in\n%s", text, &log)
		}
	}
}

// A confirmation ends the protection by the settings of stopped nodes.
func TestRenewedSecretDoesNotConfirmTheFile(t *testing.T) {
	file := configs.Defaults()
	file.Region = "us-east"
	file.Gossip.Key = "first"
	file.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: []geo.Region{"us-east"}}}
	file.FillDefaults()
	quiet := slog.New(slog.DiscardHandler)
	f := New(Deps{Disk: diskspace.New(diskspace.Config{Log: quiet}), Log: quiet, Membership: fixedMembership{}, Events: &eventTexts{}}, &file)
	want := func(after string, confirmations uint64) {
		t.Helper()
		if got := f.reloadCount(); got != confirmations {
			t.Errorf("%d confirmations after %s, want %d", got, after, confirmations)
		}
	}

	next := file
	next.Gossip.Key = "second"
	f.Refresh(&next, nil)
	want("a new secret", 0)
	f.Reload(&next, nil)
	want("an operator's reload", 1)
	next.Logs = slices.Clone(file.Logs)
	next.Logs[0].Retention.MaxEntries = 5
	f.Refresh(&next, nil)
	want("a new retention", 2)
}

type fixedMembership struct{}

func (fixedMembership) With(c *configs.Config) *configs.Config { return c }

type eventTexts []string

func (e *eventTexts) Record(r control.Record) <-chan struct{} {
	*e = append(*e, r.Text)
	return nil
}
