package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// The only region with a copy of a log is reverted, and nothing reveals that. The group's position from before returns only after the
// log has reused its offsets, as it would from a region that was unreachable.
func TestGroupSkipsNothingOfAnotherHistory(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	w.createBilling("us-east")
	consume := func(through geo.Offset) {
		defer w.join("us-east", "BILLING", &work{done: map[string][]geo.Region{}})()
		w.awaitCommitted("us-east", orders.Stream(), "us-east", through)
	}
	w.publishOrders("us-east", 10)
	consume(10)
	data := w.cfgs["us-east"].Data
	w.stop("us-east")
	must.NoError(t, os.CopyFS(data+"-old", os.DirFS(data)))
	w.start("us-east")
	w.await("us-east")
	w.publishOrders("us-east", 20)
	consume(30)
	w.stop("us-east")
	position, err := os.ReadFile(filepath.Join(data, groups.File))
	must.NoError(t, err)

	revertInPlace(t, data, data+"-old")
	w.start("us-east")
	w.await("us-east")
	w.publishOrders("us-east", 30)
	if l := w.log("us-east"); l.Last != 40 {
		t.Fatalf("the log ends at %d, so it has not reused its offsets", l.Last)
	}
	w.stop("us-east")
	must.NoError(t, os.WriteFile(filepath.Join(data, groups.File), position, 0o600))
	w.start("us-east")
	w.await("us-east")

	did := &work{done: map[string][]geo.Region{}}
	w.join("us-east", "BILLING", did)
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		if did.count() != 30 {
			return fmt.Errorf("the group has received %d of the 30 new messages", did.count())
		}
		return nil
	})
	w.awaitCommitted("us-east", orders.Stream(), "us-east", 40)
	w.awaitEvent("us-east", "us-east", "group BILLING was reset to offset 11 of ORDERS@us-east")
}

// A group has processed a later and longer history than the one with which its replica is rebuilt.
func TestGroupSkipsNothingAfterARepair(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishOrders("us-east", 20)
	w.holds("eu-west", orders.Stream(), 20)
	must.NoError(t, w.nodes["eu-west"].WithLinkPaused(t.Context(), orders, func() error {
		held := w.held("eu-west")[:10]
		for offset := geo.Offset(11); offset <= 30; offset++ {
			held = append(held, entry.Entry{Offset: offset, Time: time.Now().UnixNano(), Subject: []byte("orders.other")})
		}
		w.replace("eu-west", orders, held)
		return nil
	}))
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkHalted })
	must.NoError(t, w.createGroup("eu-west", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Everywhere}))
	leave := w.join("eu-west", "BILLING", &work{done: map[string][]geo.Region{}})
	w.awaitCommitted("eu-west", orders.Stream(), "eu-west", 30)
	leave()

	w.mustExecute("eu-west", api.RepairRequest{Log: orders.Stream(), Region: "eu-west"})
	did := &work{done: map[string][]geo.Region{}}
	w.join("eu-west", "BILLING", did)
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		did.mu.Lock()
		defer did.mu.Unlock()
		for offset := 11; offset <= 20; offset++ {
			if len(did.done[fmt.Sprintf("%s/%d", orders.Stream(), offset)]) == 0 {
				return fmt.Errorf("the group has not received offset %d of the origin's history", offset)
			}
		}
		return nil
	})
}

// revertInPlace gives the files in dir the contents of those in image, and keeps their inodes, as the revert of a volume does.
func revertInPlace(t *testing.T, dir, image string) {
	t.Helper()
	must.NoError(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(image + path[len(dir):])
		if os.IsNotExist(err) {
			return os.Remove(path)
		}
		if current, _ := os.ReadFile(path); err != nil || bytes.Equal(current, text) {
			return err
		}
		return os.WriteFile(path, text, 0o600)
	}))
	must.NoError(t, filepath.WalkDir(image, func(path string, d os.DirEntry, err error) error {
		removed := dir + path[len(image):]
		if _, missing := os.Stat(removed); err != nil || missing == nil {
			return err
		}
		if d.IsDir() {
			return os.Mkdir(removed, 0o700)
		}
		text, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(removed, text, 0o600))
	}))
}
