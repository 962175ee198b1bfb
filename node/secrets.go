package node

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"geomq/configs"
	"geomq/internal/base/sys"
	"geomq/internal/service/checkpoint"
)

// Node credentials derive from the gossip key and rotate with it at runtime. The secret in the subjects of a broker's
// streams cannot rotate, so it is stored in the data directory when that is created.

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
		return initial, checkpoint.Save(path, []byte(hex.EncodeToString(initial)))
	case errors.Is(err, sys.ErrCorrupt): // a new secret would not match the existing streams
		return nil, errors.New("the file is corrupt")
	case err != nil:
		return nil, err
	}
	return hex.DecodeString(string(text))
}
