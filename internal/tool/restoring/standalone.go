package restoring

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"geomq/configs"
	"geomq/geo/saved"
	"geomq/internal/sys"
)

// ConfigFile returns the path at which Standalone writes a region's configuration.
func ConfigFile(dir, region string) string {
	return filepath.Join(dir, region, saved.Configuration)
}

// Standalone restores a standalone copy of a region into a directory. It writes a configuration for a single node on
// loopback, with a new gossip key. Regions restored into the same directory form one deployment, which takes over
// the work of the others.
func Standalone(ctx context.Context, dir string, r Config) (*configs.Config, []Difference, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, nil, err
	}
	region := r.Index.Region.Region
	cfg, err := configs.Parse(r.Index.Region.Files[saved.Configuration])
	if err != nil {
		return nil, nil, fmt.Errorf("the configuration in the backup: %w", err)
	}
	path := ConfigFile(dir, string(region))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("%s: %w: restore into an empty directory", filepath.Dir(path), errors.Join(ErrNotEmpty, err))
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, nil, err
	}
	if cfg.Gossip.Key, err = key(filepath.Join(dir, "key")); err != nil {
		return nil, nil, err
	}
	if err := makeStandalone(cfg, dir); err != nil {
		return nil, nil, err
	}
	cfg.Data = filepath.Join(filepath.Dir(path), "data")
	if users, is := r.Index.Region.Files[saved.Users]; is {
		cfg.UsersFile = filepath.Join(filepath.Dir(path), saved.Users)
		if err := sys.ReplaceFileDurably(cfg.UsersFile, users); err != nil {
			return nil, nil, err
		}
	}
	r.separate = true
	found, err := Into(ctx, r, cfg)
	if err != nil {
		return nil, nil, err
	}
	if err := recordAbsent(dir, cfg); err != nil {
		return nil, nil, err
	}
	text, err := cfg.Marshal()
	if err != nil {
		return nil, nil, err
	}
	return cfg, found, sys.ReplaceFileDurably(path, text) // written last: it marks the copy as complete
}

// recordAbsent records the voters that were not restored for each region in dir, including the new one, so that none waits
// for them.
func recordAbsent(dir string, restored *configs.Config) error {
	present := []*configs.Config{restored}
	var absent []byte
	for _, voter := range restored.Sites() {
		if voter == restored.Region {
			continue
		}
		if other, err := configs.Load(ConfigFile(dir, string(voter))); err == nil {
			present = append(present, other)
		} else {
			absent = fmt.Appendln(absent, voter)
		}
	}
	for _, cfg := range present {
		err := sys.ReplaceFileDurably(filepath.Join(cfg.Data, saved.AbsentVoters), absent)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the data directory of an earlier region may have been removed
			return err
		}
	}
	return nil
}

// key reads the gossip key at path, creating it if necessary.
func key(path string) (configs.GossipKey, error) {
	text, err := os.ReadFile(path)
	if err == nil {
		return configs.GossipKey(text), nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	raw := make([]byte, 32)
	rand.Read(raw) // never fails
	made := base64.StdEncoding.EncodeToString(raw)
	return configs.GossipKey(made), sys.ReplaceFileDurably(path, []byte(made))
}

// makeStandalone removes the settings that refer to or depend on other machines.
func makeStandalone(cfg *configs.Config, dir string) error {
	var listen configs.Listen
	for _, to := range []*string{&listen.NATS, &listen.Cluster, &listen.Gossip, &listen.Admin} {
		port, err := sys.ReserveAnyPort()
		if err != nil {
			return err
		}
		defer sys.ReleasePort(port)
		*to = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	}
	cfg.Listen = listen
	cfg.Advertise = configs.Advertise{}
	cfg.TLS = configs.TLS{}
	cfg.Insecure = false
	cfg.Gossip.KeyFile = ""
	cfg.Gossip.Join = []string{listen.Gossip}
	cfg.Link.Via = nil
	cfg.Alerts = configs.Alerts{}
	cfg.UsersFile = ""
	cfg.RocketMQ = configs.RocketMQ{} // a backup does not have the secrets
	cfg.Broker.Brokers = 1
	cfg.Broker.Routes = nil
	cfg.Broker.Nodes = nil
	cfg.Broker.Witness = ""
	cfg.Logs = slices.Clone(cfg.Logs)
	for i := range cfg.Logs {
		cfg.Logs[i].Mode, cfg.Logs[i].Copies = configs.ModeSingle, 0
		cfg.Logs[i].MaxUnreplicated = configs.MaxUnreplicated{}
		cfg.Logs[i].Confirm = configs.Confirm{}
		cfg.Logs[i].Retention.MaxAge = 0 // or an old backup would expire at the first start
	}
	for _, region := range cfg.Regions { // join regions restored into this directory earlier
		if other, err := configs.Load(ConfigFile(dir, string(region))); err == nil {
			cfg.Gossip.Join = append([]string{other.Listen.Gossip}, cfg.Gossip.Join...)
		}
	}
	if len(cfg.Gossip.Join) == 1 { // no other region to wait for
		cfg.Broker.OpenWait = min(cfg.Broker.OpenWait, time.Second)
	}
	cfg.FillDefaults()
	return cfg.Validate().Err()
}
