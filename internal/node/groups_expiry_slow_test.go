//go:build slow

package node_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// expiring is part of the name of every group that these tests expect to disappear.
const expiring = "EXPIRING"

// churnGroups creates and deletes n groups.
func (w *deployment) churnGroups(at geo.Region, prefix string, n int) {
	w.t.Helper()
	for range n {
		name := prefix + rand.Text()
		if err := w.createGroup(at, api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: group.Once}); err != nil {
			w.t.Fatal(err)
		}
		w.mustExecute(at, api.DeleteGroupRequest{Name: name})
	}
}

// expiringInFiles returns an error if a node's files mention an expiring group.
func (w *deployment) expiringInFiles(node geo.Region) error {
	files, _ := filepath.Glob(filepath.Join(w.cfgs[node].Data, "groups.*"))
	for _, file := range files {
		if text, _ := os.ReadFile(file); bytes.Contains(text, []byte(expiring)) {
			return fmt.Errorf("%s has an expiring group", file)
		}
	}
	return nil
}

// traceOfExpiring returns an error if a node's definitions, control logs or consumers mention an expiring group.
func (w *deployment) traceOfExpiring(ctx context.Context, node geo.Region) error {
	n, cfg := w.nodes[node], w.cfgs[node]
	for _, g := range n.Definitions() {
		if strings.Contains(g.Name, expiring) {
			return fmt.Errorf("%s knows %s", node, g.Name)
		}
	}
	for _, region := range cfg.Regions {
		entries, err := n.Held(ctx, geo.ControlLog(region))
		if err != nil {
			return err
		}
		for _, e := range entries {
			if bytes.HasPrefix(e.Subject, []byte("geomq.control.group.")) && bytes.Contains(e.Body, []byte(expiring)) {
				return fmt.Errorf("the control log of %s on %s has %s", region, node, e.Body)
			}
		}
	}
	log, err := n.Broker().Lookup(ctx, orders)
	if err != nil {
		return err
	}
	consumers, err := log.Consumers(ctx)
	for name := range consumers {
		if strings.Contains(name, expiring) {
			return fmt.Errorf("%s has the consumer %s", node, name)
		}
	}
	return err
}

// churnUntilExpiry deletes other groups until the expiring ones are gone, because a round may keep some for the next.
func (w *deployment) churnUntilExpiry(at geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
		for node := range w.nodes {
			err = errors.Join(err, w.traceOfExpiring(ctx, node), w.expiringInFiles(node))
		}
		if err != nil {
			w.churnGroups(at, "OTHER", 5)
		}
		return err
	})
}

func TestSlowDeletedGroupsExpire(t *testing.T) {
	forEachRegionKind(t, nil, func(t *testing.T, w *deployment, at, remote geo.Region) {
		w.startGroup(at, api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>"})
		w.churnGroups(remote, expiring, 10)
		w.churnUntilExpiry(remote)
		for node, n := range w.nodes {
			if g := n.Definition("BILLING"); g == nil || g.Deleted {
				t.Errorf("%s has dropped BILLING", node)
			}
		}
	})
}

// The old disk has a group that was deleted since, with its consumers, and no tombstone is left anywhere.
func TestSlowOldDiskDoesNotReviveExpiredGroups(t *testing.T) {
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>"})
	w.startGroup("us-east", api.CreateGroupRequest{Name: expiring, Topic: "orders.>"})
	w.startGroup("us-east", api.CreateGroupRequest{Name: "REJECTS", Topic: "orders.>", MaxDeliver: 1})
	w.publishOrders("us-east", 1)
	w.rejectAll(w.client("us-east"), "REJECTS", 1)
	w.awaitDeadLetters("REJECTS", 1)
	data := w.cfgs["us-east"].Data
	w.stop("us-east")
	if err := os.CopyFS(data+"-old", os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")

	w.mustExecute("us-east", api.DeleteGroupRequest{Name: "REJECTS"})
	w.mustExecute("eu-west", api.DeleteGroupRequest{Name: expiring}) // us-east's control log still defines it
	w.churnUntilExpiry("eu-west")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "NEWER", Topic: "orders.>"})
	testkit.Await(t, startTimeout, func(context.Context) error {
		if w.nodes["eu-west"].Definition("NEWER") == nil {
			return errors.New("eu-west does not know NEWER")
		}
		return nil
	})

	w.stop("us-east")
	if err := errors.Join(os.RemoveAll(data), os.Rename(data+"-old", data)); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error { return w.traceOfExpiring(ctx, "us-east") })
	w.churnUntilExpiry("eu-west") // positions that the old disk has sent meanwhile take two more rounds
	for _, name := range []string{"BILLING", "NEWER"} {
		w.awaitGroupPart("us-east", name, func(p api.GroupPart) bool { return p.LeftUnknown == "" })
	}

	// The dead letters of a deleted group stay, although nodes derive their log from the groups.
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitDeadLetters("REJECTS", 1)
}
