package settings

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo/users"
)

// A change takes effect within a second. An invalid file changes nothing, and is reported until it is fixed.
func TestUsersFileIsReloaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("users: [{name: ann, certificate: CN=ann}]")
	synctest.Test(t, func(t *testing.T) {
		u, err := OpenUsers(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		var set []*users.Directory
		var fails error
		go u.Watch(t.Context(), func(d *users.Directory) error { set = append(set, d); return fails })
		after := func(what, name, problem string, sets int) {
			t.Helper()
			time.Sleep(time.Second - time.Millisecond)
			synctest.Wait()
			if _, listed := u.Now().User(name); !listed || len(set) != sets {
				t.Errorf("%s: %+v are listed, after %d changes", what, u.Now().Users(), len(set))
			}
			if got := strings.Join(u.Problems("us-east-1"), "\n"); problem == "" && got != "" || !strings.Contains(got, problem) {
				t.Errorf("%s: the problems are %q", what, got)
			}
		}
		after("nothing has changed", "ann", "", 0)
		write("users: [{name: robert, certificate: CN=robert}]")
		after("a change", "robert", "", 1)
		write("users: [{name: eve}]")
		after("a user without credentials", "robert", "us-east-1 keeps the previous users: "+path+" is not a valid users file: users[0] (line 1): \"eve\" has no credentials", 1)
		write("")
		after("a file that a full disk has emptied", "robert", "it is empty", 1)
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		after("no file", "robert", "no such file", 1)
		fails = errors.New("no room")
		write("users: [{name: carl, certificate: CN=carl}]")
		after("a team that cannot be set up", "carl", "no room", 2)
	})
	if _, err := OpenUsers(filepath.Join(t.TempDir(), "none"), nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without its file: %v", err)
	}
	var none *Users
	if none.Watch(context.Background(), nil); none.Now() != nil || none.Problems("") != nil {
		t.Error("a node without a users file has users")
	}
}
