package node

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/server/datadir"
	"geomq/broker/server/wire"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

// Node credentials derive from the gossip key and rotate with it at runtime. The secret in the subjects of a broker's
// queues cannot rotate, so it is stored in the data directory when that is created. A broker that joins a cluster
// takes it from the other brokers.

// secrets returns the secrets from which the deployment's passwords are derived, primary first. Without a gossip key,
// which is allowed only on loopback, they guard against accidents but not against attackers.
func secrets(cfg *configs.Config) (all [][]byte, err error) {
	for _, key := range append([]configs.GossipKey{cfg.Gossip.Key}, cfg.Gossip.OtherKeys...) {
		secret, err := key.Derived()
		if err != nil {
			return nil, err
		}
		all = append(all, secret)
	}
	return all, nil
}

// validSecrets is like secrets, for a configuration that has been validated.
func validSecrets(cfg *configs.Config) [][]byte {
	all, _ := secrets(cfg)
	return all
}

// secretFile holds the storage secret in the data directory. All brokers of a cluster have the same one.
const secretFile = "secret"

// brokerSecrets returns the broker's permanent storage secret and the keys that other nodes may authenticate with.
// Without a gossip key there are no such keys, so none can be rotated.
func brokerSecrets(cfg *configs.Config) (storageSecret []byte, keys [][]byte, err error) {
	if keys, err = secrets(cfg); err != nil {
		return nil, nil, err
	}
	if cfg.Gossip.Key == "" {
		return keys[0], nil, nil
	}
	path := filepath.Join(cfg.Data, secretFile)
	if storageSecret, err = loadOrCreateSecret(path, keys[0]); err != nil {
		return nil, nil, fmt.Errorf("load the broker's storage secret (%s): %w; copy the file from another broker of the region, or remove it if gossip.key was never changed", path, err)
	}
	return storageSecret, keys, nil
}

// loadOrCreateSecret reads the secret at path. If the file does not exist, it creates it with initial.
func loadOrCreateSecret(path string, initial []byte) ([]byte, error) {
	text, err := checkpoint.Load(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return initial, saveSecret(path, initial)
	case errors.Is(err, sys.ErrCorrupt): // a new secret would not match the existing queues' subjects
		return nil, errors.New("the file is corrupt")
	case err != nil:
		return nil, err
	}
	return hex.DecodeString(string(text))
}

func saveSecret(path string, secret []byte) error {
	return checkpoint.Save(path, []byte(hex.EncodeToString(secret)))
}

// openBroker is like broker.Open, but gives a broker without streams the storage secret of its cluster.
func openBroker(ctx context.Context, cfg broker.Config) (*broker.Broker, error) {
	if cfg.Brokers <= 1 || len(cfg.Keys) == 0 || datadir.HasStreams(cfg.Data) {
		return broker.Open(ctx, cfg)
	}
	secure := cfg.Identity.Routes(geo.Region(cfg.Cluster), func() [][]byte { return cfg.Keys })
	peers := wire.Peers{Cluster: cfg.Cluster, Routes: cfg.Routes, TLS: secure}
	secret := peers.FetchSecret(ctx, cfg.Keys)
	if secret == nil {
		// The cluster is new, or its other brokers are down. In the second case they may return with another secret.
		opening, abort := context.WithCancel(ctx)
		var asking sync.WaitGroup
		asking.Go(func() {
			for secret == nil && sys.Sleep(opening, time.Second) {
				secret = peers.FetchSecret(opening, cfg.Keys)
			}
			if secret != nil && !bytes.Equal(secret, cfg.Secret) {
				abort()
			}
		})
		b, err := broker.Open(opening, cfg)
		abort()
		asking.Wait()
		if err == nil || secret == nil || bytes.Equal(secret, cfg.Secret) {
			return b, err
		}
	}
	if err := saveSecret(filepath.Join(cfg.Data, secretFile), secret); err != nil {
		return nil, fmt.Errorf("store the cluster's secret: %w", err)
	}
	cfg.Secret = secret
	return broker.Open(ctx, cfg)
}
