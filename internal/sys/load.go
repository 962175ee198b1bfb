package sys

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ErrCorrupt indicates that a file could be read, but is not what was written.
var ErrCorrupt = errors.New("corrupt")

// LoadFile reads a state file and passes its contents to decode. The error names the file. It wraps fs.ErrNotExist if the
// file is missing, and ErrCorrupt if decode fails. Any other error means that the contents are unknown.
func LoadFile(path string, decode func([]byte) error) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := decode(data); err != nil {
		return fmt.Errorf("%s is %w: %w", path, ErrCorrupt, err)
	}
	return nil
}

// LoadJSON is like LoadFile, and decodes the contents into v.
func LoadJSON(path string, v any) error {
	return LoadFile(path, func(data []byte) error { return json.Unmarshal(data, v) })
}

// IsMissingOrCorrupt reports whether an error of LoadFile means that the state is lost, and not merely unreadable.
func IsMissingOrCorrupt(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCorrupt)
}
