package certs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

func TestOversizedFilesAreRefused(t *testing.T) {
	for _, pick := range []func(Files) string{
		func(f Files) string { return f.Cert }, func(f Files) string { return f.Key }, func(f Files) string { return f.CA },
	} {
		dir := t.TempDir()
		_, files := create(t, dir, "node", "localhost")
		must.NoError(t, os.Truncate(pick(files), 5<<20))
		_, loadErr := Load(files)
		_, exportErr := ForBrowser(files, filepath.Join(dir, "node.p12"))
		for _, err := range []error{loadErr, exportErr} {
			if err == nil || !strings.Contains(err.Error(), pick(files)+" is larger than") {
				t.Errorf("%s: got %v, want an error about its size", pick(files), err)
			}
		}
	}
}
