package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// UseKeys replaces the keys from Config.Keys. Nodes that encrypt with one of the new keys stay connected. Encryption
// cannot be turned on or off at run time; an attempt returns an error wrapping ErrConfig.
func (m *Members) UseKeys(keys [][]byte) error {
	switch {
	case m.keys == nil && len(keys) == 0:
		return nil
	case m.keys == nil || len(keys) == 0:
		return fmt.Errorf("%w: turning gossip encryption on or off requires a restart", ErrConfig)
	}
	var errs []error
	for _, key := range keys { // add first, so that no message is undecryptable meanwhile
		errs = append(errs, m.keys.AddKey(key))
	}
	errs = append(errs, m.keys.UseKey(keys[0]))
	for _, old := range slices.Clone(m.keys.GetKeys()) {
		if !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, old) }) {
			errs = append(errs, m.keys.RemoveKey(old))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: change the keys: %w", ErrConfig, err)
	}
	return nil
}
