package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// tear stops a region, truncates a file of us-east's log, removes the backup stream configurations and restarts the
// region. It returns the stream's directory.
func (w *deployment) tear(region geo.Region, file string) (dataDir string) {
	w.t.Helper()
	w.stop(region)
	dataDir = filepath.Join(w.cfgs[region].Data, "jetstream", "APP", "streams", orders.Stream())
	copies := filepath.Join(w.cfgs[region].Data, "stream-configurations")
	if err := errors.Join(os.Truncate(filepath.Join(dataDir, file), 11), os.RemoveAll(copies)); err != nil {
		w.t.Fatal(err)
	}
	w.start(region)
	return dataDir
}

// restartWithout restarts a region after moving a directory away, as an operator would.
func (w *deployment) restartWithout(region geo.Region, dataDir string) {
	w.t.Helper()
	w.stop(region)
	if err := os.Rename(dataDir, filepath.Join(w.t.TempDir(), "away")); err != nil {
		w.t.Fatal(err)
	}
	w.start(region)
	w.await(region)
}

// awaitUnloadable waits until text reports that the log cannot be loaded.
func (w *deployment) awaitUnloadable(text func() string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if got := text(); !strings.Contains(got, "JetStream can't load it") || !strings.Contains(got, "meta.inf") || !strings.Contains(got, "move") {
			return fmt.Errorf("it reports %q", got)
		}
		return nil
	})
}

// A torn checksum file has no effect, at the origin or at the replica.
func TestTornStreamChecksum(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store has a file with a log's configuration")
	}
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	last := w.publish(w.client("us-east"), 50)
	w.holds("eu-west", "ORDERS@us-east", last)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.tear(region, "meta.sum")
		w.await(region)
	}
	if next := w.publish(w.client("us-east"), 1); next != last+1 {
		t.Errorf("the log continues at %d after %d", next, last)
	}
	w.holds("eu-west", "ORDERS@us-east", last+1)
}

// A replica with a torn configuration is not recreated. The link reports a remedy, which works.
func TestTornReplicaConfiguration(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store has a file with a log's configuration")
	}
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	last := w.publish(w.client("us-east"), 50)
	w.holds("eu-west", "ORDERS@us-east", last)
	dataDir := w.tear("eu-west", "meta.inf")
	w.await("eu-west")
	w.awaitUnloadable(func() string {
		for _, l := range w.nodes["eu-west"].Links() {
			if l.Log == "ORDERS" && l.Origin == "us-east" && l.State == api.LinkHalted {
				return l.Reason
			}
		}
		return ""
	})
	if _, err := w.client("eu-west").Stream(t.Context(), orders.Stream()); err == nil {
		t.Error("a replica was made in its place")
	}
	w.restartWithout("eu-west", dataDir)
	w.holds("eu-west", "ORDERS@us-east", last)
}

// An origin with a torn configuration stays closed instead of starting empty. It is recovered once its directory is
// moved away.
func TestTornOriginConfiguration(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store has a file with a log's configuration")
	}
	t.Parallel()
	address := testkit.FreePort(t)
	w := newDeployment(t, func(cfg *configs.Config) {
		if cfg.Region == "us-east" {
			cfg.Listen.Admin = address
		}
	}, "us-east", "eu-west")
	last := w.publish(w.client("us-east"), 50)
	w.holds("eu-west", "ORDERS@us-east", last)
	dataDir := w.tear("us-east", "meta.inf")
	w.awaitUnloadable(func() string {
		answer, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		body, _ := io.ReadAll(answer.Body)
		return string(body)
	})
	if _, err := os.Stat(filepath.Join(dataDir, "meta.sum")); err != nil {
		t.Errorf("the files are not as they were: %v", err)
	}
	w.restartWithout("us-east", dataDir)
	js := w.client("us-east")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RequestTimeout)
	defer cancel()
	s, err := js.Stream(ctx, orders.Stream())
	if err == nil {
		_, err = s.GetMsg(ctx, last)
	}
	if err != nil {
		t.Error(errors.Join(errors.New("the log was not fetched back"), err))
	}
	if next := w.publish(js, 1); next <= last+1 {
		t.Errorf("the log continues at %d, without a new epoch", next)
	}
}
