package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// Account is a user of this machine, with its user and group IDs.
type Account struct {
	Name   string
	ID     int
	Groups []int
}

// unprivileged owns no file and is in no group.
var unprivileged = Account{Name: "anybody", ID: -1}

// Permission bits.
const (
	toRead  fs.FileMode = 4
	toWrite fs.FileMode = 2
	toEnter fs.FileMode = 1
)

// accountOf looks up the named user. The default is the owner of the data directory, or else the current user.
func accountOf(name, data string) (Account, error) {
	if name != "" {
		u, err := user.Lookup(name)
		if err != nil {
			return Account{}, fmt.Errorf("--user: unknown user %q; create it, or specify the user that runs the node", name)
		}
		return read(u), nil
	}
	id := os.Getuid()
	if info, err := os.Stat(data); err == nil {
		if owner, _, ok := ownersOf(info); ok {
			id = owner
		}
	}
	u, err := user.LookupId(strconv.Itoa(id))
	if err != nil { // common in containers
		return Account{Name: fmt.Sprintf("user %d", id), ID: id, Groups: []int{os.Getgid()}}, nil
	}
	return read(u), nil
}

func read(u *user.User) Account {
	p := Account{Name: u.Username}
	p.ID, _ = strconv.Atoi(u.Uid)
	all, _ := u.GroupIds()
	for _, text := range append(all, u.Gid) {
		if group, err := strconv.Atoi(text); err == nil {
			p.Groups = append(p.Groups, group)
		}
	}
	return p
}

// may reports whether the file's mode grants p all permissions in want.
func (a Account) may(info fs.FileInfo, want fs.FileMode) bool {
	owner, group, ok := ownersOf(info)
	if !ok || a.ID == 0 {
		return true
	}
	mode := info.Mode().Perm()
	switch {
	case a.ID == owner:
		mode >>= 6
	case slices.Contains(a.Groups, group):
		mode >>= 3
	}
	return mode&want == want
}

// Blocked returns the file or ancestor directory that denies p the permissions in want, or "". It returns an error if
// the file does not exist or this process cannot stat it.
func (a Account) Blocked(file string, want fs.FileMode) (at string, err error) {
	path, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			return "", err
		}
		if err == nil && !a.may(info, toEnter) {
			at = dir // report the topmost one, which hides those below it
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	if at != "" {
		return at, nil
	}
	info, err := os.Stat(path)
	if err != nil || a.may(info, want) {
		return "", err
	}
	return file, nil
}

func ownersOf(info fs.FileInfo) (owner, group int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(stat.Uid), int(stat.Gid), true
}
