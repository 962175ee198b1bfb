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
)

// ChangeUsers has change make another directory of the one in a users file, and writes that. Where there is
// no file, change gets nil and the file is made. Comments and the order of what stays are kept. Who reads the
// file meanwhile finds the old text or the new one; two who change it at once do so one after the other. An
// error, also that of change, leaves the file as it was.
func ChangeUsers(path string, change func(*users.Directory) (*users.Directory, error)) error {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real // else the link would be replaced
	}
	release, err := lockFolder(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("change the users: %w", err)
	}
	defer release()
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("change the users: %w", err)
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
		return fmt.Errorf("change the users: %w", err)
	}
	return replaceFile(path, text)
}

// lockFolder keeps others out who change a file in it.
func lockFolder(folder string) (release func(), err error) {
	dir, err := os.Open(folder)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		dir.Close()
		return nil, fmt.Errorf("lock %s: %w", folder, err)
	}
	return func() { dir.Close() }, nil
}

// replaceFile writes a file that only its owner reads, or also the group that could before.
func replaceFile(path string, text []byte) error {
	mode, owner, group := fs.FileMode(0o600), -1, -1
	if info, err := os.Stat(path); err == nil {
		mode |= info.Mode() & 0o040
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			owner, group = int(stat.Uid), int(stat.Gid)
		}
	}
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("change the users: %w", err)
	}
	defer os.Remove(file.Name()) // gone if all went well
	_, err = file.Write(text)
	if owner >= 0 { // else the node could no longer read what root has changed
		err = errors.Join(err, file.Chown(owner, group))
	}
	err = errors.Join(err, file.Chmod(mode), file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("change the users: %w", err)
	}
	return nil
}

// rewritten is old with what d says.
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
		f.teams = append(f.teams, team{Team: t, most: Bytes(t.MaxBytes)})
	}
	return f
}

// merged is next, written as old was where both say the same.
func merged(old, next *yaml.Node) *yaml.Node {
	switch {
	case old.Kind != next.Kind:
		next.HeadComment, next.LineComment, next.FootComment = old.HeadComment, old.LineComment, old.FootComment
		return next
	case old.Kind == yaml.ScalarNode:
		if old.Value != next.Value {
			old.Value, old.Tag, old.Style = next.Value, next.Tag, next.Style
		}
	case old.Kind == yaml.MappingNode:
		old.Content = mergedFields(old.Content, next.Content)
	case old.Kind == yaml.SequenceNode:
		for i, item := range next.Content {
			if was := namesake(old.Content, item); was != nil {
				next.Content[i] = merged(was, item)
			}
		}
		old.Content = next.Content
	}
	return old
}

// mergedFields are pairs of key and value: those that stay in their order, then new ones.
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

// namesake is the item among old that item was: a scalar of its value, or a mapping of its name.
func namesake(old []*yaml.Node, item *yaml.Node) *yaml.Node {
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
