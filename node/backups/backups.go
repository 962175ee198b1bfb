// Package backups gives what a region has to who makes a backup of it.
//
// # Guarantees
//
// Everything that is needed to build the region again is in what it gives: streams with their consumers, and
// the files of the data folder that a node reads before any log. Gossip key, private keys and other secrets are
// not. What is read while a region works on fits together if logs are read before geomq's own records: those say
// why an offset is empty, and are written before it is.
//
// # Concurrency and failure
//
// All methods may be called from any goroutine, and change nothing.
package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/admin"
	"geomq/broker"
	"geomq/broker/archives"
	"geomq/configs"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/mirror/frames"
	"geomq/node/lead"
)

// Remembered are the files of a data folder that a region's next node needs, beside its streams.
var Remembered = []string{"regions", "groups.json", "buckets.json"}

// Saver implements admin.Saver.
type Saver struct {
	Config  func() *configs.Config // as it is now
	Version string
	Secret  func() []byte // the same
	Broker  *broker.Broker
	Lead    lead.Lead
}

// Deployment is how backups tell deployments apart: by the secret that follows from the gossip key, which it
// doesn't show.
func Deployment(secret []byte) string {
	sum := sha256.Sum256(append([]byte("backup of "), secret...))
	return hex.EncodeToString(sum[:8])
}

// Saved implements admin.Saver.
func (s Saver) Saved(ctx context.Context) (saved.Region, error) {
	cfg := s.Config()
	region := saved.Region{Region: cfg.Region, Node: cfg.Node, Version: s.Version, Deployment: Deployment(s.Secret())}
	if cfg.Broker.Elects() { // others' logs are copies, and their own records are not the region's
		if err := s.Lead.Elsewhere(); err != nil {
			region.Slave = err.Error()
			return region, nil
		}
	}
	var err error
	if region.Files, err = files(*cfg); err == nil {
		region.Streams, err = s.Broker.Archives().Streams(ctx)
	}
	return region, err
}

func files(cfg configs.Config) (map[string][]byte, error) {
	cfg.Gossip.Key, cfg.Gossip.KeyFile, cfg.Gossip.OtherKeys = "", "gossip.key", nil
	cfg.Alerts = configs.Alerts{} // their address is a secret in many places
	text, err := cfg.Marshal()
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{saved.Configuration: text}
	paths := map[string]string{saved.Users: cfg.UsersFile}
	for _, name := range Remembered {
		paths[name] = filepath.Join(cfg.Data, name)
	}
	for name, path := range paths {
		if path == "" {
			continue
		}
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read what a backup needs: %w", err)
		}
		files[name] = text
	}
	return files, nil
}

// SavedStream implements admin.Saver.
func (s Saver) SavedStream(ctx context.Context, team, stream string) (saved.Stream, error) {
	found, err := s.Broker.Archives().Stream(ctx, team, stream)
	return found, named(err)
}

// SavedMessages implements admin.Saver.
func (s Saver) SavedMessages(ctx context.Context, q admin.SavedQuery, to io.Writer) error {
	out := frames.NewWriter(to)
	err := s.Broker.Archives().Messages(ctx, q.Team, q.Stream, q.Range, func(e *entry.Entry) error { return out.Add(e) })
	if err == nil {
		err = out.Close()
	}
	return named(err)
}

func named(err error) error {
	if errors.Is(err, archives.ErrNoStream) {
		return fmt.Errorf("%w: %w", admin.ErrNotFound, err)
	}
	return err
}
