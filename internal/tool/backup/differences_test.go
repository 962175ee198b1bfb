package backup_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/restoring"
)

// TestRestoreReportsWhatItCannotKeep restores a backup that is older than its log's max_age, and that has a stream
// of a team that no longer exists.
func TestRestoreReportsWhatItCannotKeep(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	cfg := singleRegion(t)
	cfg.Logs[0].Retention.MaxAge = time.Hour
	cfg.UsersFile = filepath.Join(t.TempDir(), "users.yaml")
	listed := fmt.Sprintf("unlisted: allow\nusers: [{name: buyer, password: %q, team: shop}]\nteams: [{name: shop}]\n", must.Get(users.Hash("secret"))(t))
	if err := os.WriteFile(cfg.UsersFile, []byte(listed), 0o600); err != nil {
		t.Fatal(err)
	}
	live := start(t, cfg)
	live.publish(t, 1, 100)
	must.Get(live.as(t, "buyer").CreateStream(t.Context(), jetstream.StreamConfig{Name: "CART"}))(t)
	at := t.TempDir()
	index := live.backUp(t, at, 0)
	live.stop()

	// The backup is old if the stream's age limit is short.
	log := &index.Streams[slices.IndexFunc(index.Streams, func(s backup.Stream) bool { return s.Name == "ORDERS@us-east" })]
	log.Config = []byte(strings.NewReplacer(`"max_age":3600000000000`, `"max_age":100000000`, `"duplicate_window":120000000000`, `"duplicate_window":100000000`).Replace(string(log.Config)))
	time.Sleep(time.Until(index.Ended.Add(100 * time.Millisecond)))
	cfg.Data, cfg.UsersFile, cfg.Logs[0].Retention.MaxAge = filepath.Join(t.TempDir(), "data"), "", 100*time.Millisecond
	cfg.Logs[0].Retention.Hard = true
	differences := must.Get(restoring.Into(t.Context(), restoring.Config{Store: openStore(t, at), Index: index, Rejoin: true}, cfg))(t)
	if len(differences) != 2 ||
		!differences[0].Unexpected || differences[0].String() != "shop/CART: it was not restored: its team is not in the users file" ||
		differences[1].Unexpected || !strings.HasPrefix(differences[1].String(), "ORDERS@us-east: 100 of 100 entries are older than retention.max_age") {
		t.Errorf("differences: %+v", differences)
	}

	cfg.Logs[0].Retention.MaxAge = time.Hour
	for _, cfg := range []*configs.Config{cfg, copyOf(t, t.TempDir(), at, index)} {
		r := start(t, cfg)
		if info := must.Get(r.js.Stream(t.Context(), "ORDERS@us-east"))(t).CachedInfo(); info.State.Msgs != 100 || info.Config.MaxAge != cfg.Logs[0].Retention.MaxAge {
			t.Errorf("with max_age %s, the log has %d entries and max_age %s", cfg.Logs[0].Retention.MaxAge, info.State.Msgs, info.Config.MaxAge)
		}
		r.stop()
	}
}

func TestRestoredRegionKeepsOldMessagesUntilItIsReleased(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	cfg := singleRegion(t)
	live := start(t, cfg)
	live.publish(t, 1, 100)
	at := t.TempDir()
	index := live.backUp(t, at, 0)
	live.stop()

	cfg.Data = filepath.Join(t.TempDir(), "data")
	cfg.Logs[0].Retention.MaxAge = time.Second
	if differences := must.Get(restoring.Into(t.Context(), restoring.Config{Store: openStore(t, at), Index: index, Rejoin: true}, cfg))(t); len(differences) > 0 {
		t.Errorf("differences: %+v", differences)
	}
	start(t, cfg).stop() // the hold outlasts the first run
	r := start(t, cfg)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		status, err := r.admin(t).Status(ctx, api.ScopeLocal)
		if err == nil && (len(status.Holds) != 1 || status.Holds[0].By != api.WaitsForRestore || status.Holds[0].Entries != 100) {
			err = fmt.Errorf("the holds are %+v", status.Holds)
		}
		return err
	})
	must.Get(r.admin(t).Do(t.Context(), api.ReleaseRetentionRequest{Region: cfg.Region}, nil))(t)
	r.awaitMessages(t, "ORDERS@us-east", 0)
}
