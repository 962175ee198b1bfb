package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/testkit"
)

// restart stops all the nodes, and then starts them with a changed configuration.
func (w *deployment) restart(change func(*configs.Config), nodes ...geo.Region) {
	w.t.Helper()
	for _, name := range nodes {
		w.stop(name)
	}
	for _, name := range nodes {
		change(w.cfgs[name])
		w.cfgs[name].FillDefaults()
		w.start(name)
	}
	for _, name := range nodes {
		w.await(name)
	}
}

// withLogs replaces the logs of a configuration.
func withLogs(logs ...configs.Log) func(*configs.Config) {
	return func(c *configs.Config) { c.Logs = slices.Clone(logs) }
}

// awaitRetired waits until a node shows a log as retired with the given number of entries.
func (w *deployment) awaitRetired(at geo.Region, stream string, entries uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		all := w.nodes[at].Backend().Local().Retired
		i := slices.IndexFunc(all, func(l api.Log) bool { return l.Stream == stream })
		if i < 0 || all[i].Entries != entries {
			return fmt.Errorf("%s does not show %s with %d entries as retired: %+v", at, stream, entries, all)
		}
		return nil
	})
}

func (w *deployment) removeLog(at geo.Region, op api.RemoveLogRequest) (api.Outcome, error) {
	op.Region = w.cfgs[at].Region
	return w.nodes[at].Backend().RemoveLog(w.t.Context(), op, func(api.Step) {})
}

// A region without the log rejects publishes, but shows its copies and follows deletions. When the log is configured
// again, it continues at the same offsets. Removed copies are recovered from other regions, and no offset is reused.
func TestUnconfigureAndReconfigureLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	for _, region := range []geo.Region{"us-east", "us-east", "ap-south", "ap-south"} {
		if err := w.tryPublish(region); err != nil {
			t.Fatal(err)
		}
	}
	for region := range w.nodes {
		w.holds(region, "ORDERS@us-east", 2)
		w.holds(region, "ORDERS@ap-south", 2)
	}
	log := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}
	two := log
	two.Regions = []geo.Region{"us-east", "eu-west"}
	w.restart(withLogs(two), "ap-south", "us-east", "eu-west")

	if w.tryPublish("ap-south") == nil {
		t.Error("a region without the log accepts publishes")
	}
	w.awaitRetired("ap-south", "ORDERS@us-east", 2)
	w.awaitRetired("ap-south", "ORDERS@ap-south", 2)
	w.awaitCount("ORDERS", "orders.>", 4, "us-east")
	if _, err := w.delete(geo.Range{First: 1, Last: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.nodes["ap-south"].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@ap-south", Before: 2}, func(api.Step) {}); err != nil {
		t.Errorf("a retired log can't be purged: %v", err)
	}
	w.awaitRetired("ap-south", "ORDERS@us-east", 1)
	w.awaitCount("ORDERS@ap-south", "orders.>", 1, "us-east")
	if _, err := w.removeLog("eu-west", api.RemoveLogRequest{Log: "ORDERS@us-east"}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("a log that the configuration names is removed: %v", err)
	}

	w.restart(withLogs(log), "ap-south", "us-east", "eu-west")
	if offset := w.awaitAccepted(w.client("ap-south")); offset != 3 {
		t.Errorf("the log continues at offset %d, want 3", offset)
	}
	w.holds("us-east", "ORDERS@ap-south", 3)
	if err := w.tryPublish("us-east"); err != nil {
		t.Fatal(err)
	}
	w.holds("ap-south", "ORDERS@us-east", 3)

	w.restart(withLogs(two), "ap-south")
	if _, err := w.removeLog("ap-south", api.RemoveLogRequest{Log: "ORDERS"}); err != nil {
		t.Fatal(err)
	}
	if left := w.nodes["ap-south"].Backend().Local().Retired; len(left) > 0 {
		t.Errorf("it keeps %+v", left)
	}
	w.restart(withLogs(log), "ap-south")
	if offset := w.awaitAccepted(w.client("ap-south")); offset <= 3 {
		t.Errorf("I2: offset %d is used again", offset)
	}
	w.awaitEvent("ap-south", "ap-south", "Nothing is missing except what an operator removed")
}

