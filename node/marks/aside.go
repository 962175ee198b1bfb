package marks

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/geo/files"
)

// asideFile names the folder into which the next start moves what a node kept.
const asideFile = "set-aside"

// kept are the files and folders by which a node would go on where it ended, in the
// order in which they are moved: without its mark a folder is never trusted.
func kept(folder string) ([]string, error) {
	names := []string{"running", "identity", "notes", "jetstream", "stream-configurations", "removing", "groups.json"}
	views, err := filepath.Glob(filepath.Join(folder, "*.notes"))
	for _, view := range views {
		names = append(names, filepath.Base(view))
	}
	return names, err
}

// PlanAside has the next start of a node in folder begin with nothing: SetAside moves
// what is there into the folder name inside of it.
func PlanAside(folder, name string) error {
	if err := Save(filepath.Join(folder, asideFile), []byte(name)); err != nil {
		return fmt.Errorf("have the next start set the data folder %s aside: %w", folder, err)
	}
	return nil
}

// SetAside does what PlanAside has planned, if anything; a crash half way is no matter,
// the next one goes on. It is called before Open, while no node runs in folder.
func SetAside(folder string) error {
	name, err := read(filepath.Join(folder, asideFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = moveInto(folder, filepath.Join(folder, filepath.Base(string(name))))
	}
	if err == nil {
		err = os.Remove(filepath.Join(folder, asideFile))
	}
	if err == nil {
		err = files.Sync(folder)
	}
	if err != nil {
		return fmt.Errorf("set aside what is in the data folder %s: %w", folder, err)
	}
	return nil
}

func moveInto(folder, aside string) error {
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	names, err := kept(folder)
	for _, name := range names {
		if err == nil {
			err = passOver(os.Rename(filepath.Join(folder, name), filepath.Join(aside, name)))
		}
	}
	if err == nil {
		err = files.Sync(aside)
	}
	return err
}
