package broker

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/access"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/geo/users"
	"geomq/internal/sys"
)

func TestBusyPortIsNamed(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	cfg := testConfig(t, "us-east")
	cfg.Listen = listener.Addr().String()
	_, err = Open(deadline(t), cfg)
	var busy *embedded.PortBusyError
	if !errors.Is(err, embedded.ErrPortBusy) || !errors.As(err, &busy) || busy.Address != cfg.Listen {
		t.Fatalf("got %v", err)
	}
	cfg.Listen = "127.0.0.1:0"
	openBroker(t, cfg) // the failed attempt released the directory
}

func TestDataDirectoryIsLocked(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	_, err := Open(deadline(t), cfg)
	var inUse *datadir.DataInUseError
	if !errors.Is(err, datadir.ErrDataInUse) || !errors.As(err, &inUse) || inUse.Folder != cfg.Data {
		t.Fatalf("got %v", err)
	}
	b.Close()
	openBroker(t, cfg)
}

func TestConfigurationIsChecked(t *testing.T) {
	_, err := Open(deadline(t), Config{Listen: "nowhere", Brokers: 3, MaxPayload: 100})
	if !errors.Is(err, embedded.ErrConfig) {
		t.Fatalf("got %v", err)
	}
	for _, problem := range []string{"no name", "cluster", "data directory", "secret", "max payload", "client address", "cluster address", "routes"} {
		if !strings.Contains(err.Error(), problem) {
			t.Errorf("%q is not in %v", problem, err)
		}
	}
}

func TestFailedStartReportsReason(t *testing.T) {
	cfg := testConfig(t, "us-east")
	if err := os.Symlink("missing", filepath.Join(cfg.Data, "jetstream")); err != nil {
		t.Fatal(err)
	}
	_, err := Open(deadline(t), cfg)
	if !errors.Is(err, embedded.ErrStart) || !strings.Contains(err.Error(), "JetStream") {
		t.Fatalf("got %v", err)
	}
}

func TestConfigurationFileIsPrivate(t *testing.T) {
	cfg := testConfig(t, "us-east")
	openBroker(t, cfg)
	info, err := os.Stat(filepath.Join(cfg.Data, "server.conf"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("got %v, %v", info.Mode(), err)
	}
}

func TestServerSettingsAreApplied(t *testing.T) {
	cfg := testConfig(t, "us-east")
	cfg.SyncStreams, cfg.MaxStore, cfg.MaxPayload = true, 123<<20, 2<<20
	cfg.ClientAdvertise = "geomq.example:4222"
	cfg.Data = filepath.Join(cfg.Data, `a "quoted" \ directory`)
	b := openBroker(t, cfg)
	js := b.server().JetStreamConfig()
	if !js.SyncAlways || js.MaxStore != 123<<20 || js.Domain != "us-east" || js.StoreDir != filepath.Join(cfg.Data, "jetstream") {
		t.Errorf("JetStream has %+v", js)
	}
	if b.api.Conn.MaxPayload() != 2<<20 || b.Name() != "us-east-1" || b.URL() != "nats://geomq.example:4222" {
		t.Errorf("max payload %d, name %q, URL %q", b.api.Conn.MaxPayload(), b.Name(), b.URL())
	}
}

func TestPasswordsDiffer(t *testing.T) {
	if LinkPassword([]byte("a")) == LinkPassword([]byte("b")) || LinkPassword(secret) == access.Password(secret, access.Agent) {
		t.Fatal("passwords don't depend on secret and user")
	}
}

// Without max_store, nats-server would stop at 75 % of the free space, which no disk state reports.
func TestDefaultStoreLimitExceedsTheDisk(t *testing.T) {
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	var fs syscall.Statfs_t
	err := syscall.Statfs(cfg.Data, &fs)
	if err != nil {
		t.Fatal(err)
	}
	// The disk may be enlarged while the broker runs, or may compress its files.
	if limit, total := uint64(b.server().JetStreamConfig().MaxStore), fs.Blocks*sys.BlockSize(&fs); limit < 100*total {
		t.Errorf("the server stores at most %d bytes on a disk of %d", limit, total)
	}
}

// The server counts every account against max_store, so the node's thresholds must do the same.
func TestStoredIncludesStreamsOfTeams(t *testing.T) {
	cfg := testConfig(t, "us-east")
	cfg.Users = teamed(t, users.Team{Name: "shop"})
	b := openBroker(t, cfg)
	_, js := inTeam(t, b, "shop")
	if _, err := js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "FILES", Subjects: []string{"files"}}); err != nil {
		t.Fatal(err)
	}
	const size = 100 << 10
	if _, err := js.Publish(deadline(t), "files", make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	if stored, err := b.Stored(); err != nil || stored < size || stored > 2*size {
		t.Errorf("Stored() = %d, %v after a message of %d bytes", stored, err, size)
	}
}
