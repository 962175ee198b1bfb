package sys

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoadDistinguishesMissingCorruptAndUnreadable(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"valid": "[7]", "truncated": "[7", "empty": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var got []int
	if err := LoadJSON(filepath.Join(dir, "valid"), &got); err != nil || len(got) != 1 || got[0] != 7 {
		t.Errorf("a valid file: got %v, %v", got, err)
	}
	for name, want := range map[string]struct{ missing, corrupt bool }{
		"absent":    {missing: true},
		"truncated": {corrupt: true},
		"empty":     {corrupt: true},
		".":         {}, // a directory cannot be read
	} {
		path := filepath.Join(dir, name)
		err := LoadJSON(path, &got)
		if err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: the error does not name the file: %v", name, err)
		}
		if errors.Is(err, fs.ErrNotExist) != want.missing || errors.Is(err, ErrCorrupt) != want.corrupt {
			t.Errorf("%s: got %v, want %+v", name, err, want)
		}
		if lost := want.missing || want.corrupt; IsMissingOrCorrupt(err) != lost {
			t.Errorf("%s: IsMissingOrCorrupt(%v) is not %v", name, err, lost)
		}
	}
}
