package settings

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"geomq/configs"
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

type fixedMembership struct{}

func (fixedMembership) With(c *configs.Config) *configs.Config { return c }

type eventTexts []string

func (e *eventTexts) Record(r control.Record) <-chan struct{} {
	*e = append(*e, r.Text)
	return nil
}
