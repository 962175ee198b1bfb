package settings

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// pollInterval is the interval between checks of the users file. A change is applied once two checks agree, because
// editors write files in pieces.
const pollInterval = 250 * time.Millisecond

// Users holds the users file, which is reloaded whenever it changes.
type Users struct {
	path string
	set  func(*users.Directory) error
	log  *slog.Logger

	loaded, seen os.FileInfo // owned by Watch; nil if stat failed

	mu        sync.Mutex // guards the fields below
	directory *users.Directory
	since     time.Time // when directory was read
	problem   string    // why the file is not fully in effect
}

// OpenUsers reads the file. It returns nil if path is empty.
func OpenUsers(path string, log *slog.Logger) (*Users, error) {
	if path == "" {
		return nil, nil
	}
	info, err := os.Stat(path) // before it is read, so that no change is missed
	if err != nil {
		return nil, fmt.Errorf("users_file: %w", err)
	}
	directory, err := configs.LoadUsers(path)
	if err != nil {
		return nil, fmt.Errorf("users_file: %w", err)
	}
	return &Users{path: path, log: log, loaded: info, seen: info, directory: directory, since: time.Now()}, nil
}

// Now returns the current users, or nil without a users file.
func (u *Users) Now() *users.Directory {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.directory
}

// Watch calls set whenever the file changes, until ctx is cancelled. An unreadable or invalid file changes nothing.
func (u *Users) Watch(ctx context.Context, set func(*users.Directory) error) {
	if u == nil {
		return
	}
	u.set = set
	for sys.Sleep(ctx, pollInterval) {
		u.poll()
	}
}

func (u *Users) poll() {
	info, err := os.Stat(u.path)
	before := u.seen
	u.seen = info
	if err != nil {
		u.seen = nil
	}
	if same(u.seen, before) && !same(u.seen, u.loaded) {
		u.loaded = u.seen
		u.read()
	}
}

func same(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}

func (u *Users) read() {
	next, err := configs.LoadUsers(u.path)
	if err != nil {
		u.log.Error("the changed users file is invalid; the previous users remain in effect", "error", err)
		u.update(nil, fmt.Sprintf("keeps the previous users: %v; fix the file, because the node would not start with it", err))
		return
	}
	problem := ""
	if err := u.set(next); err != nil {
		u.log.Error("reloaded the users file, but could not apply all of it to this broker", "error", err)
		problem = fmt.Sprintf("could not apply all team permissions of the users file: %v; restart the node if this persists", err)
	}
	u.log.Info("reloaded the users file", "users", len(next.Users()), "teams", len(next.Teams()), "refuses_unlisted", next.RefusesUnlisted())
	u.update(next, problem)
}

func (u *Users) update(next *users.Directory, problem string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.problem = problem
	if next != nil {
		u.directory, u.since = next, time.Now()
	}
}

// Problems reports a users file that is not fully in effect.
func (u *Users) Problems(node string) []string {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.problem == "" {
		return nil
	}
	return []string{node + " " + strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(u.problem)}
}

// AddTo adds the users file, or its absence, to the settings that nodes compare.
func (u *Users) AddTo(c api.Configuration) api.Configuration {
	var directory *users.Directory
	if u != nil {
		u.mu.Lock()
		directory, c.AgeSeconds = u.directory, min(c.AgeSeconds, time.Since(u.since).Seconds())
		u.mu.Unlock()
	}
	s := configs.UsersSetting(directory)
	c.Settings = append(c.Settings, api.Setting{Field: s.Path, Value: s.Value})
	return c
}

// UnknownGroups reports the consumer groups of teams that are not among the existing groups.
func (u *Users) UnknownGroups(node string, existing []string) []string {
	var unknown []string
	for _, team := range u.Now().Teams() {
		if team.CreateGroups {
			continue // its applications create them when they start
		}
		for _, name := range team.Groups {
			if !slices.Contains(existing, name) {
				unknown = append(unknown, fmt.Sprintf("%s (team %s)", name, team.Name))
			}
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the users file of %s names consumer groups that do not exist: %s; correct the names, or run geomq group create", node, strings.Join(unknown, ", "))}
}