// After a misspelt log name is corrected, the old log stays readable and its last copy is protected. It does not block
// the topics of the correct log.
func TestCorrectMisspeltLogName(t *testing.T) {
	t.Parallel()
	right := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}
	wrong := configs.Log{Name: "ODRERS", Topics: []geo.Topic{"orders.x"}}
	w := newDeployment(t, func(c *configs.Config) { c.Logs = []configs.Log{wrong} }, "us-east", "eu-west")
	if err := w.tryPublish("us-east"); err != nil {
		t.Fatal(err)
	}
	w.holds("eu-west", "ODRERS@us-east", 1)
	w.restart(withLogs(right), "us-east")
	w.awaitRetired("us-east", "ODRERS@us-east", 1)
	if offset := w.awaitAccepted(w.client("us-east")); offset != 1 {
		t.Errorf("the first entry of the right log has offset %d", offset)
	}
	if _, err := w.removeLog("us-east", api.RemoveLogRequest{Log: "ODRERS@us-east", DryRun: true}); err != nil {
		t.Errorf("eu-west has the entry, too: %v", err)
	}
	w.restart(withLogs(right), "eu-west")
	if _, err := w.removeLog("eu-west", api.RemoveLogRequest{Log: "ODRERS"}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.removeLog("us-east", api.RemoveLogRequest{Log: "ODRERS"}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("the last copy was removed without LastCopy: %v", err)
	}
	if out, err := w.removeLog("us-east", api.RemoveLogRequest{Log: "ODRERS", LastCopy: true}); err != nil || out.Entries != 1 {
		t.Errorf("%+v, %v", out, err)
	}
}

// A retired log stays closed and readable across a restart. It reopens on undo, or when it is unconfigured and
// configured again.
func TestRetireLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	retire := func(undo bool) {
		t.Helper()
		op := api.RetireRequest{Log: "ORDERS", Region: "us-east", Undo: undo}
		if _, err := w.nodes["us-east"].Backend().RetireLog(t.Context(), op, func(api.Step) {}); err != nil {
			t.Fatal(err)
		}
	}
	last := w.publish(w.client("us-east"), 50)
	retire(false)
	if held := w.lastOffset("eu-west", "ORDERS@us-east"); held != last {
		t.Errorf("eu-west has the retired log up to %d of %d", held, last)
	}
	log := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}
	w.restart(withLogs(log), "us-east")
	if w.tryPublish("us-east") == nil {
		t.Error("a retired log accepts entries after a restart")
	}
	if state := w.log("us-east").State; state != api.LogRetired {
		t.Errorf("it is %s", state)
	}
	if assessment := assess.Assess(w.nodes["us-east"].Backend().Local()); assessment.Critical() {
		t.Errorf("a retired log is a critical problem: %+v", assessment.Troubles)
	}
	retire(true)
	if offset := w.awaitAccepted(w.client("us-east")); offset != last+1 {
		t.Errorf("the log continues at %d, want %d", offset, last+1)
	}
	retire(false)
	w.restart(withLogs(), "us-east")
	w.awaitRetired("us-east", "ORDERS@us-east", last+1)
	retire(false) // retiring an already unconfigured log succeeds
	w.restart(withLogs(log), "us-east")
	if offset := w.awaitAccepted(w.client("us-east")); offset != last+2 {
		t.Errorf("it resumed at %d, want %d", offset, last+2)
	}
}

// Retiring a log that no other region holds completes, and says so.
func TestRetireSingleRegionLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		if c.Region == "us-east" {
			c.Logs = append(c.Logs, configs.Log{Name: "EXTRA", Topics: []geo.Topic{"extra.>"}})
		}
	}, "us-east", "eu-west")
	if _, err := w.client("us-east").Publish(t.Context(), "extra.x", nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	var last api.Step
	_, err := w.nodes["us-east"].Backend().RetireLog(ctx, api.RetireRequest{Log: "EXTRA", Region: "us-east"}, func(s api.Step) { last = s })
	if err != nil || !strings.Contains(last.Note, "stay only in us-east: the configurations of eu-west have no log EXTRA") {
		t.Errorf("%+v, %v", last, err)
	}
}

// A region accepts a message while the others have excluded it already. They fetch it once it has left the log too.
func TestReplicateFromFormerHolder(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	log := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}
	two := log
	two.Regions = []geo.Region{"us-east", "eu-west"}
	w.restart(withLogs(two), "us-east", "eu-west")
	if err := w.tryPublish("ap-south"); err != nil { // still has the old configuration
		t.Fatal(err)
	}
	w.restart(withLogs(two), "ap-south")
	w.awaitRetired("ap-south", "ORDERS@ap-south", 1)
	w.awaitCount("ORDERS", "orders.>", 1, "us-east", "eu-west")
}
