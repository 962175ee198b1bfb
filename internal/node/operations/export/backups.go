package export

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

	"geomq/broker/log/snapshot"
	"geomq/configs"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// StateFiles are the files in a data directory that a restored node needs in addition to its streams.
var StateFiles = []string{"regions", groupsFile, "buckets.json"}

const groupsFile = "groups.json"

// Saver provides the data of backups.
type Saver struct {
	*service.Shared
	Version string
	Secret  func() []byte // current deployment secret
	// Groups returns the current contents of groupsFile, or nil. The file itself is missing the changes in its journal.
	Groups func() []byte
}

// Deployment returns an ID by which backups distinguish deployments. It is a hash of the secret derived from the gossip
// key.
func Deployment(secret []byte) string {
	sum := sha256.Sum256(append([]byte("backup of "), secret...))
	return hex.EncodeToString(sum[:8])
}

// Saved implements api.DescribeBackup.
func (s Saver) Saved(ctx context.Context) (saved.Region, error) {
	cfg := s.Settings.Current()
	region := saved.Region{Region: cfg.Region, Node: cfg.Node, Version: s.Version, Deployment: Deployment(s.Secret())}
	if err := s.Role.CheckLeader(); err != nil { // a slave's logs are copies, and its records are not the region's
		region.Slave = err.Error()
		ledger, err := s.Broker.Archives().Stream(ctx, "", logs.LedgerStream)
		if ledger.Messages > 0 { // no other node has these entries
			ledger.Slave = cfg.Node
			region.Streams = []saved.Stream{ledger}
		}
		return region, err
	}
	var err error
	if region.Files, err = files(*cfg); err != nil {
		return region, err
	}
	if positions := s.Groups(); positions != nil {
		region.Files[groupsFile] = positions
	}
	region.Streams, err = s.Broker.Archives().Streams(ctx)
	return region, err
}

func files(cfg configs.Config) (map[string][]byte, error) {
	cfg.Gossip.Key = ""
	cfg.Gossip.KeyFile = "gossip.key"
	cfg.Gossip.OtherKeys = nil
	cfg.Alerts = configs.Alerts{} // webhook URLs are often secrets
	cfg.RocketMQ = cfg.RocketMQ.WithoutSecrets()
	text, err := cfg.Marshal()
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{saved.Configuration: text}
	paths := map[string]string{saved.Users: cfg.UsersFile}
	for _, name := range StateFiles {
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
			return nil, fmt.Errorf("read a file for the backup: %w", err)
		}
		files[name] = text
	}
	return files, nil
}

// SavedStream implements api.DescribeStream.
func (s Saver) SavedStream(ctx context.Context, team, stream string) (saved.Stream, error) {
	found, err := s.Broker.Archives().Stream(ctx, team, stream)
	return found, mapError(err)
}

// SavedMessages implements api.ExportMessages.
func (s Saver) SavedMessages(ctx context.Context, q api.SavedQuery, to io.Writer) error {
	out := NewFrameWriter(to)
	err := s.Broker.Archives().Messages(ctx, q.Team, q.Stream, q.Range, func(e *entry.Entry) error { return out.Add(e) })
	if err == nil {
		err = out.Close()
	}
	return mapError(err)
}

func mapError(err error) error {
	if errors.Is(err, snapshot.ErrNoStream) {
		return fmt.Errorf("%w: %w", api.ErrNotFound, err)
	}
	return err
}
