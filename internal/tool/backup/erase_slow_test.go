//go:build slow

package backup_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/lab"
	"geomq/internal/tool/restoring"
	"geomq/mirror/verify"
)

// The restored region has erased entries in its own log and in a replica. The other region has either deleted them after the backup,
// under numbers that the backup does not know, or still has them.
func TestSlowRegionRejoinsFromErasedBackup(t *testing.T) {
	t.Parallel()
	for _, purged := range []bool{true, false} {
		t.Run(fmt.Sprint("purged=", purged), func(t *testing.T) {
			parallel.Deploy(t, 2)
			cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east", "eu-west"}})
			for _, cfg := range cfgs {
				cfg.Gossip.Key = "MDEyMzQ1Njc4OWFiY2RlZg=="
				withCopies(cfg)
			}
			both := startAll(t, cfgs)
			lost, other := both[0], both[1]
			for _, r := range both {
				r.publishSecret(t)
				r.publish(t, 1, 500)
				r.publishSecret(t)
				r.publish(t, 501, 1100)
				r.publishSecret(t)
				r.publishLater(t, annasSubject, "50m", annasSecret)
				r.publishLater(t, "orders.1", "50m", "of another customer")
			}
			lost.deadLetterFirst(t)
			at := t.TempDir()
			for _, r := range both {
				r.awaitMessages(t, "ORDERS@all", 2*1103)
				awaitSeals(t, r, "ORDERS@us-east", 1024)
				awaitSeals(t, r, "ORDERS@eu-west", 1024)
				r.backUp(t, at, 0)
			}
			if purged {
				for _, r := range both {
					must.Get(r.admin(t).Do(t.Context(), api.PurgeRequest{Log: "ORDERS@" + string(r.cfg.Region), Subject: annasSubject, AcceptLoss: "groups,delayed-messages"}, nil))(t)
				}
			}
			lost.publish(t, 1101, 1150)
			await(t, "the other region has the later messages", func() bool {
				s, err := other.js.Stream(t.Context(), "ORDERS@us-east")
				return err == nil && s.CachedInfo().State.LastSeq == 1153
			})
			eraseWhole(t, at, allOfAnna)
			expectIn(t, at, annasSecret)
			expectIntact(t, at)

			lost.stop()
			must.NoError(t, os.RemoveAll(lost.cfg.Data))
			from := openStore(t, at)
			r := restoring.Config{Store: from, Index: must.Get(backup.Newest(t.Context(), from, "us-east"))(t), Rejoin: true}
			if differences := must.Get(restoring.Into(t.Context(), r, lost.cfg))(t); len(differences) > 0 {
				t.Errorf("the restore differs: %v", differences)
			}
			back := start(t, lost.cfg)
			expectHealthy(t, back)
			expectGroupReads(t, back, 1150)
			other.awaitMessages(t, "ORDERS@us-east", 1150)

			other.publish(t, 1101, 2100) // this seals the block of the last erased entry
			awaitSeals(t, back, "ORDERS@eu-west", 2048)
			back.awaitMessages(t, "ORDERS@eu-west", 2100)
			expectViewHas(t, back, 1150+2100)
			holders := []verify.Holder{back.admin(t).Holder("us-east"), other.admin(t).Holder("eu-west")}
			for _, name := range []string{"ORDERS@us-east", "ORDERS@eu-west", "ORDERS-LATER@us-east", "ORDERS-LATER@eu-west", "ORDERS-DLQ@us-east"} {
				testkit.Await(t, time.Minute, func(ctx context.Context) error {
					report, err := verify.Verify(ctx, must.Get(geo.ParseCommitLog(name))(t), holders, nil)
					if err == nil && report.Outcome != verify.Clean {
						err = fmt.Errorf("%v", report)
					}
					return err
				})
			}
			expectHealthy(t, back)
			expectIn(t, backupOf(t, back), annasSecret)
		})
	}
}
