package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"geomq/configs"
	"geomq/internal/testkit/must"
)

func TestEntriesOfTheFileSystemNeedNotBeWritable(t *testing.T) {
	for name, want := range map[string]State{"lost+found": OK, ".snapshot": OK, "jetstream": Problem} {
		data := t.TempDir()
		must.NoError(t, os.Chmod(filepath.Dir(data), 0o755))
		must.NoError(t, os.Chmod(data, 0o777))
		if at, err := unprivileged.Blocked(data, toEnter); err != nil || at != "" {
			t.Skipf("test directories are not accessible to other users: %s, %v", at, err)
		}
		must.NoError(t, os.Mkdir(filepath.Join(data, name), 0o700))
		chk := &checker{Config: Config{Node: &configs.Config{Data: data}}, account: unprivileged}
		chk.existingDir()
		if len(chk.found) != 1 || chk.found[0].State != want {
			t.Errorf("with %s of another user: %+v", name, chk.found)
		}
	}
}
