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

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/sleep"
	"geomq/geo/users"
)

// lookPause is how often it is looked whether the users file has changed. A change is taken at the second look
// that finds it the same, since editors and copies write a file piece by piece; both are within a second.
const lookPause = 250 * time.Millisecond

// Users is the users file, read again whenever it changes.
type Users struct {
	path string
	set  func(*users.Directory) error
	log  *slog.Logger

	taken, seen os.FileInfo // of Watch; nil: it could not be looked at

	mu        sync.Mutex // guards what follows
	directory *users.Directory
	since     time.Time // when directory was read
	problem   string    // why the file, or a part of it, doesn't count as it is now
}

// OpenUsers reads the file; nil where path is empty.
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
	return &Users{path: path, log: log, taken: info, seen: info, directory: directory, since: time.Now()}, nil
}

// Now is who may do what; nil where there is no users file.
func (u *Users) Now() *users.Directory {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.directory
}

// Watch gives set what the file says each time that it changes, until ctx ends. A file that can't be read, or
// is wrong, changes nothing.
func (u *Users) Watch(ctx context.Context, set func(*users.Directory) error) {
	if u == nil {
		return
	}
	u.set = set
	for sleep.For(ctx, lookPause) {
		u.look()
	}
}

func (u *Users) look() {
	now, err := os.Stat(u.path)
	before := u.seen
	if u.seen = now; err != nil {
		u.seen = nil
	}
	if same(u.seen, before) && !same(u.seen, u.taken) {
		u.taken = u.seen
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
		u.log.Error("the users file has changed and can't be used; who was listed before goes on to count", "error", err)
		u.note(nil, fmt.Sprintf("goes on with the users of before: %v; mend the file, since the node would not start with it", err))
		return
	}
	problem := ""
	if err := u.set(next); err != nil {
		u.log.Error("the users file was read again, and some of it does not work at this broker", "error", err)
		problem = fmt.Sprintf("could not give teams all that the users file says: %v; restart the node if that stays", err)
	}
	u.log.Info("the users file was read again", "users", len(next.Users()), "teams", len(next.Teams()), "refuses_unlisted", next.RefusesUnlisted())
	u.note(next, problem)
}

func (u *Users) note(next *users.Directory, problem string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.problem = problem; next != nil {
		u.directory, u.since = next, time.Now()
	}
}

// Problems tells of a file that the node does not go by, or not wholly.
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
func (u *Users) AddTo(c admin.Configuration) admin.Configuration {
	var directory *users.Directory
	if u != nil {
		u.mu.Lock()
		directory, c.AgeSeconds = u.directory, min(c.AgeSeconds, time.Since(u.since).Seconds())
		u.mu.Unlock()
	}
	s := configs.UsersSetting(directory)
	c.Settings = append(c.Settings, admin.Setting{Field: s.Path, Value: s.Value})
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
