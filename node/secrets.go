package node

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"geomq/configs"
	"geomq/node/marks"
)

// What nodes know each other by follows from the gossip key, and changes with it while they run. What a broker's
// streams are written at can't: it stays what it was when the data folder was new, and lies there.

// secrets are what the passwords of the deployment are derived from, the one in use first. Without a
// gossip key, which the configuration allows on loopback alone, they protect
// against mistakes, not against people.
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

// secretFile is where a data folder keeps what its broker's streams are written at. Brokers of one cluster
// have the same.
const secretFile = "secret"

// brokerSecrets are what the broker keeps for good, and by what other nodes may connect; none where there is no key,
// so that none can change either.
func brokerSecrets(cfg *configs.Config) (inner []byte, keys [][]byte, err error) {
	if keys, err = secrets(cfg); err != nil {
		return nil, nil, err
	}
	if cfg.Gossip.Key == "" {
		return keys[0], nil, nil
	}
	path := filepath.Join(cfg.Data, secretFile)
	if inner, err = keptSecret(path, keys[0]); err != nil {
		return nil, nil, fmt.Errorf("what the broker's streams are written at (%s): %w; copy the file from another broker of the region, or remove it if gossip.key was never changed", path, err)
	}
	return inner, keys, nil
}

// keptSecret is the one in a file, which is made with first where there is none.
func keptSecret(path string, first []byte) ([]byte, error) {
	text, err := marks.Load(path)
	if err != nil {
		return nil, err
	}
	if text == nil {
		if _, err := os.Stat(path); err == nil { // another secret would fit no stream
			return nil, errors.New("the file is damaged")
		}
		return first, marks.Save(path, []byte(hex.EncodeToString(first)))
	}
	return hex.DecodeString(string(text))
}
