package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"geomq/internal/sys"
)

// asideFile holds the name of the directory into which the next start moves the node's state.
const asideFile = "set-aside"

// stateNames are the files and directories that make up a node's state, in the order in which they are moved. The
// shutdown marker goes first, because a directory without it is never trusted.
var stateNames = []string{"running", "identity", "notes", "store", "jetstream", "stream-configurations", "removing", "groups.json", "groups.journal"}

// stateFiles returns stateNames, and the files of the views in dir.
func stateFiles(dir string) ([]string, error) {
	names := slices.Clone(stateNames)
	views, err := filepath.Glob(filepath.Join(dir, "*.notes"))
	for _, view := range views {
		names = append(names, filepath.Base(view))
	}
	return names, err
}

// PlanAside makes the next start of a node in dir begin empty: SetAside moves the existing state into the subdirectory
// name.
func PlanAside(dir, name string) error {
	if err := Save(filepath.Join(dir, asideFile), []byte(name)); err != nil {
		return fmt.Errorf("schedule the data directory %s to be set aside at the next start: %w", dir, err)
	}
	return nil
}

// SetAside executes the move that PlanAside scheduled, if any. After a crash, the next call continues it. It must be
// called before Open, while no node runs in dir.
func SetAside(dir string) error {
	name, err := Load(filepath.Join(dir, asideFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = moveInto(dir, filepath.Join(dir, filepath.Base(string(name))))
	}
	if err == nil {
		err = os.Remove(filepath.Join(dir, asideFile))
	}
	if err == nil {
		err = sys.Fsync(dir)
	}
	if err != nil {
		return fmt.Errorf("set aside the contents of the data directory %s: %w", dir, err)
	}
	return nil
}

func moveInto(dir, aside string) error {
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	names, err := stateFiles(dir)
	for _, name := range names {
		if err == nil {
			err = ignoreNotExist(os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)))
		}
	}
	if err == nil {
		err = sys.Fsync(aside)
	}
	return err
}
