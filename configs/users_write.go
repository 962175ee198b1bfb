package configs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"go.yaml.in/yaml/v3"

	"geomq/geo/users"
	"geomq/internal/sys"
)

// ChangeUsers applies change to a users file. If the file does not exist, change receives nil and the file is created.
// Comments and the order of entries are preserved. The update is atomic, and concurrent calls are serialized. On any
// error the file is unchanged.
func ChangeUsers(path string, change func(*users.Directory) (*users.Directory, error)) error {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real // do not replace the symlink
	}
	release, err := lockDir(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("update the users file: %w", err)
	}
	defer release()
	old, err := sys.ReadSmallFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("update the users file: %w", err)
	}
	var before *users.Directory
	if len(old) > 0 {
		if before, err = LoadUsers(path); err != nil {
			return err
		}
	}
	after, err := change(before)
	if err != nil {
		return err
	}
	text, err := rewritten(old, after)
	if err != nil {
		return fmt.Errorf("update the users file: %w", err)
	}
	return replaceFile(path, text)
}

// MarshalUsers returns the text of a users file for d, below a comment.
func MarshalUsers(d *users.Directory, comment string) ([]byte, error) {
	text, err := rewritten(nil, d)
	return append([]byte(comment), text...), err
}

// lockDir takes an exclusive lock on a directory.
func lockDir(path string) (release func(), err error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		dir.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { dir.Close() }, nil
}

// replaceFile atomically writes a file that is readable only by its owner, and by its group if it was before.
func replaceFile(path string, text []byte) error {
	mode := fs.FileMode(0o600)
	owner, group := -1, -1
	if info, err := os.Stat(path); err == nil {
		mode |= info.Mode() & 0o040
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			owner, group = int(stat.Uid), int(stat.Gid)
		}
	}
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("update the users file: %w", err)
	}
	defer os.Remove(file.Name()) // already renamed on success
	_, err = file.Write(text)
	if owner >= 0 { // keep the file readable by the node when root edits it
		err = errors.Join(err, file.Chown(owner, group))
	}
	err = errors.Join(err, file.Chmod(mode), file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("update the users file: %w", err)
	}
	return nil
}

// rewritten returns old updated to match d.
func rewritten(old []byte, d *users.Directory) ([]byte, error) {
	f := fileOf(d)
	next := f.fields().encode()
	var doc yaml.Node
	if err := yaml.Unmarshal(old, &doc); err != nil {
		return nil, err
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		doc.Kind, doc.Content = yaml.DocumentNode, []*yaml.Node{next}
	} else {
		doc.Content[0] = merged(doc.Content[0], next)
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(&doc), encoder.Close())
	return out.Bytes(), err
}

func fileOf(d *users.Directory) *usersFile {
	f := &usersFile{unlisted: unlistedAllow, users: d.Users()}
	if d.RefusesUnlisted() {
		f.unlisted = unlistedRefuse
	}
	for _, t := range d.Teams() {
		f.teams = append(f.teams, team{Team: t, maxBytes: Bytes(t.MaxBytes)})
	}
	return f
}

// merged returns next with the formatting and comments of old.
func merged(old, next *yaml.Node) *yaml.Node {
	switch {
	case old.Kind != next.Kind:
		next.HeadComment = old.HeadComment
		next.LineComment = old.LineComment
		next.FootComment = old.FootComment
		return next
	case old.Kind == yaml.ScalarNode:
		if old.Value != next.Value || old.Tag != next.Tag {
			old.Value = next.Value
			old.Tag = next.Tag
			old.Style = next.Style
		}
	case old.Kind == yaml.MappingNode:
		old.Content = mergedFields(old.Content, next.Content)
	case old.Kind == yaml.SequenceNode:
		for i, item := range next.Content {
			if was := findMatching(old.Content, item); was != nil {
				next.Content[i] = merged(was, item)
			}
		}
		old.Content = next.Content
	}
	return old
}

// mergedFields merges key-value pairs, keeping the order of existing keys and appending new ones.
func mergedFields(old, next []*yaml.Node) []*yaml.Node {
	var all []*yaml.Node
	known := map[string]bool{}
	for i := 0; i+1 < len(old); i += 2 {
		known[old[i].Value] = true
		if value := valueOf(next, old[i].Value); value != nil {
			all = append(all, old[i], merged(old[i+1], value))
		}
	}
	for i := 0; i+1 < len(next); i += 2 {
		if !known[next[i].Value] {
			all = append(all, next[i], next[i+1])
		}
	}
	return all
}

func valueOf(fields []*yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(fields); i += 2 {
		if fields[i].Value == key {
			return fields[i+1]
		}
	}
	return nil
}

// findMatching returns the item in old with the same scalar value or name as item.
func findMatching(old []*yaml.Node, item *yaml.Node) *yaml.Node {
	for _, was := range old {
		if was.Kind != item.Kind {
			continue
		}
		if item.Kind == yaml.ScalarNode && was.Value == item.Value {
			return was
		}
		name, its := valueOf(was.Content, "name"), valueOf(item.Content, "name")
		if item.Kind == yaml.MappingNode && name != nil && its != nil && name.Value == its.Value {
			return was
		}
	}
	return nil
}
