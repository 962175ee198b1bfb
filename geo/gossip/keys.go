package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// UseKeys goes on with other keys than those of Config, as Config.Keys says; nodes that use one of them stay. Gossip
// in clear stays so, and what is encrypted is not clear again: that is an error, which wraps ErrConfig.
func (m *Members) UseKeys(keys [][]byte) error {
	switch {
	case m.keys == nil && len(keys) == 0:
		return nil
	case m.keys == nil || len(keys) == 0:
		return fmt.Errorf("%w: gossip begins or ends to be encrypted with the next start only", ErrConfig)
	}
	var errs []error
	for _, key := range keys { // first, so that nothing is missed meanwhile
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
